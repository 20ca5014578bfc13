// The latest changes of the checks, the probes and the leader.

let renderedTimeline = "";

function renderTimeline(transitions, dropped, lastDroppedAt) {
  // The list is drawn again each hour as well, because older times are shown with their date.
  const version = `${node?.registry} ${transitions[0]?.seq} ${node?.stopping?.reason} ${Math.floor(nodeNow() / 3_600_000)}`;
  if (renderedTimeline === version) return;
  renderedTimeline = version;

  const here = formatOffset(nodeNow());
  setText($("zone"), here === "UTC" ? "times in UTC" : `times in this browser's zone, ${here}`);
  // Outages outlast other entries, so those that were dropped need not be the oldest.
  const count = `${formatNumber(dropped)} ${dropped === 1 ? "entry" : "entries"}`;
  setText($("dropped"), dropped ? `${count} dropped, the latest from ${formatDateTime(lastDroppedAt)}` : "");
  patchChildren($("timeline"), transitions.map((it) => timelineEntry(it, here)));
  $("no-transitions").hidden = transitions.length > 0;
}

// `here` is the present offset of the browser's zone.
function timelineEntry({ seq, at, subject, from, to, status, count, message }, here) {
  const kind = KIND_OF_STATUS[status] ?? "off";
  const end = status == null ? to : `${ICONS[kind]} ${to}`;
  const change = count > 1 ? `changed ${count} times, ending ${end}` : `${from} → ${end}`;
  return el("li", { "data-state": kind, "data-key": seq },
    el("time", { datetime: new Date(at).toISOString() }, formatOffset(at) === here ? formatDateTime(at) : formatWithOffset(at)),
    el("span", { class: "name" }, subject),
    el("span", {}, el("span", { class: "state" }, change), " ", el("span", { class: "words" }, formatMessage(message))));
}
