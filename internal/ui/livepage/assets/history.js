// Caches the time series that the current view's charts show.

/** @typedef {import("./types.js").Point} Point */

export const historyMillis = 10 * 60e3;

let copy = { group: "", latest: 0, series: /** @type {Map<string, Point[]>} */ (new Map()) };

/**
 * Returns the cached series of a group.
 * @param {string} group
 */
export function seriesOf(group) {
  if (copy.group !== group) copy = { group, latest: 0, series: new Map() };
  return copy.series;
}

/**
 * Fetches the points of a group's series that are not cached yet.
 * @param {string} group
 */
export async function fetchHistory(group) {
  const series = seriesOf(group), into = copy;
  /** @type {Record<string, Point[]>} */
  let added;
  try {
    added = await (await fetch("history?" + new URLSearchParams({ of: group, after: String(into.latest) }))).json();
  } catch {
    return; // the next update retries; if the server is unreachable, the event stream reports that
  }
  for (const [name, points] of Object.entries(added)) {
    const known = series.get(name) ?? [], last = known.at(-1)?.[0] ?? 0;
    series.set(name, known.concat(points.filter(([time]) => time > last)));
    into.latest = Math.max(into.latest, points[points.length - 1][0]);
  }
  for (const [name, points] of series) {
    const recent = points.filter(([time]) => time > into.latest - historyMillis);
    if (recent.length) series.set(name, recent);
    else series.delete(name);
  }
}
