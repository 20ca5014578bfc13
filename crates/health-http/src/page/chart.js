// A chart: past values, the forecast with its interval, and the limits.

// The height of a chart in pixels, as in the style.
const CHART_HEIGHT = 84;
const LIMIT_STATES = { warning: "degraded", critical: "unhealthy" };

function chart(name, { unit, points, forecast, limits }) {
  const known = points.filter(([, y]) => y != null);
  const last = known.at(-1);
  // The forecast begins at the last value.
  let future = forecast.filter((it) => it.every((value) => value != null));
  if (future.length && last) future = [[last[0], last[1], last[1], last[1]], ...future];
  const hasInterval = future.some(([, lower, , upper]) => lower < upper);
  const xs = [...known.map(([x]) => x), ...future.map(([x]) => x), 0];
  const left = Math.min(...xs);
  const right = Math.max(...xs, 1);
  // The scale reaches at least a quarter of the lowest limit, so that small values look small. Limits
  // far above the values are left out and a wide interval is cut off, so that the values stay readable.
  const lowest = Math.min(...limits.map(([, y]) => y ?? Infinity));
  const line = Math.max(...known.map(([, y]) => y), ...future.map(([, , likely]) => likely), Number.isFinite(lowest) ? lowest / 4 : 0, 1e-9);
  const range = Math.min(Math.max(line, ...future.map(([, , , upper]) => upper)), 1.5 * line);
  const visible = limits.filter(([, y]) => y != null && y <= 4 * range).sort(([, a], [, b]) => b - a);
  const top = Math.max(range, ...visible.map(([, y]) => y)) * 1.08;
  const x = (t) => (((t - left) / (right - left)) * 200).toFixed(1);
  const y = (v) => (CHART_HEIGHT - 1 - ((CHART_HEIGHT - 2) * v) / top).toFixed(1);
  const path = (list) => (list.length ? `M${list.map(([a, b]) => `${x(a)} ${y(b)}`).join("L")}` : "");
  const graphic = svg("svg", { class: "chart", viewBox: `0 0 200 ${CHART_HEIGHT}`, preserveAspectRatio: "none", role: "img" });
  graphic.append(svg("path", { class: "now", d: `M${x(0)} 0V${CHART_HEIGHT}` }));
  if (hasInterval) {
    const lower = future.map(([t, low]) => [t, low]);
    const upper = future.map(([t, , , high]) => [t, high]);
    graphic.append(svg("path", { class: "interval", d: `${path(lower)}L${upper.reverse().map(([a, b]) => `${x(a)} ${y(b)}`).join("L")}z` }));
  }
  if (future.length) graphic.append(svg("path", { class: "forecast", d: path(future.map(([t, , value]) => [t, value])) }));
  graphic.append(svg("path", { class: "measured", d: path(known) }));
  const shownUnit = unit ? ` ${unit}` : "";
  const formatAmount = (value) => `${formatNumber(+value.toPrecision(2))}${shownUnit}`;
  const describeLimit = ([label, value]) => `${label} ${formatNumber(value)}${shownUnit}`;
  const hidden = { "aria-hidden": "true" };
  const plot = el("div", { class: "plot" }, graphic, el("span", { class: "top", ...hidden }, formatAmount(top)));
  let nextFree = -Infinity;
  for (const limit of visible) {
    const at = y(limit[1]);
    const kind = LIMIT_STATES[limit[0]] ?? "off";
    graphic.append(svg("path", { class: "limit", "data-state": kind, d: `M0 ${at}H200` }));
    // A name that would cover another one is only in the text for screen readers.
    if (at < nextFree) continue;
    nextFree = +at + 13;
    const label = el("span", { class: "limit-name", "data-state": kind, ...hidden }, describeLimit(limit));
    label.style.top = `${at}px`;
    plot.append(label);
  }
  const widest = Math.max(...future.map(([, , , upper]) => upper));
  const key = (kind, text) => [el("span", {}, el("i", { class: `key ${kind}` }), text)];
  const offScale = limits.filter((limit) => limit[1] != null && !visible.includes(limit));
  const legend = el("p", hidden, ...key("measured", "measured"),
    ...(future.length ? key("forecast", "forecast") : []),
    ...(hasInterval ? key("interval", widest > top ? `interval, up to ${formatAmount(widest)}` : "interval") : []),
    ...(offScale.length ? [el("span", {}, `off the scale: ${offScale.map(describeLimit).join(", ")}`)] : []));
  const words = [
    last ? `now ${formatAmount(last[1])}` : "",
    `${formatDuration(Math.round(-left))} past`,
    future.length ? `in ${formatDuration(Math.round(right))} ${formatAmount(future.at(-1)[2])}` : "",
    hasInterval ? `at most ${formatAmount(future.at(-1)[3])}` : "",
    ...limits.filter(([, value]) => value != null).map(describeLimit),
  ];
  graphic.setAttribute("aria-label", `${name}: ${words.filter(Boolean).join(", ")}`);
  return el("div", { class: "chart-box" }, plot, timeAxis(left, right, x(0) / 2, future.length > 0), legend);
}

// The labels of the time axis. `now` is the position of the present, in percent.
function timeAxis(left, right, now, future) {
  const axis = el("div", { class: "axis", "aria-hidden": "true" });
  const put = (text, share) => {
    const label = el("span", {}, text);
    label.style.left = `${share}%`;
    label.style.translate = `${-share}%`;
    axis.append(label);
  };
  const age = isCurrent() ? 0 : (nodeNow() - node.now) / 1000;
  // Labels that would overlap are left out.
  if (now > 35) put(formatRelative(Math.round(left) - age), 0);
  put(formatRelative(-age), now);
  if (future && now < 80) put(formatRelative(Math.round(right) - age), 100);
  return axis;
}
