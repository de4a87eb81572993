// The Drops view: messages that were not delivered, by account and reason.
import { address } from "./address.js";
import { chart, maxLines } from "./chart.js";
import { html } from "./dom.js";
import { clock, compareNames, count, plural } from "./format.js";
import { allows, choice, contains, filters, heading, name, numbers, panel, search, serverLink, small, table } from "./widgets.js";

/** @param {import("./types.js").DropExample} m */
const example = m => html("div", { class: "example" },
  html("span", {},
    m.messages > 0 && plural(m.messages, "message") + (m.subject && ", such as "), m.subject && html("code", {}, name(m.subject)),
    small(clock(m.time), m.from && [" from ", name(m.from)], m.user && m.user !== m.from && [" as ", name(m.user)], m.to && [" to ", name(m.to)], " on ", serverLink(m.server))),
  // The subject is unknown for messages that were lost when a connection closed, so they get no link to the Explain
  // view.
  m.subject && html("a", { class: "button", href: address("explain", { subject: m.subject, user: m.user }), "aria-label": `Why was ${m.subject} not delivered?` }, "Why?"));

/** @type {import("./types.js").View} */
export const drops = {
  title: "Drops",
  history: () => "drops",
  render(context) {
    const { system, query } = context;
    const shown = system.drops.filter(d => contains(query.get("q"), d.reason, d.text, ...d.last.flatMap(m => [m.subject, m.from, m.to])) && allows(query.get("account"), d.account));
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
