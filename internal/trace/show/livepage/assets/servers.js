// The Servers view: the drawing and the list of all servers, or one server.
import { address } from "./address.js";
import { clientTable } from "./clients.js";
import { html } from "./dom.js";
import { drawings, legend } from "./drawing.js";
import { bytes, count, duration, percent } from "./format.js";
import { linkTable } from "./links.js";
import { streamTable } from "./streams.js";
import { badge, facts, heading, name, notFound, numbers, panel, serverLink, small, table } from "./widgets.js";

/** @typedef {import("./types.js").Server} Server */

/** @param {Server} s */
const silence = s => s.silent > 0 && badge("bad", "silent for " + duration(1000 * s.silent));

/** @param {Server} s */
const version = s => s.build ? [name("midge " + s.build), small(name("protocol " + s.version))] : name(s.version);

/** @param {Server[]} servers */
const serverTable = servers => table("servers", servers, "No server has responded yet.", [
  { title: "Server", kind: "full", cell: s => [serverLink(s.name), " ", silence(s)] },
  { title: "Cluster", kind: "extra", cell: s => name(s.cluster) },
  { title: "Version", kind: "extra", cell: version },
  numbers("Published/s", s => s.in, count),
  numbers("Delivered/s", s => s.out, count),
  numbers("Dropped/s", s => s.drops, count, "extra"),
  numbers("Clients", s => s.clients, count),
  numbers("CPU", s => s.cpu / 100, percent, "extra"),
  numbers("Memory", s => s.memory, bytes, "extra"),
]);

/** @type {import("./types.js").View} */
export const servers = {
  title: "Servers",
  render({ system, item }) {
    if (!item) {
      return [
        html("h1", { class: "unseen" }, "Servers"),
        system.drawings.length > 0 && panel("Topology", "Click a server or a link", drawings(system), legend()),
        panel("Servers", "", serverTable(system.servers.filter(s => !s.outside))),
      ];
    }
    const index = system.servers.findIndex(s => s.name === item), s = system.servers[index];
    if (!s) return notFound("server", item);
    const links = panel("Links", "", linkTable(system, index));
    if (s.outside) return [heading(name(s.name), "This leafnode does not share the system account, so only its link is known."), links];
    return [
      heading([name(s.name), " ", silence(s)], s.cluster ? ["Server in cluster ", name(s.cluster)] : "Server",
        html("a", { class: "button", href: address("traces", { server: s.name }) }, "Traces through this server")),
      facts({
        Version: version(s), Uptime: duration(s.start && !s.silent ? system.time - Date.parse(s.start) : 0), CPU: percent(s.cpu / 100), Memory: bytes(s.memory),
        "Published/s": count(s.in), "Delivered/s": count(s.out), Clients: count(s.clients), Subscriptions: count(s.subscriptions), "Slow consumers": count(s.slow),
      }),
      links,
      panel("Streams", "", streamTable(system.streams.filter(stream => stream.replicas.some(r => r.server === item)), "This server has no streams.")),
      panel("Clients", "", clientTable(system.clients.filter(c => c.server === item), "No client of this server is listed.")),
    ];
  },
};
