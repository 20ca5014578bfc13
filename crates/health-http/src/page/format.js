// Formats durations, times and numbers.

let clockOffset = 0; // the clock of the node minus that of the browser
const nodeNow = () => Date.now() + clockOffset;

function formatDuration(seconds) {
  const s = Math.max(0, seconds);
  if (s === 0) return "0 s";
  if (s < 0.001) return `${Math.round(s * 1e6)} µs`;
  if (s < 1) return `${(s * 1000).toFixed(s < 0.01 ? 1 : 0)} ms`;
  if (s < 10) return `${s.toFixed(1)} s`;
  if (s < 120) return `${Math.round(s)} s`;
  if (s < 7200) return `${Math.round(s / 60)} min`;
  if (s < 172_800) return `${Math.round(s / 3600)} h`;
  return `${Math.round(s / 86_400)} d`;
}
const timeSince = (ms) => formatDuration(Math.floor((nodeNow() - ms) / 1000)).replace(".0", "");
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
function formatRelative(ms) {
  const ahead = Math.floor((ms - nodeNow()) / 1000);
  return ahead > 0 ? `in ${formatDuration(ahead).replace(".0", "")}` : ago(ms);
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
