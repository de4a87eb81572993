// The Traces view: a filtered list of traced messages, and the waterfall of one of them.
import { address, withFilter } from "./address.js";
import { html, svg } from "./dom.js";
import { clock, count, duration, plural } from "./format.js";
import { allows, choice, filters, heading, name, numbers, panel, renewFrame, search, sentence, serverLink, table, traceFrame } from "./widgets.js";

/** @typedef {import("./types.js").Trace} Trace */

/**
 * The traces that the list shows. While the list is paused, they keep their places and no others are added.
 * @type {Trace[]}
 */
let listed = [];

/**
 * Reports whether a subject matches a filter. A filter without wildcards matches any subject that contains it.
 * @param {string} subject @param {string} filter
 */
export function matches(subject, filter) {
  if (!/(^|\.)[*>](\.|$)/.test(filter)) return subject.includes(filter);
  const tokens = subject.split("."), pattern = filter.split("."), open = pattern.at(-1) === ">";
  return (open ? tokens.length >= pattern.length : tokens.length === pattern.length) &&
    pattern.every((p, i) => p === "*" || p === tokens[i] || open && i === pattern.length - 1);
}

/** @param {Trace} t @param {URLSearchParams} query */
const passes = (t, query) => matches(t.subject, query.get("subject")?.trim() ?? "") && allows(query.get("account"), t.account) &&
  allows(query.get("server"), ...t.servers) && allows(query.get("source"), t.source) &&
  (query.get("error") === "any" ? t.lost : allows(query.get("error"), ...t.errors));

const howToGetTraces = () => [
  "No message has been traced since this page was opened. To see real traffic here, give an account a msg_trace destination, or configure a standing watch:",
  html("code", {}, 'trace { sample: [ {account: APP, subject: "orders.>", rate: 1} ] }'),
];

/** @param {Trace} t */
export const outcome = t => html("span", { class: t.lost && "failed" },
  t.parts?.flatMap(p => p.name ? [html("strong", {}, name(p.text))] : sentence(p.text)) ?? sentence(t.text));

/**
 * Returns the colour of a message's dot. Green means that all is done.
 * @param {Trace} t
 */
export const tone = t => t.lost ? "bad" : { done: "good", open: "warning", failed: "bad", unknown: "plain" }[t.status];

/** Says which state of the open trace its frame shows. */
let framedState = "";

/**
 * Renews the picture of the open trace if it has changed. What still waits changes all the time.
 * @param {import("./types.js").Context} context
 */
function followOpenTrace({ system, item }) {
  const t = system.traces.find(t => String(t.id) === item), frame = document.querySelector("#waterfall");
  const state = t ? `${t.id} ${t.revision} ${t.status === "open" && system.time}` : "";
  const isShown = t && frame instanceof HTMLIFrameElement && frame.dataset.keep === item;
  if (!isShown || state !== framedState && renewFrame(frame)) framedState = state;
}

/** @param {Trace[]} shown @param {import("./types.js").Context} context */
function traceTable(shown, { item, query }) {
  const longest = Math.max(0.001, ...shown.map(t => t.duration));
  return table("traces", shown, listed.length ? `None of the last ${plural(listed.length, "trace")} matches the filter.` : howToGetTraces(), [
    { title: "Subject", kind: "full", cell: t => html("a", { class: "trace", href: address("traces/" + t.id, query), "aria-current": String(t.id) === item && "true" },
      html("i", { class: "dot " + tone(t) }), name(t.subject)) },
    { title: "Time", cell: t => clock(t.time) },
    { title: "Account", kind: "extra", cell: t => name(t.account) },
    { title: "Publisher", kind: "extra", cell: t => name(t.client) },
    { title: "Entered at", cell: t => serverLink(t.server) },
    numbers("Duration", t => t.duration, ms => [duration(ms), svg("svg", { class: "meter", "aria-hidden": "true" }, svg("rect", { width: `${Math.max(3, 100 * ms / longest)}%`, height: "100%", rx: 2 }))]),
    { title: "Outcome", kind: "full", cell: outcome },
  ]);
}

/** @type {import("./types.js").View} */
export const traces = {
  title: "Traces",
  render(context) {
    const { system, item, query } = context;
    // Rows must not move while somebody reads a trace, or is about to open one.
    const paused = listed.length > 0 && Boolean(item || query.has("paused") || document.querySelector("#traces :focus-visible") ||
      matchMedia("(hover: hover)").matches && document.querySelector("#traces:hover"));
    if (!paused) listed = [...system.traces].sort((a, b) => Date.parse(b.time) - Date.parse(a.time));
    else listed = listed.map(old => system.traces.find(t => t.id === old.id) ?? old);
    followOpenTrace(context);
    const shown = listed.filter(t => passes(t, query));
    const [action, href] = item ? ["Close trace", address("traces", query)] : query.has("paused") ? ["Resume", withFilter("paused", "")] : ["Pause", withFilter("paused", "1")];
    const state = (paused ? "paused" : "live") + (system.skippedTraces ? `, ${count(system.skippedTraces)} left out` : "");
    return [
      heading("Traces", "Where real messages went.", filters(
        search("subject", "Subject, such as orders.>"),
        choice("error", { "": "All outcomes", any: "Failed" }, listed.flatMap(t => t.errors)),
        choice("account", { "": "All accounts" }, listed.map(t => t.account)),
        choice("server", { "": "All servers" }, listed.flatMap(t => t.servers)),
        choice("source", { "": "All sources", watch: "Standing watches", account: "Account destinations" }, []))),
      html("div", { class: item && "shortened" }, panel(plural(shown.length, "trace"), [state, html("a", { class: "button", href }, action)], traceTable(shown, context))),
      item && traceFrame({ id: "waterfall", title: "The path of the message", src: "trace?" + new URLSearchParams({ id: item }), "data-keep": item }),
    ];
  },
};
