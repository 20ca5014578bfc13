// Formats durations, times and numbers.

let clockOffset = 0; // the clock of the node minus that of the browser
const nodeNow = () => Date.now() + clockOffset;

// Rounds as `HumanDuration::rounded` does in the node's messages. A unit has a name, a length and
// the shortest duration that uses it.
const UNITS = [["days", 86_400, 172_800], ["h", 3600, 3600], ["min", 60, 120], ["s", 1, 1], ["ms", 0.001, 0]];
function formatDuration(seconds) {
  if (!(seconds >= 5e-7)) return "0 s";
  const unitOf = (time) => UNITS.find(([, , from]) => time >= from);
  const length = unitOf(seconds)[1];
  const count = seconds / length;
  const rounded = Number(count.toFixed(count < 1 ? 3 : count < 100 ? 1 : 0)) * length;
  // Rounding may reach the next unit.
  const [name, unit] = unitOf(rounded);
  return `${Number((rounded / unit).toFixed(3))} ${name}`;
}
const timeSince = (ms) => formatDuration(Math.floor((nodeNow() - ms) / 1000));
const ago = (ms) => (ms == null ? "never" : `${timeSince(ms)} ago`);
// Times are shown in the zone of the browser.
const twoDigits = (value) => String(value).padStart(2, "0");
function formatTime(ms) {
  const at = new Date(ms);
  return [at.getHours(), at.getMinutes(), at.getSeconds()].map(twoDigits).join(":");
}
function formatOffset(ms) {
  const minutes = -new Date(ms).getTimezoneOffset();
  const size = Math.abs(minutes);
  return size === 0 ? "UTC" : `UTC${minutes < 0 ? "−" : "+"}${twoDigits(Math.floor(size / 60))}:${twoDigits(size % 60)}`;
}
function formatDateTime(ms) {
  const at = new Date(ms);
  const date = `${at.getFullYear()}-${twoDigits(at.getMonth() + 1)}-${twoDigits(at.getDate())}`;
  return Math.abs(nodeNow() - ms) < 43_200_000 ? formatTime(ms) : `${date} ${formatTime(ms)}`;
}
const formatWithOffset = (ms) => `${formatDateTime(ms)} ${formatOffset(ms)}`;
// A time that is `seconds` ahead, or in the past if that is negative.
function formatRelative(seconds) {
  const distance = Math.floor(Math.abs(seconds));
  if (distance === 0) return "now";
  return seconds > 0 ? `in ${formatDuration(distance)}` : `${formatDuration(distance)} ago`;
}
// Messages are also written to logs, so their times are in RFC 3339. The page shows them like its other times.
const RFC_3339 = /\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z\b/g;
function formatMessage(message) {
  return message.replace(RFC_3339, (text) => (Number.isNaN(Date.parse(text)) ? text : formatWithOffset(Date.parse(text))));
}
const formatNumber = (value) => (value == null ? "unknown" : value.toLocaleString(undefined, { maximumFractionDigits: 3 }));
// A score below 1 is never rounded to 1.
const formatScore = (value) => (value < 1 ? Math.min(value, 0.99) : 1).toFixed(2);
function formatBytes(value) {
  for (const unit of ["B", "KiB", "MiB", "GiB", "TiB"]) {
    if (value < 1024 || unit === "TiB") return `${unit === "B" ? value : value.toFixed(1)} ${unit}`;
    value /= 1024;
  }
}
