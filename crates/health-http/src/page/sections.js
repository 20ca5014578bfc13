// The tables of the extensions: lag, cluster, and those of the service.

const isProblemRow = (row) => PROBLEMS.includes(KIND_OF_STATUS[row.status]);
const isProblemSection = (section) => section.rows.some(isProblemRow);
const problemsFirst = (items, isProblem) => [...items].sort((a, b) => isProblem(b) - isProblem(a));

function renderSections(all) {
  const sections = problemsFirst(all, isProblemSection);
  patchChildren($("sections"), sections.map(({ title, dropped, rows }) => {
    const notes = dropped ? [el("span", { class: "note" }, `${dropped} not shown`)] : [];
    return el("section", { "aria-label": title, "data-key": title },
      el("h2", {}, title, ...notes),
      el("div", { class: "card", tabindex: "0" }, sectionTable(rows)));
  }));
}

// A column is left out if it is empty in every row.
function sectionTable(rows) {
  const fields = rows.flatMap((row) => row.fields).filter((field) => field.name !== "state" && field.value !== "");
  const columns = {
    hasStatus: rows.some((row) => statusWord(row) !== ""),
    fields: [...new Set(fields.map((field) => field.name))],
    hasMessage: rows.some((row) => row.message !== ""),
  };
  const headings = ["name", ...columns.fields];
  if (columns.hasStatus) headings.unshift("status");
  if (columns.hasMessage) headings.push("message");
  const ordered = PHONE.matches ? problemsFirst(rows, isProblemRow) : rows;
  return el("table", {},
    el("thead", {}, el("tr", {}, ...headings.map((name) => keepShort(el("th", { scope: "col" }, name.replaceAll("_", " ")))))),
    el("tbody", {}, ...ordered.map((row) => sectionRow(row, columns))));
}

// A text field named `state` is shown instead of the status, with the icon of the status.
const statusWord = (row) => row.fields.find((it) => it.name === "state" && it.kind === "text")?.value ?? row.status ?? "";

function sectionRow(row, columns) {
  const kind = KIND_OF_STATUS[row.status] ?? "off";
  const line = el("tr", { "data-state": kind, "data-key": row.name });
  if (row.is_highlighted) line.classList.add("highlighted");
  if (columns.hasStatus) {
    const status = row.status == null ? statusWord(row) : `${ICONS[kind]} ${statusWord(row)}`;
    line.append(el("td", { class: "status" }, el("span", { class: "state" }, status)));
  }
  line.append(keepShort(el("th", { scope: "row" }, row.name)));
  for (const name of columns.fields) {
    const field = row.fields.find((it) => it.name === name);
    const attributes = { class: field?.kind === "text" ? "value text" : "value", "data-name": name.replaceAll("_", " "), "data-key": name };
    line.append(keepShort(el("td", attributes, ...(field ? [renderValue(field)].flat() : []))));
  }
  if (columns.hasMessage) line.append(el("td", { class: "words" }, formatMessage(row.message)));
  return line;
}

// A long message takes its room from every cell that can wrap. A short name stays on one line.
function keepShort(cell) {
  cell.classList.toggle("short", cell.textContent.length <= 16);
  return cell;
}

function renderValue({ name, kind, value }) {
  switch (kind) {
    case "text": return formatMessage(value);
    case "seconds": return value == null ? "unknown" : formatDuration(value);
    case "time": return renderTime(value);
    case "bytes": return formatBytes(value);
    case "share": return value == null ? "unknown" : [el("progress", { max: 1, value, "aria-label": name }), ` ${Math.round(value * 100)} %`];
    case "series": return chart(name, value);
    default: return formatNumber(value);
  }
}

// The exact time is text, because a phone and a keyboard cannot reach a tooltip.
function renderTime(ms) {
  const ahead = (ms - nodeNow()) / 1000;
  // Without new data, nothing says that a planned event has happened.
  const prefix = ms > node.now && ahead <= -1 ? "due " : "";
  const relative = el("time", { datetime: new Date(ms).toJSON() }, prefix + formatRelative(ahead));
  return [relative, " ", el("span", { class: "exact" }, formatWithOffset(ms))];
}
