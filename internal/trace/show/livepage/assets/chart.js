// Draws time series. Each plot is 100 by 100 units and is stretched to fill its box, so resizing needs no redraw.
import { html, svg } from "./dom.js";
import { clock, compact, dateAndClock, duration, percent } from "./format.js";
import { name, panel, row, sentence, table } from "./widgets.js";

/** @typedef {import("./types.js").Timeline} Timeline */
/** @typedef {{label: string, tone: string, value: (f: import("./types.js").Figures) => number | undefined}} Line */
/** @typedef {[x: number, value: number]} Point */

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
 * Returns the maximum of the value axis. Both the maximum and half of it are round numbers.
 * @param {number} highest
 */
function axisTop(highest) {
  const power = 10 ** Math.floor(Math.log10(highest));
  return power * ([1, 1.2, 1.6, 2, 3, 4, 6, 8].find(step => step * power >= highest) ?? 10);
}

/** @param {Point[]} points @param {number} top @param {string} tone */
function curve(points, top, tone) {
  const line = "M" + points.map(([x, value]) => [x.toFixed(2), (100 - 100 * value / top).toFixed(2)]).join("L");
  return points.length > 0 && svg("g", { class: tone },
    svg("path", { class: "area", d: `${line}V100H${points[0][0]}z` }), svg("path", { class: "curve", d: line + "h0" })); // h0 shows a single point
}

/**
 * Returns the value at the cursor, or else that of the whole period.
 * @param {Point[]} points @param {number} ofPeriod
 */
function valueAtCursor(points, ofPeriod) {
  if (cursor === undefined) return ofPeriod;
  const x = 100 * cursor;
  return points.reduce((best, p) => Math.abs(p[0] - x) < Math.abs(best[0] - x) ? p : best, [Infinity, -1])[1];
}

/**
 * @param {Timeline} timeline @param {string} title @param {string} unit
 * @param {(n: number) => string} format @param {number} minTop the least height of the value axis @param {Line[]} lines
 */
function chart({ since, until, total, points, marks }, title, unit, format, minTop, lines) {
  const xOf = (/** @type {number} */ time) => 100 * (time - since) / Math.max(1, until - since), timeAt = (/** @type {number} */ x) => since + x * (until - since);
  const drawn = lines.map(line => ({ ...line, points: points.map(p => /** @type {Point} */ ([xOf(p.time), line.value(p) ?? -1])).filter(([, value]) => value >= 0) }))
    .filter(line => line.points.length > 0);
  const top = axisTop(Math.max(minTop, ...drawn.flatMap(line => line.points.map(([, value]) => value))));
  const mark = cursor !== undefined && marks.find(m => Math.abs(xOf(m.time) - 100 * (cursor ?? 0)) < 1.5);
  const tick = until - since > 12 * 3600e3 ? dateAndClock : clock;
  return drawn.length > 0 && panel(title, mark ? name(mark.text) : cursor === undefined ? unit || "whole period" : dateAndClock(timeAt(cursor)), html("div", { class: "chart" },
    html("ul", { class: "values" }, drawn.map(line =>
      html("li", { class: line.tone }, html("b", {}, format(valueAtCursor(line.points, line.value(total) ?? 0))), html("span", {}, line.label))),
      marks.length > 0 && html("li", { class: "events", title: "Point at a dashed line, or see Latest events below" }, html("span", {}, "events"))),
    html("div", { class: "y" }, [format(top), format(top / 2), "0"].map(text => html("span", {}, text))),
    svg("svg", { class: "plot", viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": title + " over time" },
      svg("path", { class: "grid", d: "M0 0H100M0 50H100M0 100H100" }),
      svg("path", { class: "mark", d: marks.map(m => `M${xOf(m.time).toFixed(2)} 0V100`).join("") }),
      drawn.map(line => curve(line.points, top, line.tone)).reverse(),
      cursor !== undefined && svg("path", { class: "cursor", d: `M${100 * cursor} 0V100` })),
    html("div", { class: "x" }, [0, 0.5, 1].map(x => html("span", {}, tick(timeAt(x)))))));
}

/** @param {Timeline} timeline @param {string} whose */
export const charts = (timeline, whose) => row(
  chart(timeline, "Messages", whose, compact, 2, [{ label: "per second", tone: "good", value: f => f.rate }]),
  chart(timeline, "Failures", "", percent, 0.02, [
    { label: "errors", tone: "bad", value: f => f.error_share }, { label: "dropped", tone: "warning", value: f => f.drop_share }]),
  chart(timeline, "Time to answer", "", duration, 0.1, [
    { label: "median", tone: "good", value: f => f.p50_ms }, { label: "p99", tone: "second", value: f => f.p99_ms }]),
  chart(timeline, "Time in the stream", "", duration, 0.1, [{ label: "p99", tone: "third", value: f => f.waited_p99_ms }]));

/** @param {Timeline} timeline */
export const markList = ({ marks }) => marks.length > 0 && html("div", { class: "capped" },
  panel("Latest events", "The dashed lines in the charts", table("marks", marks, "", [
    { title: "Time", kind: "full", cell: m => dateAndClock(m.time) },
    { title: "Event", kind: "full", cell: m => sentence(m.text) },
  ])));
