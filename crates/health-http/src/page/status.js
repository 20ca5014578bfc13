// The kinds of statuses, the worst first. Each has an icon and a label, so that colour is not needed.
const STATUS_KINDS = [
  { id: "unhealthy", label: "unhealthy", icon: "✕", title: "Failing" },
  { id: "unknown", label: "unknown", icon: "?", title: "Unknown: no fresh evidence" },
  { id: "degraded", label: "degraded", icon: "!", title: "Degraded" },
  { id: "pending", label: "starting", icon: "…", title: "Waiting for a first result" },
  { id: "healthy", label: "healthy", icon: "✓", title: "Healthy" },
  { id: "off", label: "disabled", icon: "–", title: "Disabled" },
];
const ICONS = Object.fromEntries(STATUS_KINDS.map((kind) => [kind.id, kind.icon]));
const KIND_OF_STATUS = {
  healthy: "healthy", degraded: "degraded", unhealthy: "unhealthy", panicked: "unhealthy",
  stopped: "unhealthy", stopping: "degraded", maintenance: "degraded", starting: "pending", unknown: "unknown",
};
const kindOf = (check) => (check.enabled === false ? "off" : KIND_OF_STATUS[check.status] ?? "unknown");
const PROBLEMS = ["unhealthy", "unknown", "degraded"];
