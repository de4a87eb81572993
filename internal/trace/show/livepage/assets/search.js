// The Search view: what all servers have for an id, a trace id or a subject, and what a user can find in the streams.
import { withFilter } from "./address.js";
import { html } from "./dom.js";
import { example } from "./drops.js";
import { count, dateAndClock, duration, plural, printable } from "./format.js";
import { findForm } from "./login.js";
import { outcome, tone } from "./traces.js";
import { heading, name, panel, serverLink, small, table, traceFrame, unanswered, verdict } from "./widgets.js";

/** @typedef {import("./types.js").SearchResult} SearchResult */

/** @param {SearchResult} r */
const coverage = r => `Searched ${plural(r.searched, "server")}` + (r.since ? `, back to ${dateAndClock(r.since)}.` : ".") +
  (r.restarted ? ` A server has restarted, last at ${dateAndClock(r.restarted)}, and has no records of the time around its stops.` : "") +
  (r.leftOut > 0 ? ` ${count(r.leftOut)} of all their drops may have no record, because of the history's limits.` : "");

/** @param {SearchResult} r */
const gaps = r => r.missing.length > 0 && html("section", { id: "missing", class: "panel" },
  verdict("warning", `${plural(r.missing.length, "server")} could not be searched, or only in part.`),
  html("ul", { class: "statements" }, r.missing.map(gap => html("li", {}, serverLink(gap.server), ": ", gap.why))));

/** @param {SearchResult} r */
const foundDrops = r => html("div", { class: "capped" }, panel(plural(r.drops.length, "drop"), r.moreDrops && "The newest; there are more",
  table("found", r.drops, "No drop matches. An id must be given in full; a subject may have wildcards.", [
    { title: "Reason", kind: "full", cell: d => [html("strong", {}, name(d.reason)), small(d.text)] },
    { title: "Account", cell: d => name(d.account || "–") },
    { title: "Message", kind: "full examples", cell: example },
  ])));

/** @param {SearchResult} r @param {string | null} open the key of the trace that is open */
const foundTraces = (r, open) => r.traces.length > 0 && html("div", { class: "capped" },
  panel(plural(r.traces.length, "watched message"), r.moreTraces && "The newest; there are more", table("watched", r.traces, "", [
    { title: "Subject", kind: "full", cell: t => html("a", { class: "trace", href: withFilter("trace", t.key === open ? "" : t.key), "aria-current": t.key === open && "true" },
      html("i", { class: "dot " + tone(t) }), name(t.subject)) },
    { title: "Time", cell: t => dateAndClock(t.time) },
    { title: "Account", kind: "extra", cell: t => name(t.account) },
    { title: "Entered at", cell: t => serverLink(t.server) },
    { title: "Duration", kind: "number", cell: t => duration(t.duration) },
    { title: "Outcome", kind: "full", cell: outcome },
  ])));

/** @type {import("./types.js").View} */
export const search = {
  title: "Search",
  lookup(_, query, system) {
    const q = query.get("q")?.trim();
    // The fragment repeats the search when a server appears, as the slower ones do after the page has been opened.
    return q ? { url: `search?${new URLSearchParams({ q })}#${system.servers.length}` } : undefined;
  },
  render({ query, answer }) {
    const q = query.get("q")?.trim(), open = query.get("trace"), r = /** @type {SearchResult | undefined} */ (answer.data);
    if (!q) return heading("Search", "Enter a Nats-Msg-Id, a trace id or a subject in the field above.");
    const top = [heading(["Search for ", name(printable(q))], r ? coverage(r) : "\u00a0"), findForm(String(new URLSearchParams({ q })))];
    if (!r) return [...top, unanswered(answer)];
    return [
      ...top,
      gaps(r),
      foundDrops(r),
      foundTraces(r, open),
      open ? traceFrame({ id: "waterfall", title: "The path of the message", src: "trace?" + new URLSearchParams({ kept: open }), "data-keep": open }) : undefined,
    ];
  },
};
