// The Overview: what needs attention, the drawing, the traffic, and the list of servers.
import { served } from "./address.js";
import { trafficCharts } from "./chart.js";
import { html } from "./dom.js";
import { drawings, legend } from "./drawing.js";
import { serverTable } from "./servers.js";
import { badge, empty, panel, sentence, small } from "./widgets.js";

/** @param {import("./types.js").Finding[]} findings */
function attention(findings) {
  if (findings.length === 0) {
    return panel("Needs attention", badge("good", "nothing"), empty("The servers shown respond, nobody is stuck or falling behind, and no loss is on record for the last minute."));
  }
  return panel("Needs attention", badge(findings[0].critical ? "bad" : "warning", String(findings.length)),
    html("ol", { id: "findings" }, findings.map(f => html("li", {}, html("a", { href: served(f.address) },
      html("i", { class: f.critical ? "dot bad" : "dot warning", role: "img", "aria-label": f.critical ? "critical" : "warning" }),
      html("span", {}, sentence(f.title), small(sentence(f.detail))))))));
}

/** @type {import("./types.js").View} */
export const overview = {
  title: "Overview",
  history: () => "system",
  render(context) {
    const { system } = context;
    return [
      html("h1", { class: "unseen" }, "Overview"),
      html("div", { class: "row lead" }, attention(system.findings),
        system.drawings.length > 0 && panel("Topology", "Click a server or a link", drawings(system), legend())),
      trafficCharts(context),
      panel("Servers", "", serverTable(system.servers.filter(s => !s.outside))),
    ];
  },
};
