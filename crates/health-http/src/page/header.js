// The header: the status of the node, why its probes fail, and the state of the connection.

// After this time without data, the page no longer calls itself live.
const LATE = 5_000;

// The ids of the banners, each with its field of the state and its title.
const BANNERS = [
  { id: "not-live", field: "not_live", title: "Liveness fails" },
  { id: "not-ready", field: "not_ready", title: "Not ready" },
  { id: "kept-ready", field: "kept_ready", title: "A critical check fails" },
];

function renderBadge(kind, text) {
  setAttribute($("node-status"), "data-state", kind === "pending" ? "unknown" : kind);
  setText($("node-status"), `${ICONS[kind]} ${text}`);
}

// A check can fail a probe without making the node unhealthy. Then the probe is the headline.
function headline() {
  const kind = KIND_OF_STATUS[node.status] ?? "unknown";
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
  setText($("node-message"), formatMessage(node.message));
  // Screen readers announce a change of the status, but not the ages.
  setText($("announcement"), `the node is ${node.status}`);

  for (const { id, field, title } of BANNERS) renderBanner($(id), title, node[field]);
  const isPlanned = ["starting", "stopping", "maintenance"].includes(node.status);
  setAttribute($("not-ready"), "data-state", isPlanned ? "degraded" : "unhealthy");
  setConnection("true");
}

function renderBanner(box, title, banner) {
  box.hidden = !banner;
  if (!banner) return box.replaceChildren();

  const lines = banner.causes.map(({ name, reason }) => el("p", { "data-key": name },
    el("a", { href: `#check-${name}`, "data-check": name }, name), `: ${formatMessage(reason)}`));
  if (banner.more_causes) lines.push(el("p", {}, el("a", { href: "#checks" }, `and ${banner.more_causes} more`)));
  if (!lines.length) lines.push(el("p", {}, formatMessage(banner.message)));
  patchChildren(box, [el("strong", {}, title), el("div", {}, ...lines)]);
}

function renderFacts() {
  const facts = [
    [`${node.status} since`, `${formatWithOffset(node.since)} (${formatDuration((nodeNow() - node.since) / 1000)})`],
    ["up", formatDuration((nodeNow() - node.start_time) / 1000)],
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
  // Screen readers announce this text once. The text beside it changes each second, and is not announced.
  setText($("lost-alert"), isLost ? "✕ Connection lost." : "");
}

function renderLost() {
  setConnection("false");
  renderBadge("unknown", "unknown");
  document.title = "? connection lost";
  setText($("announcement"), "");
  setText($("connection"), "connection lost");
  if (node) renderDataAge();
  else setText($("lost-age"), "No data has arrived yet. Reconnecting.");
}

function renderDataAge() {
  const silence = performance.now() - lastStateAt;
  const age = `${formatDuration(Math.round(silence / 1000))} ago`;
  const isLate = live && silence > LATE;
  $("connection").classList.toggle("late", isLate);
  if (!live) setText($("lost-age"), `This is the state at ${formatWithOffset(node.now)}, ${age}; the node may be down. Reconnecting.`);
  else if (isLate) setText($("connection"), `waiting for the node, updated ${age}`);
  else setText($("connection"), `live, updated ${silence < 1000 ? "now" : age}`);
}

function clearHeader(connection, message) {
  setConnection("");
  renderBadge("unknown", "unknown");
  document.title = `? ${connection}`;
  $("connection").classList.remove("late");
  setText($("connection"), connection);
  setText($("node-name"), "Health");
  setText($("node-message"), message);
  for (const id of ["facts", "announcement", "lost-age"]) $(id).replaceChildren();
  for (const { id } of BANNERS) renderBanner($(id), "", null);
}
