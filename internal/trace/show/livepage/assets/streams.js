// The Streams view: the list of streams, or one stream with its replicas and consumers.
import { address } from "./address.js";
import { causeBadge, isStuck, noteList } from "./consumers.js";
import { html } from "./dom.js";
import { bytes, count, plural } from "./format.js";
import { allows, badge, choice, contains, facts, filters, heading, linkTo, mapButton, name, notFound, numbers, panel, search, sentence, servedLink, serverLink, small, table } from "./widgets.js";

/** @typedef {import("./types.js").Context} Context */
/** @typedef {import("./types.js").Stream} Stream */

/** @type {Record<string, string>} */
const replicaTones = { leader: "good", current: "plain", behind: "warning", waiting: "warning", offline: "bad" };

/** @param {import("./types.js").Replica} r */
const replicaBadge = r => html("a", { class: "badge " + replicaTones[r.state], href: address("servers/" + r.server) },
  name(r.server), r.state === "current" || r.state === "behind" ? ` · lag ${count(r.lag)}` : " · " + r.state);

/** @param {Stream} s */
function stuckBadge(s) {
  const n = s.consumers.filter(isStuck).length;
  return n > 0 && badge("warning", `${count(n)}${n === s.consumers.length && s.more > 0 ? "+" : ""} stuck`);
}

/** @param {Stream[]} streams @param {number} total the number of stuck consumers in the system */
function stuckConsumers(streams, total) {
  const stuck = streams.flatMap(stream => stream.consumers.filter(isStuck).map(c => ({ ...c, stream })));
  return stuck.length > 0 && html("div", { class: "capped" }, panel("Stuck consumers", total > stuck.length && `${count(stuck.length)} of ${count(total)}`, table("stuck", stuck, "", [
    { title: "Consumer", kind: "full", cell: c => [servedLink(c.address, c.name), small(name(c.stream.name), " in ", name(c.stream.account))] },
    { title: "Cause", kind: "full prose", cell: c => [causeBadge(c.cause), small(sentence(c.text))] },
    numbers("Undelivered", c => c.pending, count),
    numbers("Ack pending", c => c.unacked, count),
  ])));
}

/** @param {Stream[]} streams @param {string} ifEmpty */
export const streamTable = (streams, ifEmpty) => table("streams", streams, ifEmpty, [
  { title: "Stream", kind: "full", cell: s => [linkTo("streams/" + s.key, s.name), " ", !s.server && badge("bad", "no leader"), s.server && stuckBadge(s),
    " ", s.problems && badge("warning", plural(s.problems.length, "problem")), small(name(s.account))] },
  { title: "Replicas", kind: "full", cell: s => html("div", { class: "badges" }, s.replicas.map(replicaBadge)) },
  numbers("Messages", s => s.messages, count),
  numbers("Size", s => s.bytes, bytes, "extra"),
  numbers("Consumers", s => s.consumers.length + s.more, count),
  numbers("Backlog", s => s.waiting, count),
]);

/** @param {Context} context */
function list(context) {
  const { system, query } = context;
  const shown = system.streams.filter(s => contains(query.get("q"), s.name, ...s.consumers.map(c => c.name)) && allows(query.get("account"), s.account));
  const offline = system.unlistedStreams ?? [];
  const none = offline.length ? "No stream is online." : "There are no streams.";
  return [
    heading("Streams", "The backlog is what consumers have yet to receive or acknowledge.",
      filters(search("q", "Stream or consumer"), choice("account", { "": "All accounts" }, system.streams.map(s => s.account)))),
    offline.length > 0 && panel("Offline", badge("bad", String(offline.length)),
      table("offline", offline, "", [{ title: "Stream", kind: "full", cell: f => html("span", {}, sentence(f.title), small(sentence(f.detail))) }])),
    stuckConsumers(shown, system.stuck - offline.length),
    panel(plural(shown.length, "stream"), "", streamTable(shown, system.streams.length ? "No stream matches the filter." : none)),
  ];
}

/** @param {Context} context */
function detail(context) {
  const s = context.system.streams.find(stream => stream.key === context.item);
  if (!s) return notFound("stream", context.item);
  return [
    heading(name(s.name), ["Stream of account ", name(s.account)], mapButton(s.name)),
    noteList(s.problems),
    facts({
      Leader: s.server ? serverLink(s.server) : badge("bad", "none"), Replicas: count(s.replicas.length), Messages: count(s.messages), Size: bytes(s.bytes),
      Consumers: count(s.consumers.length + s.more), Backlog: count(s.waiting),
    }),
    panel("Consumers", s.more > 0 && `and ${count(s.more)} more`, table("consumers", s.consumers, s.more ? "No server reports them." : "This stream has no consumers.", [
      { title: "Consumer", kind: "full", cell: c => servedLink(c.address, c.name) },
      { title: "Cause", kind: "full prose", cell: c => [causeBadge(c.cause), c.text && small(sentence(c.text))] },
      numbers("Undelivered", c => c.pending, count),
      numbers("Ack pending", c => c.unacked, count),
      numbers("Redelivered", c => c.redelivered, count),
    ])),
    panel("Replicas", "Lag counts entries of the Raft log", table("replicas", s.replicas, "", [
      { title: "Server", cell: r => serverLink(r.server) },
      { title: "State", cell: r => badge(replicaTones[r.state], r.state) },
      numbers("Lag", r => r.lag, count),
    ])),
  ];
}

/** @type {import("./types.js").View} */
export const streams = {
  title: "Streams",
  render: context => context.item ? detail(context) : list(context),
};
