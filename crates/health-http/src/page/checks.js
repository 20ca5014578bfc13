// The checks: their rows, their groups by status, and the filters.

const RESULTS = { h: "healthy", d: "degraded", u: "unhealthy" };
// A group of more healthy checks than this is folded, unless a filter is set.
const MAX_UNFOLDED = 60;

const checks = new Map(); // name -> { check, row, searchText, group }
const filters = { text: "", kinds: new Set() };
const filterButtons = new Map();
const groups = new Map();

const statusOf = (check) => (check.enabled === false ? "disabled" : check.status);
const isNotHealthy = (check) => !["healthy", "off"].includes(kindOf(check));
const labelOf = (id) => STATUS_KINDS.find((kind) => kind.id === id).label;
function impactOf(check) {
  if (!check.counts_for_liveness) return check.impact.replace("_", " ");
  return check.impact === "critical" ? "critical, also for liveness" : "critical for liveness only";
}

// The labels beside the name of a check.
function labelsOf(check) {
  const labels = check.impact === "non_critical" ? [] : [check.impact];
  if (check.counts_for_liveness) labels.push("liveness");
  if (check.cause !== "reported" && check.enabled !== false) labels.push(check.cause);
  return labels;
}

// `isComplete` says whether `changed` has all checks of the node.
function renderChecks(changed, isComplete) {
  if (isComplete) {
    const names = new Set(changed.map((check) => check.name));
    for (const name of checks.keys()) if (!names.has(name)) removeCheck(name);
  }
  changed.forEach(updateCheck);
  renderGroups(isInUse);
}

const isInUse = (row) => row.open || row.contains(document.activeElement);

function updateCheck(check) {
  let entry = checks.get(check.name);
  if (!entry) checks.set(check.name, entry = { row: newRow(check.name) });
  entry.check = check;
  const texts = [check.name, statusOf(check), labelOf(kindOf(check)), formatMessage(check.message), check.description, ...labelsOf(check), ...check.tags];
  entry.searchText = texts.join("\n").toLowerCase();
  renderRow(entry.row, check);
}

function removeCheck(name) {
  checks.get(name).row.remove();
  checks.delete(name);
}

function newRow(name) {
  const row = el("details", { class: "check", id: `check-${name}` });
  row.state = el("span", { class: "state" });
  row.statusAge = el("span", { class: "status-age" });
  row.tags = el("span");
  row.message = el("span", { class: "message" });
  row.latencies = newGraphic("latencies", 90, 18, [{}]);
  row.results = newGraphic("results", 120, 14, Object.values(RESULTS).map((kind) => ({ "data-state": kind })));
  row.age = el("span", { class: "age", title: "since its last result" });
  row.details = el("dl", { class: "details" });
  row.append(
    el("summary", {}, el("span", {}, row.state, " ", row.statusAge), el("span", { class: "name" }, name, row.tags), row.message, row.latencies, row.results, row.age),
    row.details,
  );
  row.addEventListener("toggle", () => { if (row.open) renderDetails(row, checks.get(name).check); });
  return row;
}

function renderRow(row, check) {
  const kind = kindOf(check);
  setAttribute(row, "data-state", kind);
  setText(row.state, `${ICONS[kind]} ${statusOf(check)}`);
  // The description is shown only for a healthy check, because it does not explain a failure.
  setText(row.message, formatMessage(check.message) || (kind === "healthy" ? check.description : ""));
  const tags = labelsOf(check);
  if (row.tags.textContent !== tags.join("")) row.tags.replaceChildren(...tags.map((tag) => el("span", { class: "tag" }, tag)));
  renderLatencies(row.latencies, check);
  renderResults(row.results, check);
  if (row.open) renderDetails(row, check);
}

function renderDetails(row, check) {
  const facts = [
    ["since", formatWithOffset(check.since)],
    ["last result", check.at == null ? "none yet" : `${formatWithOffset(check.at)}${check.latency_ms == null ? "" : `, took ${formatDuration(check.latency_ms / 1000)}`}`],
    ["impact", impactOf(check)],
    ["score", formatScore(check.score)],
    ["failures in a row", String(check.failures)],
    ["runs", check.schedule],
  ];
  if (check.description) facts.unshift(["description", check.description]);
  if (check.tags.length) facts.push(["tags", check.tags.join(", ")]);
  for (const [name, value] of Object.entries(check.details ?? {})) {
    facts.push([name, typeof value === "object" ? JSON.stringify(value) : typeof value === "number" ? formatNumber(value) : formatMessage(String(value))]);
  }
  renderDefinitions(row.details, facts);
}

