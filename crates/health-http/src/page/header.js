// The header: the status of the node, why its probes fail, and the state of the connection.

// The ids of the banners, each with its field of the state and its title.
const BANNERS = [
  { id: "not-live", field: "not_live", title: "Liveness fails" },
  { id: "not-ready", field: "not_ready", title: "Not ready" },
  { id: "kept-ready", field: "kept_ready", title: "A critical check fails" },
];

let lostCause = "";

function renderBadge(kind, text) {
  setAttribute($("node-status"), "data-state", kind === "pending" ? "unknown" : kind);
  setText($("node-status"), `${ICONS[kind]} ${text}`);
}

// Whether the node is not ready on purpose.
function isPlanned() {
  if (node.status === "stopping") return !node.has_failed && node.not_ready.causes.length === 0;
  return ["starting", "maintenance"].includes(node.status);
}

// A check can fail a probe without making the node unhealthy. Then the probe is the headline.
function headline() {
  const kind = KIND_OF_STATUS[node.status] ?? "unknown";
  if (node.status === "stopping") return [isPlanned() ? kind : "unhealthy", node.status];
  if (node.not_live && kind !== "unhealthy") return ["unhealthy", "liveness fails"];
  if (node.not_ready && ["healthy", "degraded"].includes(node.status)) return ["unhealthy", "not ready"];
  return [kind, node.status];
}

function renderHeader() {
  const [kind, text] = headline();
  const name = node.node_id || "Health";
  renderBadge(kind, text);
  document.title = `${ICONS[kind]} ${name}: ${text}`;
  setText($("node-name"), name);
  patchChildren($("node-message"), withLinks(formatMessage(node.stopping?.reason ?? node.message)));

  // Screen readers announce changes of this text, so it has no ages.
  const announcement = [`the node is ${node.status}`];
  for (const { id, field, title } of BANNERS) {
    const banner = node[field];
    renderBanner($(id), title, banner, id === "not-ready" ? outlook() : "");
    if (banner) announcement.push(`${title} since ${formatWithOffset(banner.since)}`);
  }
  setText($("announcement"), announcement.join(". "));
  setAttribute($("not-ready"), "data-state", isPlanned() ? "degraded" : "unhealthy");
  setConnection("true");
}

const linkToCheck = (name) => el("a", { href: `#check-${name}`, "data-check": name }, name);
const linkToAll = (text) => el("a", { href: "#checks" }, text);

// The nodes of a message, in which each name of a check that is not healthy is a link.
function withLinks(message) {
  const line = el("p", {}, ...message.split(/(\band \d+ more$|[\w.:-]+)/).map((part) => {
    if (/^and \d+ more$/.test(part)) return linkToAll(part);
    const check = checks.get(part)?.check;
    return check && isNotHealthy(check) ? linkToCheck(part) : part;
  }));
  line.normalize();
  return line.childNodes;
}

// What a shutdown waits for, or when a maintenance ends.
function outlook() {
  if (node.stopping) return `shutting down; waiting for ${node.stopping.waiting_for}`;
  return node.maintenance_end ? formatMessage(`ends at ${node.maintenance_end}`) : "";
}

function renderBanner(box, title, banner, lastLine) {
  box.hidden = !banner;
  if (!banner) return box.replaceChildren();

  const lines = banner.causes.map(({ name, reason }) => el("p", { "data-key": name }, linkToCheck(name), `: ${formatMessage(reason)}`));
  if (banner.more_causes) lines.push(el("p", {}, linkToAll(`and ${banner.more_causes} more`)));
  if (!lines.length && !(lastLine && node.stopping)) lines.push(el("p", {}, formatMessage(banner.message)));
  if (lastLine) lines.push(el("p", {}, lastLine));
  const since = el("time", { datetime: new Date(banner.since).toJSON() }, ` since ${formatWithOffset(banner.since)}`);
  patchChildren(box, [el("div", {}, el("strong", {}, title), since), el("div", {}, ...lines)]);
}

function renderFacts() {
  // Without new data, nothing says that the node is still up.
  const now = isCurrent() ? nodeNow() : node.now;
  const facts = [
    [`${node.status} since`, `${formatWithOffset(node.since)} (${formatDuration((now - node.since) / 1000)})`],
    ["up", formatDuration((now - node.start_time) / 1000)],
    ["version", node.version || "–"],
    ["checks", String(checks.size)],
    ["score", formatScore(node.score)],
  ];
  // All times are by the clock of the node.
  if (Math.abs(clockOffset) > 30_000) facts.push(["clock", `${formatDuration(Math.abs(clockOffset) / 1000)} ${clockOffset > 0 ? "ahead of" : "behind"} this browser's`]);
  renderDefinitions($("facts"), facts);
}

function renderDefinitions(list, facts) {
  patchChildren(list, facts.map(([name, value]) => el("div", { "data-key": name }, el("dt", {}, name), el("dd", {}, value))));
}

// `state` is "true" while the page is live, "false" after it has lost the connection, or else "".
function setConnection(state) {
  const isLost = state === "false";
  setAttribute($("connection"), "data-live", state);
  document.body.classList.toggle("stale-page", isLost && node !== null);
  $("lost").hidden = !isLost;
  if (!isLost) setText($("lost-alert"), "");
}

function renderUnknown(title) {
  renderBadge("unknown", "unknown");
  document.title = `? ${title}`;
}

function renderLate() {
  document.body.classList.add("stale-page");
  renderUnknown("waiting for the node");
  setText($("announcement"), "waiting for the node");
  updateAges();
}

function renderLost(cause) {
  lostCause = cause;
  setConnection("false");
  renderUnknown(cause || "connection lost");
  // Screen readers announce this text once. The text beside it changes each second, and is not announced.
  setText($("lost-alert"), cause ? `✕ Cannot update: ${cause}.` : "✕ Connection lost.");
  setText($("announcement"), "");
  setText($("connection"), cause ? "not updating" : "connection lost");
  if (node) return updateAges();
  setText($("node-message"), "");
  setText($("lost-age"), "No data has arrived yet. Retrying.");
}

function renderDataAge() {
  const silence = performance.now() - lastStateAt;
  const age = `${formatDuration(Math.round(silence / 1000))} ago`;
  $("connection").classList.toggle("late", live && isLate);
  if (!live) setText($("lost-age"), `This is the state at ${formatWithOffset(node.now)}, ${age}${lostCause ? "" : "; the node may be down"}. Retrying.`);
  else if (isLate) setText($("connection"), `waiting for the node, updated ${age}`);
  else setText($("connection"), `live, updated ${silence < 1000 ? "now" : age}`);
}

function clearHeader(connection, message) {
  setConnection("");
  renderUnknown(connection);
  $("connection").classList.remove("late");
  setText($("connection"), connection);
  setText($("node-name"), "Health");
  setText($("node-message"), message);
  for (const id of ["facts", "announcement", "lost-age"]) $(id).replaceChildren();
  for (const { id } of BANNERS) renderBanner($(id), "", null);
}
