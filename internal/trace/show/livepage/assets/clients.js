// The Clients view.
import { bytes, compareNames, count, duration, plural } from "./format.js";
import { allows, badge, choice, contains, filters, heading, name, numbers, panel, search, serverLink, small, table } from "./widgets.js";

/** @typedef {import("./types.js").Client} Client */

/**
 * Sorts slow clients first. The other clients are sorted by name, so that their rows do not move between updates.
 * @param {Client} a @param {Client} b
 */
const slowFirst = (a, b) => (a.behind || b.behind ? b.pending - a.pending : 0) || compareNames(a.name, b.name) || compareNames(a.server, b.server) || a.id - b.id;

/** @param {Client[]} clients @param {string} ifEmpty */
export const clientTable = (clients, ifEmpty) => table("clients", [...clients].sort(slowFirst), ifEmpty, [
  { title: "Client", kind: "full", cell: c => [name(c.name), " ", c.behind && badge("warning", "slow"), small(name([`cid ${c.id}`, c.ip, c.library].filter(Boolean).join(" · ")))] },
  { title: "Account", cell: c => [name(c.account || "$G"), small(name(c.user))] },
  { title: "Server", cell: c => serverLink(c.server) },
  numbers("Subscriptions", c => c.subscriptions, count),
  numbers("Published/s", c => c.in, count),
  numbers("Delivered/s", c => c.out, count),
  numbers("Round trip", c => c.rtt, duration, "extra"),
  numbers("Pending", c => c.pending, bytes),
]);

/** @type {import("./types.js").View} */
export const clients = {
  title: "Clients",
  render({ system, query }) {
    const all = system.clients;
    const shown = all.filter(c => contains(query.get("q"), c.name, c.user, c.ip, c.library) && allows(query.get("account"), c.account) && allows(query.get("server"), c.server));
    const connected = system.servers.reduce((n, s) => n + (s.silent ? 0 : s.clients), 0);
    return [
      heading("Clients", "Those that read too slowly come first.", filters(search("q", "Name, user or address"),
        choice("account", { "": "All accounts" }, all.map(c => c.account)), choice("server", { "": "All servers" }, all.map(c => c.server)))),
      panel(plural(shown.length, "client"), connected > all.length && `Of ${count(connected)} clients, the page has the ${all.length} with the most pending bytes`,
        clientTable(shown, all.length ? "No client matches the filter." : "No client is connected.")),
    ];
  },
};