// Each graphic is created once and then changed: a thousand rows may have a new run each second.
function newGraphic(className, width, height, paths) {
  const box = { class: className, viewBox: `0 0 ${width} ${height}`, height, preserveAspectRatio: "none", role: "img" };
  return svg("svg", box, svg("title"), ...paths.map((path) => svg("path", path)));
}

// `label` is the text for screen readers, and the tooltip.
function updateGraphic(graphic, label, ...paths) {
  setAttribute(graphic, "aria-label", label);
  setText(graphic.firstChild, label);
  paths.forEach((d, i) => setAttribute(graphic.children[i + 1], "d", d));
}

function renderLatencies(graphic, check) {
  const times = check.runs.latency_ms;
  const max = Math.max(...times, 0.001);
  // A run has a fixed width, so that two runs do not look like a trend. A single run is a dash.
  const line = times.map((ms, i) => `${90 - 3 * (times.length - 1 - i)} ${(17 - (16 * ms) / max).toFixed(1)}`).join("L");
  const label = times.length ? `latency of the last ${times.length} runs, at most ${formatDuration(max / 1000)}` : "no runs yet";
  updateGraphic(graphic, label, times.length ? `M${line}${times.length === 1 ? "h-3" : ""}` : "");
}

function renderResults(graphic, check) {
  const letters = check.runs.status;
  const paths = { h: "", d: "", u: "" };
  // A failed run is taller, so that it is visible without colours.
  [...letters].forEach((letter, i) => {
    const height = { h: 6, d: 10, u: 14 }[letter];
    paths[letter] += `M${120 - 4 * (letters.length - i)} 14v-${height}h3v${height}z`;
  });
  const failures = [...letters].filter((letter) => letter !== "h").length;
  updateGraphic(graphic, letters ? `of the last ${letters.length} runs ${failures} were not healthy` : "no runs yet", ...Object.values(paths));
}

function ageOf(check) {
  if (check.enabled === false) return "–";
  // A worker or another reporter may report only changes, so an old report can be current.
  return check.is_reporter && check.at != null ? "" : ago(check.at);
}

function renderCheckAges() {
  for (const { check, row } of checks.values()) {
    if (row.hidden) continue;
    setText(row.age, ageOf(check));
    if (isCurrent()) setText(row.statusAge, isNotHealthy(check) ? `for ${timeSince(check.since)}` : "");
  }
}

// A row for which `stays` is true leaves its group only for a worse problem, and no filter hides it.
function renderGroups(stays) {
  const rank = (kind) => (PROBLEMS.includes(kind) ? PROBLEMS.indexOf(kind) : PROBLEMS.length);
  const entries = [...checks.values()];
  for (const entry of entries) {
    const kind = kindOf(entry.check);
    if (!stays(entry.row) || rank(kind) < rank(entry.group)) entry.group = kind;
  }

  for (const kind of STATUS_KINDS) {
    const count = entries.filter(({ check }) => kindOf(check) === kind.id).length;
    const button = filterButtons.get(kind.id);
    setText(button, `${kind.icon} ${kind.label} ${count}`);
    button.hidden = count === 0 && !filters.kinds.has(kind.id) && button !== document.activeElement;

    // Rows are sorted by name within their group. A group is sorted again only if a row has joined it.
    const { list } = groups.get(kind.id);
    const members = entries.filter(({ group }) => group === kind.id);
    if (members.some(({ row }) => row.parentNode !== list)) {
      members.sort((a, b) => (a.check.name < b.check.name ? -1 : 1));
      arrange(list, members.map(({ row }) => row));
    }
  }
  applyFilters(stays);
}

// These terms select checks by their meaning. As text, "healthy" would find the unhealthy ones.
const TERMS = new Map([
  ["healthy", (check) => kindOf(check) === "healthy"],
  ["not healthy", isNotHealthy],
  ["failing", isFailing],
  ["not failing", (check) => !isFailing(check)],
  ["critical", (check) => check.impact === "critical"],
  ["not critical", (check) => check.impact !== "critical"],
]);

// Below its threshold, a check says "failing 1 of 3".
function isFailing(check) {
  return kindOf(check) === "unhealthy" || (check.enabled && check.failures > 0);
}

