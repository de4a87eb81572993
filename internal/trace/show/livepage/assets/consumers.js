// The view of one consumer: why it is stuck, and its oldest unacknowledged and failed messages.
import { html } from "./dom.js";
import { count, duration } from "./format.js";
import { badge, command, entries, facts, heading, linkTo, mapButton, name, panel, sentence, servedLink, serverLink, small, table, unanswered, verdict } from "./widgets.js";

/** @typedef {import("./types.js").ConsumerDetail} ConsumerDetail */

const refreshMillis = 3000;

/** @param {{cause: string}} consumer */
export const isStuck = ({ cause }) => !["healthy", "paused", "not_started", "unknown"].includes(cause);

/** @param {string} cause */
const toneOf = cause => cause === "healthy" ? "good" : !isStuck({ cause }) ? "plain" : cause === "no_leader" ? "bad" : "warning";

/** @param {string} cause */
export const causeBadge = cause => badge(toneOf(cause), cause);

/**
 * Starts a sentence with a capital, unless its first word is a name such as max_deliver.
 * @param {string} text
 */
const capitalize = text => text.replace(/^[a-z](?=[a-z]* )/, letter => letter.toUpperCase());

/** @param {import("./types.js").Note} n */
const note = n => html("li", { class: n.problem && "problem" }, entries({
  [n.problem ? "Problem" : "Note"]: n.consumer ? ["Consumer ", servedLink(n.consumer.address, n.consumer.text), ": ", ...sentence(n.text)] : capitalize(n.text),
  Remedy: n.remedy, "Last message": n.command && command(n.command),
}));

/**
 * Lists the notes about a consumer or stream, the problems first.
 * @param {import("./types.js").Note[] | undefined} notes
 */
export const noteList = notes => notes && html("ul", { class: "panel note-list" }, [...notes].sort((a, b) => Number(b.problem) - Number(a.problem)).map(note));

/** @param {ConsumerDetail} c */
function pendingTable(c) {
  /** @param {string} time */
  const until = time => Date.parse(time) - Date.parse(c.time);
  return table("pending", c.pending, "No message waits for its acknowledgement.", [
    { title: "Subject", kind: "full", cell: m => html("code", {}, name(m.subject || "–")) },
    { title: "Sequence", kind: "number", cell: m => m.seq },
    { title: "ID", kind: "double", cell: m => m.id ? servedLink(m.id.address, m.id.text) : "–" },
    { title: "Deliveries", kind: "number", cell: m => count(m.deliveries) },
    { title: "First delivered", cell: m => m.first ? duration(Math.max(1, -until(m.first))) + " ago" : "unknown" },
    { title: "Next delivery", cell: m => !m.next ? "never" : until(m.next) > 0 ? "in " + duration(until(m.next)) : "due" },
    { title: "Held by", kind: "double", cell: m => !m.holder && !m.user && !m.server ? "unknown" :
      [name(m.holder || m.user || "a client without a name"), small(m.holder && m.user && ["as ", name(m.user), " "], m.server && ["on ", serverLink(m.server)])] },
  ]);
}

/**
 * @param {import("./types.js").Failed} failed
 * @param {string} now
 */
function failedPanel({ total, oldest, list, retry }, now) {
  const messages = table("failed", oldest, "They are too old to be listed.", [
    { title: "Subject", kind: "full", cell: m => html("code", {}, name(m.subject || "–")) },
    { title: "Sequence", kind: "number", cell: m => m.seq },
    { title: "ID", kind: "double", cell: m => m.id ? servedLink(m.id.address, m.id.text) : "–" },
    { title: "Cause", kind: "double", cell: m => [m.cause === "terminated" ? "terminated" : "given up", m.retrying && small("being retried")] },
    { title: "Deliveries", kind: "number", cell: m => count(m.deliveries) },
    { title: "Stored", cell: m => m.stored ? duration(Math.max(1, Date.parse(now) - Date.parse(m.stored))) + " ago" : "no longer" },
  ]);
  const commands = entries({ "To list them": command(list), "To deliver them again": command(retry) });
  return panel("Failed messages", total > oldest.length && `The oldest ${oldest.length} of ${count(total)}`, messages, commands);
}

/** @type {import("./types.js").View} */
export const consumers = {
  title: "Consumer",
  tab: "streams",
  lookup: (item, query) => ({ url: "consumer?" + new URLSearchParams({ of: item, in: query.get("in") ?? "" }), maxAgeMillis: refreshMillis }),
  render(context) {
    const c = /** @type {ConsumerDetail | undefined} */ (context.answer.data);
    if (!c) return unanswered(context.answer);
    const hasProblem = c.cause === "healthy" && c.notes?.some(n => n.problem);
    return [
      heading([name(c.name), " ", hasProblem ? badge("warning", "problem") : causeBadge(c.cause)],
        ["Consumer of stream ", c.streamKey ? linkTo("streams/" + c.streamKey, c.stream) : name(c.stream), " in account ", name(c.account)], mapButton(c.name)),
      html("section", { id: "diagnosis", class: "panel" }, verdict(hasProblem ? "warning" : toneOf(c.cause), c.verdict), entries({
        Remedy: c.remedy, Also: c.also.length > 0 && html("div", { class: "badges" }, c.also.map(causeBadge)),
        Unknown: c.unchecked, "In a terminal": command(c.command),
      })),
      noteList(c.notes),
      c.waiting >= 0 && facts({ Undelivered: count(c.waiting), "Ack pending": count(c.unacked), Leader: c.server ? serverLink(c.server) : "–" }),
      c.failed && failedPanel(c.failed, c.time),
      c.server && panel("Pending messages", c.unacked > c.pending.length && `The oldest ${c.pending.length} of ${count(c.unacked)}`, pendingTable(c)),
    ];
  },
};
