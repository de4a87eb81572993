// The Drops view: messages that were not delivered, by account and reason, or one of them.
import { address, served } from "./address.js";
import { html } from "./dom.js";
import { compareNames, count, dateAndClock, plural, zone } from "./format.js";
import { findForm } from "./login.js";
import {
  allows, choice, contains, entries, filters, heading, linkTo, name, numbers, panel, search, sentence, servedLink, serverLink, small, table, unanswered, verdict,
} from "./widgets.js";

/** @param {import("./types.js").DropExample} m */
export const example = m => html("div", { class: "example" },
  html("span", {},
    m.messages > 0 && plural(m.messages, "message") + (m.subject && ", such as "), m.subject && html("code", {}, name(m.subject)),
    small(dateAndClock(m.time), m.stored && [" delivery of ", name(m.stored)], m.id && [" id ", name(m.id)], m.from && [" from ", name(m.from)], m.user && m.user !== m.from && [" as ", name(m.user)],
      m.to && [" to ", name(m.to)], " on ", serverLink(m.server))),
  html("a", { class: "button", href: address("drops/" + m.key), "aria-label": `Why was ${m.subject || "this"} dropped?` }, "Why?"));

/**
 * Shows one drop: what its record says, and apart from that, what holds now.
 * @param {import("./types.js").Answer} answer
 */
function detail(answer) {
  const d = /** @type {import("./types.js").DropDetail | undefined} */ (answer.data);
  if (!d) return unanswered(answer);
  if (d.gone) {
    return heading("Not found", ["No server has found the record of this drop: newer ones have replaced it, or its server has restarted, does not respond or could not search its disk. See the latest ",
      linkTo("drops", "drops"), "."]);
  }
  const [first, ...rest] = d.then.trimEnd().split("\n"), link = (/** @type {import("./types.js").PageLink | undefined} */ l) => l && servedLink(l.address, l.text);
  return [
    heading(d.subject ? name(d.subject) : "Unknown subject", ["A drop at ", dateAndClock(d.time), " on ", serverLink(d.server), d.account && " in account ", name(d.account)]),
    html("section", { id: "then", class: "panel" }, verdict(d.loss ? "bad" : "plain", first), html("pre", {}, sentence(rest.map(line => line.trim()).join("\n"))),
      entries({ ID: link(d.idSearch), "Trace ID": link(d.traceSearch), Stream: link(d.stream), Consumer: link(d.consumer) })),
    d.now && panel("Now", ["Checked when you opened this view", d.explain && html("a", { class: "button", href: served(d.explain) }, "Trace one")],
      html("pre", { id: "now" }, sentence(d.now))),
    d.find && findForm(d.find),
  ];
}

/**
 * The drops that the list shows. They are not updated while somebody is about to click on one.
 * @type {import("./types.js").Drop[]}
 */
let listed = [];

/** @type {import("./types.js").View} */
export const drops = {
  title: "Drops",
  lookup: item => item ? { url: "drop?" + new URLSearchParams({ key: item, zone: zone() }) } : undefined,
  render(context) {
    const { system, item, query } = context;
    if (item) return detail(context.answer);
    const isAiming = document.querySelector("#drops :focus-visible") || matchMedia("(hover: hover)").matches && document.querySelector("#drops .examples:hover");
    if (!isAiming) listed = system.drops;
    const shown = listed.filter(d => contains(query.get("q"), d.reason, d.text, ...d.last.flatMap(m => [m.subject, m.stored, m.id, m.from, m.to])) && allows(query.get("account"), d.account));
    shown.sort((a, b) => b.messages - a.messages || compareNames(a.account + a.reason, b.account + b.reason));
    return [
      heading("Drops", "Messages that were not delivered, and why.",
        filters(search("q", "Reason, subject or client"), choice("account", { "": "All accounts" }, system.drops.map(d => d.account)))),
      panel(plural(shown.reduce((n, d) => n + d.messages, 0), "message"), "since the servers started",
        table("drops", shown, system.drops.length ? "No drop matches the filter." : "No message has been dropped.", [
          { title: "Reason", kind: "full", cell: d => [html("strong", {}, name(d.reason)), small(d.text)] },
          { title: "Account", cell: d => name(d.account) },
          numbers("Messages", d => d.messages, count),
          numbers("Per second", d => d.rate, count),
          { title: "Latest", kind: "full examples", cell: d => d.last.map(example) },
        ])),
    ];
  },
};