function searchTerms() {
  const terms = filters.text.toLowerCase().match(/no[nt][ _-]*(healthy|failing|critical)(?!\S)|\S+/g) ?? [];
  return terms.map((term) => TERMS.get(term.replace(/^no[nt][ _-]*/, "not ")) ?? textTerm(term));
}

// A form of "fail" also finds the failing checks, whose text may only say "unhealthy".
function textTerm(term) {
  const meansFailing = term.startsWith("fail") && ["failing", "failed", "fails", "failures"].some((word) => word.startsWith(term));
  return (check, text) => text.includes(term) || (meansFailing && isFailing(check));
}

function applyFilters(stays) {
  const terms = searchTerms();
  const isFiltered = terms.length > 0 || filters.kinds.size > 0;
  const counts = Object.fromEntries(STATUS_KINDS.map(({ id }) => [id, { matches: 0, changed: 0, staying: 0 }]));
  let total = 0;
  for (const { check, row, searchText, group } of checks.values()) {
    const kind = kindOf(check);
    const matches = (filters.kinds.size === 0 || filters.kinds.has(kind)) && terms.every((term) => term(check, searchText));
    const isShown = matches || (!row.hidden && stays(row));
    if (row.hidden === isShown) row.hidden = !isShown;
    if (isShown) counts[group][matches && kind === group ? "matches" : "changed"] += 1;
    if (isShown && stays(row)) counts[group].staying += 1;
    if (matches) total += 1;
  }

  // Healthy checks must not come between a phone's failing checks and a section with a problem.
  const maxUnfolded = areChecksFirst() && node.sections.some(isProblemSection) ? 0 : MAX_UNFOLDED;
  for (const kind of STATUS_KINDS) {
    const group = groups.get(kind.id);
    const { matches, changed, staying } = counts[kind.id];
    group.box.hidden = matches + changed === 0;
    setText(group.title, `${kind.title} (${matches})${changed ? `, ${changed} changed` : ""}`);
    const opensByDefault = isFiltered || kind.id !== "healthy" || matches <= maxUnfolded;
    if (opensByDefault === group.opensByDefault) continue;
    // A group that the user is reading is not folded.
    if (!opensByDefault && group.box.open && (staying || group.box.getBoundingClientRect().top < 0)) continue;
    if (!group.toggled) group.box.open = opensByDefault;
    group.opensByDefault = opensByDefault;
  }
  $("filters").hidden = checks.size === 0;
  $("no-checks").hidden = total > 0;
  setText($("no-checks"), checks.size ? "No check matches." : "No checks are registered.");
  setText($("matches"), isFiltered ? `${total} of ${checks.size} checks match` : "");
}

// A new filter shows its matches, even in a group that the user has folded.
function changeFilters() {
  for (const [id, group] of groups) {
    group.toggled = false;
    group.opensByDefault = null;
    setAttribute(filterButtons.get(id), "aria-pressed", String(filters.kinds.has(id)));
  }
  renderGroups(() => false);
}

function clearFilters() {
  $("search").value = filters.text = "";
  filters.kinds.clear();
  changeFilters();
}

// Opens the row of a check and moves to it, even if a filter or a folded group hides it.
function showCheck(name) {
  const { row } = checks.get(name);
  if (row.hidden) clearFilters();
  const group = groups.get(checks.get(name).group);
  if (!group.box.open) group.box.open = group.toggled = true;
  row.open = true;
  row.firstChild.focus({ preventScroll: true });
  row.scrollIntoView({ block: "center" });
}

function setUpChecks() {
  for (const kind of STATUS_KINDS) {
    const button = el("button", { type: "button", "aria-pressed": "false", "data-state": kind.id, hidden: "" });
    button.onclick = () => {
      if (!filters.kinds.delete(kind.id)) filters.kinds.add(kind.id);
      changeFilters();
    };
    filterButtons.set(kind.id, button);
    $("status-filters").append(button);

    const group = { title: el("h3"), list: el("div"), box: el("details", { class: "group", hidden: "" }) };
    group.box.append(el("summary", {}, group.title), group.list);
    // A group that the user has opened or closed stays so.
    group.box.firstChild.onclick = () => { group.toggled = true; };
    groups.set(kind.id, group);
    $("groups").append(group.box);
  }

  $("search").oninput = (event) => {
    filters.text = event.target.value;
    changeFilters();
  };
  $("filters").onsubmit = (event) => event.preventDefault();
  document.addEventListener("keydown", (event) => {
    if (event.key !== "/" || /input|textarea/i.test(event.target.tagName)) return;
    event.preventDefault();
    $("search").focus();
  });
}
