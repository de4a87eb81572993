// The first view: what needs attention, the map of the flows, their charts and their table.
import { served } from "./address.js";
import { charts, markList } from "./chart.js";
import { html } from "./dom.js";
import { figureColumns, gapPanel, periodFields, refreshMillis } from "./flows.js";
import { plural } from "./format.js";
import { badge, choice, empty, filters, heading, name, panel, search, sentence, small, table, unanswered } from "./widgets.js";

/** @typedef {import("./types.js").Finding} Finding */
/** @typedef {import("./types.js").FlowMap} FlowMap */

/** @param {Finding} f @param {string} tone @param {string} label */
const entry = (f, tone, label) => html("li", {}, html("a", { href: served(f.address) },
  html("i", { class: "dot " + tone, role: "img", "aria-label": label }), html("span", {}, sentence(f.title), small(sentence(f.detail)))));

/** @param {FlowMap} map */
function attention(map) {
  const raised = map.findings.filter(f => !f.apart);
  const summary = raised.length > 0 ? badge(raised.some(f => f.critical) ? "bad" : "warning", String(raised.length)) :
    map.seesAll ? ["Nothing fails, is refused or differs from its past", badge("good", "nothing")] :
      ["Nothing among the clients that are seen", badge("plain", "incomplete")];
  return panel("Needs attention", summary, map.findings.length > 0 && html("ol", { id: "findings", class: "findings" },
    map.findings.map(f => f.apart ? entry(f, "plain", "note") : f.critical ? entry(f, "bad", "critical") : entry(f, "warning", "warning"))));
}

/**
 * Returns the drawing, which is the only markup that the server sends. Package html/template has escaped the names in it.
 * @param {FlowMap} map
 */
const drawing = map => new DOMParser().parseFromString(map.drawing, "text/html").body.firstElementChild ?? undefined;

/** @param {FlowMap} map @param {boolean} isFiltered */
const flowPanels = (map, isFiltered) => [
  html("section", { id: "map", class: "panel" },
    map.notes.length > 0 && html("p", { class: "remarks" }, sentence(map.notes.join(" "))),
    drawing(map) ?? empty(isFiltered ? "No flow matches the filter." : "No message was counted in this time.")),
  map.changes.length > 0 && panel("Greatest changes", "", html("ol", { class: "findings" }, map.changes.map(f => entry(f, "plain", "note")))),
  charts(map.timeline, "sent by all clients"),
  map.rows.length > 0 && html("div", { class: "capped" }, panel(plural(map.rows.length, "flow"), "", table("flows", map.rows, "", [
    { title: "Client", kind: "full", cell: f => html("a", { href: f.address, class: "marked " + f.tone }, name(f.client)) },
    { title: "Flow", kind: "full", cell: f => [f.does, " ", name(f.object)] },
    { title: "Account", kind: "extra", cell: f => name(f.account) },
    ...figureColumns(map.rows),
  ]))),
  markList(map.timeline),
];

/** @type {import("./types.js").View} */
export const overview = {
  title: "Map",
  lookup: (_, query) => ({
    url: "map?" + new URLSearchParams([...query].filter(([key]) => key !== "sort")), maxAgeMillis: refreshMillis, keepsAnswer: true,
    hint: ({ data, isStale }) => data && !isStale ? "&kept=" + /** @type {FlowMap} */ (data).drawn : "",
  }),
  render({ query, answer }) {
    const map = /** @type {FlowMap | undefined} */ (answer.data);
    return [
      heading("Map", "Who talks to whom, and how well.",
        filters(search("q", "Client, subject or stream"), choice("account", { "": "All accounts" }, map?.accounts ?? []), ...periodFields(query))),
      map && gapPanel(map),
      map && attention(map),
      ...map ? flowPanels(map, Boolean(query.get("q") || query.get("account"))) : [unanswered(answer)],
    ];
  },
};
