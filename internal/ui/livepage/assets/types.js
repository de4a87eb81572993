// The types that the modules share. The data types mirror the Go types of package livepage, where the fields are
// documented.
export {};

/**
 * @typedef {{name: string, cluster: string, version: string, in: number, out: number, drops: number, behind: number,
 *   subscriptions: number, start?: string, clients: number, slow: number, cpu: number, memory: number, silent: number,
 *   outside: boolean}} Server
 * @typedef {{from: number, to: number, kind: string, rtt: number, pending: number, forward: number, back: number}} Link
 * @typedef {{server: string, state: string, lag: number}} Replica
 * @typedef {{name: string, pending: number, unacked: number, redelivered: number, cause: string, text: string, address: string}} Consumer
 * @typedef {{account: string, name: string, key: string, server: string, replicas: Replica[], messages: number, bytes: number,
 *   waiting: number, consumers: Consumer[], more: number, problems?: Note[]}} Stream
 * @typedef {{server: string, id: number, name: string, account: string, user: string, ip: string, library: string,
 *   subscriptions: number, in: number, out: number, rtt: number, pending: number, behind: boolean}} Client
 * @typedef {{time: string, subject: string, stored: string, messages: number, from: string, user: string, to: string, server: string, id: string,
 *   key: string}} DropExample
 * @typedef {{account: string, reason: string, text: string, messages: number, rate: number, last: DropExample[]}} Drop
 * @typedef {{id: number, time: string, account: string, subject: string, server: string, text: string, lost: boolean,
 *   errors: string[], servers: string[], source: string, client: string, duration: number,
 *   status: "done" | "open" | "failed" | "unknown", revision: number}} Trace
 * @typedef {{critical: boolean, title: string, detail: string, address: string}} Finding
 * @typedef {{X: number, Y: number, Width: number, Height: number}} Rect
 * @typedef {{width: number, height: number, boxes: Rect[], frames: (Rect & {Group: string})[], lines: {link: number, path: string}[]}} Drawing
 * @typedef {{time: number, findings: Finding[], servers: Server[], links: Link[], streams: Stream[], clients: Client[], drops: Drop[],
 *   unlistedStreams?: Finding[],
 *   traces: Trace[], skippedTraces: number, stuck: number, notes: string[], drawings: Drawing[]}} System
 * @typedef {[time: number, value: number]} Point
 */

/**
 * The answers to lookups.
 * @typedef {{seq: string, subject: string, id?: PageLink, deliveries: number, first?: string, next?: string, holder: string, user: string,
 *   server: string}} Pending
 * @typedef {{problem: boolean, text: string, remedy: string, command: string, consumer?: PageLink}} Note
 * @typedef {{account: string, stream: string, streamKey: string, name: string, server: string, cause: string, verdict: string, remedy: string,
 *   also: string[], notes?: Note[], unchecked: string, command: string, waiting: number, unacked: number, pending: Pending[], time: string}} ConsumerDetail
 * @typedef {DropExample & {account: string, reason: string, text: string, loss: boolean}} FoundDrop
 * @typedef {{text: string, address: string}} PageLink
 * @typedef {FoundDrop & {gone: boolean, verdict: string, story: string[], remedy: string, idSearch?: PageLink, traceSearch?: PageLink,
 *   stream?: PageLink, seq: string, consumer?: PageLink, command: string, explain?: string, now: {text: string, at?: string}[]}} DropDetail
 * @typedef {{drops: FoundDrop[], traces: (Trace & {key: string})[], moreDrops: boolean, moreTraces: boolean, commands: string[],
 *   searched: number, since?: string, leftOut: number, missing: {server: string, why: string}[]}} SearchResult
 */

/**
 * @typedef {object} Lookup A question that a view has for the servers.
 * @property {string} url
 * @property {number} [maxAgeMillis] after which it is asked again; by default it is asked once
 * @typedef {{data?: unknown, error?: string}} Answer Neither is set while the lookup is under way.
 */

/**
 * @typedef {object} Context The data from which a view is rendered.
 * @property {System} system
 * @property {string} item the part of the address after the view's name, such as a server's name
 * @property {URLSearchParams} query the filters in the address
 * @property {Answer} answer the answer to the view's lookup
 * @property {Map<string, Point[]>} series the history that the view has asked for
 */

/**
 * @typedef {object} View
 * @property {string} title
 * @property {string} [tab] the navigation tab to highlight, if the view has no tab of its own
 * @property {(item: string, query: URLSearchParams, system: System) => Lookup | undefined} [lookup]
 * @property {(item: string, answer: Answer) => string} [history] names the group of series that its charts need
 * @property {(context: Context) => Content} render
 */

/** @typedef {Node | string | false | undefined} Child */
/** @typedef {Child | Child[]} Content */
