// The Drops view: messages that were not delivered, by account and reason, or one of them.
import { address } from "./address.js";
import { chart, maxLines } from "./chart.js";
import { html } from "./dom.js";
import { compareNames, count, dateAndClock, plural } from "./format.js";
import { why } from "./why.js";
import { allows, choice, contains, filters, heading, name, numbers, panel, search, serverLink, small, table } from "./widgets.js";

/** @param {import("./types.js").DropExample} m */
export const example = m => html("div", { class: "example" },
  html("span", {},
    m.messages > 0 && plural(m.messages, "message") + (m.subject && ", such as "), m.subject && html("code", {}, name(m.subject)),
    small(dateAndClock(m.time), m.stored && [" delivery of ", name(m.stored)], m.id && [" id ", name(m.id)], m.from && [" from ", name(m.from)], m.user && m.user !== m.from && [" as ", name(m.user)],
      m.to && [" to ", name(m.to)], " on ", serverLink(m.server))),
  html("a", { class: "button", href: address("drops/" + m.key), "aria-label": `Why was ${m.subject || "this"} dropped?` }, "Why?"));

/**
 * The drops that the list shows. They are not updated while somebody is about to click on one.
 * @type {import("./types.js").Drop[]}
 */
let listed = [];

/** @type {import("./types.js").View} */
export const drops = {
  title: "Drops",
  history: item => item ? "" : "drops",
  lookup: item => item ? { url: "drop?" + new URLSearchParams({ key: item }) } : undefined,
  render(context) {
    const { system, item, query } = context;
    if (item) return why(context.answer);
    const isAiming = document.querySelector("#drops :focus-visible") || matchMedia("(hover: hover)").matches && document.querySelector("#drops .examples:hover");
    if (!isAiming) listed = system.drops;
    const shown = listed.filter(d => contains(query.get("q"), d.reason, d.text, ...d.last.flatMap(m => [m.subject, m.stored, m.id, m.from, m.to])) && allows(query.get("account"), d.account));
    const reasons = [...new Set(shown.map(d => d.reason))].slice(0, maxLines).sort();
    shown.sort((a, b) => b.messages - a.messages || compareNames(a.account + a.reason, b.account + b.reason));
    return [
      heading("Drops", "Messages that were not delivered, and why.",
        filters(search("q", "Reason, subject or client"), choice("account", { "": "All accounts" }, system.drops.map(d => d.account)))),
      shown.length > 0 && chart(context, "By reason", "per second, in all accounts", reasons.map(reason => ({ series: reason, label: reason }))),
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
