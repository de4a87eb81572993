// The list of servers, and the view of one server.
import { address } from "./address.js";
import { trafficCharts } from "./chart.js";
import { clientTable } from "./clients.js";
import { html } from "./dom.js";
import { bytes, count, duration } from "./format.js";
import { linkTable } from "./links.js";
import { streamTable } from "./streams.js";
import { badge, facts, heading, name, notFound, numbers, panel, serverLink, table } from "./widgets.js";

/** @typedef {import("./types.js").Server} Server */

/** @param {Server} s */
const silence = s => s.silent > 0 && badge("bad", "silent for " + duration(1000 * s.silent));

/** @param {number} n */
const percent = n => count(n) + "%";

/** @param {Server[]} servers */
export const serverTable = servers => table("servers", servers, "No server has responded yet.", [
  { title: "Server", kind: "full", cell: s => [serverLink(s.name), " ", silence(s)] },
  { title: "Cluster", kind: "extra", cell: s => name(s.cluster) },
  { title: "Version", kind: "extra", cell: s => name(s.version) },
  numbers("Published/s", s => s.in, count),
  numbers("Delivered/s", s => s.out, count),
  numbers("Dropped/s", s => s.drops, count, "extra"),
  numbers("Clients", s => s.clients, count),
  numbers("CPU", s => s.cpu, percent, "extra"),
  numbers("Memory", s => s.memory, bytes, "extra"),
]);

/** @type {import("./types.js").View} */
export const servers = {
  title: "Server",
  tab: "overview",
  history: item => "server/" + item,
  render(context) {
    const { system, item } = context, index = system.servers.findIndex(s => s.name === item), s = system.servers[index];
    if (!s) return notFound("server", item);
    const links = panel("Links", "", linkTable(system, index));
    if (s.outside) return [heading(name(s.name), "This leafnode does not share the system account, so only its link is known."), links];
    return [
      heading([name(s.name), " ", silence(s)], s.cluster ? ["Server in cluster ", name(s.cluster)] : "Server",
        html("a", { class: "button", href: address("traces", { server: s.name }) }, "Traces through this server")),
      facts({
        Version: name(s.version), Uptime: duration(s.start && !s.silent ? system.time - Date.parse(s.start) : 0), CPU: percent(s.cpu), Memory: bytes(s.memory),
        Clients: count(s.clients), Subscriptions: count(s.subscriptions), "Slow consumers": count(s.slow),
      }),
      trafficCharts(context),
      links,
      panel("Streams", "", streamTable(system.streams.filter(stream => stream.replicas.some(r => r.server === item)), "This server has no streams.")),
      panel("Clients", "", clientTable(system.clients.filter(c => c.server === item), "No client of this server is listed.")),
    ];
  },
};
