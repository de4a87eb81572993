// The view of one flow, and what it shares with the map: the choice of time, the columns of figures and their gaps.
import { address, served } from "./address.js";
import { charts, markList } from "./chart.js";
import { html } from "./dom.js";
import { example } from "./drops.js";
import { count, duration, percent } from "./format.js";
import { matches } from "./traces.js";
import { badge, choice, command, entries, filters, heading, name, numbers, panel, sentence, serverLink, small, table, unanswered, verdict } from "./widgets.js";

/** @typedef {import("./types.js").Figures} Figures */
/** @typedef {import("./types.js").FlowDetail} FlowDetail */

export const refreshMillis = 3000;

const periods = { "1m": "1 minute", "": "5 minutes", "15m": "15 minutes", "1h": "1 hour", "6h": "6 hours", "24h": "1 day", "168h": "1 week" };

/** @param {URLSearchParams} query */
export function periodFields(query) {
  const until = new Date(query.get("until") ?? "");
  const value = isNaN(until.getTime()) ? "" : until.toLocaleString("sv").slice(0, -3).replace(" ", "T");
  return [choice("last", periods, []), html("label", {}, value ? "until" : "until now, or", html("input", { name: "until", type: "datetime-local", min: "2000-01-01T00:00", value }))];
}

/**
 * @template {Figures} T
 * @param {T[]} rows
 * @returns {import("./widgets.js").Column<T>[]}
 */
export const figureColumns = rows => [
  numbers("Messages/s", f => f.rate, count),
  numbers("Errors", f => f.error_share, percent),
  numbers("Dropped", f => f.drop_share, percent, "extra"),
  numbers("Median", f => f.p50_ms ?? 0, duration, "extra"),
  numbers("p99", f => f.p99_ms ?? 0, duration),
  ...rows.some(f => f.waited_p99_ms) ? [numbers("Waited, p99", (/** @type {T} */ f) => f.waited_p99_ms ?? 0, duration, "extra")] : [],
];

/**
 * Says what the figures lack. Missing clients stand out more than estimates.
 * @param {import("./types.js").Coverage} coverage
 */
export const gapPanel = ({ gaps, seesAll }) => gaps.length > 0 && html("section", { id: "gaps", class: "panel" },
  seesAll ? html("p", { class: "remarks" }, sentence(gaps.join(" "))) : verdict("plain", gaps.join(" ")));

/**
 * Lists the latest drops that may be the flow's.
 * @param {FlowDetail} f @param {import("./types.js").Drop[]} drops
 */
function dropTable(f, drops) {
  /** @param {import("./types.js").DropExample} m */
  const isOfFlow = m => f.subject ? m.subject === f.subject || /[*>]/.test(f.subject) && matches(m.subject, f.subject) : m.to === f.object;
  const own = drops.filter(d => d.account === f.account).map(d => ({ ...d, last: d.last.filter(isOfFlow) })).filter(d => d.last.length > 0);
  return own.length > 0 && panel("Latest drops", f.subject && "of any client on this subject", table("drops", own, "", [
    { title: "Reason", kind: "full", cell: d => [html("strong", {}, name(d.reason)), small(d.text)] },
    { title: "Latest", kind: "full examples", cell: d => d.last.map(example) },
  ]));
}

/** @param {string} href @param {string} text */
const button = (href, text) => html("a", { class: "button", href }, text);

/** @param {FlowDetail} f @param {URLSearchParams} query */
const nextSteps = (f, query) => panel("Follow a message", "", entries({
  "On this page": html("div", { class: "badges" },
    f.subject && [
      button(address("explain", { subject: f.subject.replace(/(?<=^|\.)[*>](?=\.|$)/g, "1"), user: query.get("user") ?? "" }), "Trace one"),
      button(address("search", { q: f.subject }), "Search drops and traces")],
    button(address("overview", { q: f.client, last: query.get("last") ?? "", until: query.get("until") ?? "" }), "This client on the map")),
  "In a terminal": f.command && command(f.command),
}));

/** @type {import("./types.js").View} */
export const flows = {
  title: "Flow",
  tab: "overview",
  lookup: (_, query) => ({ url: "flow?" + query, maxAgeMillis: refreshMillis, keepsAnswer: true }),
  render({ system, query, answer }) {
    const f = /** @type {FlowDetail | undefined} */ (answer.data);
    if (!f) return unanswered(answer);
    return [
      heading([name(f.client), ` ${f.does} `, name(f.object)], ["Flow in account ", name(f.account), ...f.consumer ? [" · ", html("a", { href: served(f.consumer) }, "The consumer and its backlog")] : []],
        filters(...periodFields(query))),
      gapPanel(f),
      f.findings.length > 0 && html("section", { class: "panel" }, f.findings.map(finding => verdict(finding.critical ? "bad" : "warning", finding.title + " " + finding.detail))),
      charts(f.timeline, ""),
      panel("Instances", "The connections that share this work", table("instances", f.instances, "No message in this time.", [
        { title: "Name", kind: "full", cell: i => [name(i.cid ? i.name : "all other connections"), " ", i.standsOut && badge("bad", "stands out")] },
        { title: "Connection", kind: "full", cell: i => i.cid > 0 && [`cid ${i.cid} on `, serverLink(i.server)] },
        ...figureColumns(f.instances),
      ])),
      dropTable(f, system.drops),
      nextSteps(f, query),
      markList(f.timeline),
    ];
  },
};
