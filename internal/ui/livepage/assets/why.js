// The view of one drop: what its record says, and apart from that, what holds now.
import { served } from "./address.js";
import { html } from "./dom.js";
import { dateAndClock } from "./format.js";
import { command, entries, heading, linkTo, name, panel, sentence, servedLink, serverLink, small, unanswered, verdict } from "./widgets.js";

/** @param {import("./types.js").Answer} answer */
export function why(answer) {
  const d = /** @type {import("./types.js").DropDetail | undefined} */ (answer.data);
  if (!d) return unanswered(answer);
  if (d.gone) {
    return heading("Not found", ["No server has found the record of this drop: newer ones have replaced it, or its server has restarted, does not respond or could not search its disk. See the latest ",
      linkTo("drops", "drops"), "."]);
  }
  return [
    heading(d.subject ? name(d.subject) : "Unknown subject", ["A drop at ", dateAndClock(d.time), " on ", serverLink(d.server), d.account && " in account ", name(d.account)]),
    html("section", { id: "then", class: "panel" }, verdict(d.loss ? "bad" : "plain", d.verdict), entries({
      "What happened": d.story.join(" "),
      Remedy: d.remedy,
      ID: d.idSearch && servedLink(d.idSearch.address, d.idSearch.text),
      "Trace ID": d.traceSearch && servedLink(d.traceSearch.address, d.traceSearch.text),
      Stream: d.stream && [servedLink(d.stream.address, d.stream.text), d.seq !== "0" && ", message " + d.seq],
      Consumer: d.consumer && servedLink(d.consumer.address, d.consumer.text),
      "In a terminal": d.command && command(d.command),
    })),
    d.now.length > 0 && panel("Now", ["Checked when you opened this view", d.explain && html("a", { class: "button", href: served(d.explain) }, "Trace one")],
      html("ul", { id: "now", class: "statements" }, d.now.map(s => html("li", {}, sentence(s.text), s.at && small("at ", s.at))))),
  ];
}
