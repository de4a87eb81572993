// The list of a server's links, and the view of one link.
import { bytes, count, duration } from "./format.js";
import { badge, facts, heading, linkTo, name, notFound, numbers, panel, serverLink, table } from "./widgets.js";

/** @typedef {import("./types.js").System} System */
/** @typedef {import("./types.js").Link} Link */

/**
 * Returns the key that identifies a link in the page's URLs.
 * @param {System} system @param {Link} l
 */
export const linkKey = (system, l) => `${l.kind}/${system.servers[l.from].name}/${system.servers[l.to].name}`;

/** @param {number} n */
const pending = n => n ? badge("warning", bytes(n)) : bytes(0);

/** @param {System} system @param {number} server an index in system.servers */
export const linkTable = (system, server) =>
  table("links", system.links.filter(l => l.from === server || l.to === server), "This server has no link to another.", [
    { title: "Link to", kind: "full", cell: l => [linkTo("links/" + linkKey(system, l), system.servers[l.from === server ? l.to : l.from].name), " ", badge("plain", l.kind)] },
    numbers("Sent/s", l => l.from === server ? l.forward : l.back, count),
    numbers("Received/s", l => l.from === server ? l.back : l.forward, count),
    numbers("Round trip", l => l.rtt, duration),
    numbers("Pending", l => l.pending, pending, "extra"),
  ]);

/**
 * Lists all gateway links between the two clusters that the given link connects. The drawing shows them as one line.
 * @param {System} system @param {Link} link
 */
function gateways(system, link) {
  const { servers } = system, clusters = (/** @type {Link} */ l) => `${servers[l.from].cluster} and ${servers[l.to].cluster}`;
  return panel("All gateways between these clusters", "", table("links", system.links.filter(l => l.kind === link.kind && clusters(l) === clusters(link)), "", [
    { title: "Between", kind: "full", cell: l => linkTo("links/" + linkKey(system, l), `${servers[l.from].name} ↔ ${servers[l.to].name}`) },
    numbers("Messages/s", l => Math.max(0, l.forward) + Math.max(0, l.back), count),
    numbers("Round trip", l => l.rtt, duration),
    numbers("Pending", l => l.pending, pending),
  ]));
}

/** @type {import("./types.js").View} */
export const links = {
  title: "Link",
  tab: "servers",
  render({ system, item }) {
    const link = system.links.find(l => linkKey(system, l) === item);
    if (!link) return notFound("link", item);
    const from = system.servers[link.from].name, to = system.servers[link.to].name;
    return [
      heading([name(from), " ↔ ", name(to)], [`The ${link.kind} connections between `, serverLink(from), " and ", serverLink(to)]),
      facts({ "Sent/s": count(link.forward), "Received/s": count(link.back), "Round trip": duration(link.rtt), Pending: pending(link.pending) }),
      link.kind === "gateway" && gateways(system, link),
    ];
  },
};
