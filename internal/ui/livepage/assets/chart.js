// Draws time series. Each plot is 100 by 100 units and is stretched to fill its box, so resizing needs no redraw.
import { html, svg } from "./dom.js";
import { bytes, clock, compact } from "./format.js";
import { historyMillis } from "./history.js";
import { name, panel, row } from "./widgets.js";

/** @typedef {import("./types.js").Context} Context */
/** @typedef {import("./types.js").Point} Point */
/** @typedef {{series: string, label: string, tone?: string}} Line */

/** The maximum number of lines in a chart that get distinct colours. */
export const maxLines = 6;

/** Points further apart than this are joined by a dashed line: the page was closed in between. */
const gapMillis = 25e3;

/**
 * The pointer's position on the time axis, from 0 to 1. All charts show their values there.
 * @type {number | undefined}
 */
let cursor;

/**
 * Moves the charts' cursor to the pointer's position, and reports whether the cursor has moved.
 * @param {PointerEvent} event
 */
export function moveCursor(event) {
  const box = event.target instanceof Element ? event.target.closest(".plot")?.getBoundingClientRect() : undefined, before = cursor;
  cursor = box && (event.clientX - box.left) / box.width;
  return cursor !== before;
}

/**
 * Returns the length of the time axis, which grows with the history.
 * @param {Context} context
 */
function timeSpan({ system, series }) {
  const oldest = Math.min(system.time, ...Array.from(series.values(), points => points[0][0]));
  return Math.min(historyMillis, Math.max(30e3, system.time - oldest));
}

/**
 * Returns the maximum of the value axis. Both the maximum and half of it are round numbers.
 * @param {number} highest
 */
function axisTop(highest) {
  const power = 10 ** Math.floor(Math.log10(highest));
  return power * ([1, 1.2, 1.6, 2, 3, 4, 6, 8].find(step => step * power >= highest) ?? 10);
}

/** @param {Point[]} points @param {number} end @param {number} span @param {number} top @param {string} tone */
function curve(points, end, span, top, tone) {
  const at = points.map(([time, value]) => [Math.max(0, Math.min(100, 100 - 100 * (end - time) / span)).toFixed(2), (100 - 100 * value / top).toFixed(2)]);
  let line = "", area = "", gaps = "";
  for (let first = 0, next = 1; next <= points.length; next++) {
    if (next < points.length && points[next][0] - points[next - 1][0] <= gapMillis) continue;
    const run = "M" + at.slice(first, next).join("L");
    line += run + "h0"; // so that a single point shows
    area += `${run}V100H${at[first][0]}z`;
    if (next < points.length) gaps += `M${at[next - 1]}L${at[next]}`;
    first = next;
  }
  return svg("g", { class: tone }, svg("path", { class: "area", d: area }), svg("path", { class: "gap", d: gaps }), svg("path", { class: "curve", d: line }));
}

/**
 * Returns the value of the point closest to the given time, or -1 if no point is close enough.
 * @param {Point[]} points @param {number} time
 */
function valueAt(points, time) {
  return points.reduce((best, p) => Math.abs(p[0] - time) < Math.abs(best[0] - time) ? p : best, [time - gapMillis, -1])[1];
}

/**
 * @param {Context} context @param {string} title @param {string} unit @param {Line[]} lines
 * @param {(n: number) => string} format @param {number} minTop the least height of the value axis
 */
export function chart(context, title, unit, lines, format = compact, minTop = 2) {
  const end = context.system.time, span = timeSpan(context), time = end - span * (1 - (cursor ?? 1));
  const drawn = lines.map((line, i) => ({ tone: "tone" + i, ...line, points: context.series.get(line.series) ?? [] }));
  const top = axisTop(Math.max(minTop, ...drawn.flatMap(line => line.points.map(([, value]) => value))));
  return panel(title, cursor === undefined ? unit : clock(time), html("div", { class: "chart" },
    html("ul", { class: "values" }, drawn.map(line =>
      html("li", { class: line.tone }, html("b", {}, format(valueAt(line.points, time))), html("span", {}, name(line.label))))),
    html("div", { class: "y" }, [format(top), format(top / 2), "0"].map(text => html("span", {}, text))),
    svg("svg", { class: "plot", viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": title + " over time" },
      svg("path", { class: "grid", d: "M0 0H100M0 50H100M0 100H100" }),
      drawn.map(line => curve(line.points, end, span, top, line.tone)).reverse(),
      cursor !== undefined && svg("path", { class: "cursor", d: `M${100 * cursor} 0V100` })),
    html("div", { class: "x" }, [1, 0.75, 0.5, 0.25, 0].map(ago => html("span", {}, clock(end - ago * span))))));
}

/**
 * Returns a chart without axes, for a table.
 * @param {Context} context @param {string} series
 */
export function sparkline(context, series) {
  const points = context.series.get(series) ?? [], top = Math.max(10, ...points.map(([, value]) => value));
  return svg("svg", { class: "sparkline", viewBox: "0 0 100 100", preserveAspectRatio: "none", "aria-hidden": "true" },
    curve(points, context.system.time, timeSpan(context), top, "tone0"));
}

/** @param {Context} context */
export const slowClientsChart = context => chart(context, "Slow clients", "",
  [{ series: "behind", label: "behind", tone: "warning" }, { series: "slow", label: "cut off", tone: "bad" }]);

/**
 * Returns the charts of the whole system or of one server.
 * @param {Context} context
 */
export const trafficCharts = context => row(
  chart(context, "Messages", "per second", [{ series: "in", label: "published" }, { series: "out", label: "delivered" }]),
  chart(context, "Bytes", "per second", [{ series: "bytesIn", label: "published" }, { series: "bytesOut", label: "delivered" }], bytes),
  chart(context, "Drops", "per second", [{ series: "drops", label: "dropped", tone: "bad" }]),
  slowClientsChart(context));
