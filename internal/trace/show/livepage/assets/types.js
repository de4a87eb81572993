// The types that the modules share. The data types mirror the Go types of package livepage, where the fields are
// documented.
export {};

/**
 * @typedef {{name: string, cluster: string, version: string, build: string, in: number, out: number, drops: number, behind: number,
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
 *   status: "done" | "open" | "failed" | "unknown", revision: number, parts?: {text: string, name?: boolean}[]}} Trace
 * @typedef {{critical: boolean, apart?: boolean, title: string, detail: string, address: string}} Finding
 * @typedef {{X: number, Y: number, Width: number, Height: number}} Rect
 * @typedef {{width: number, height: number, boxes: Rect[], frames: (Rect & {Group: string})[], lines: {link: number, path: string}[]}} Drawing
 * @typedef {{time: number, servers: Server[], links: Link[], streams: Stream[], clients: Client[], drops: Drop[],
 *   unlistedStreams?: Finding[],
 *   traces: Trace[], skippedTraces: number, stuck: number, notes: string[], drawings: Drawing[]}} System
 */

/**
 * The answers to lookups.
 * @typedef {{rate: number, error_share: number, drop_share: number, p50_ms?: number, p99_ms?: number, waited_p99_ms?: number}} Figures
 * @typedef {Figures & {tone: string, account: string, client: string, does: string, object: string, address: string}} Flow
 * @typedef {{since: number, until: number, total: Figures, points: (Figures & {time: number})[],
 *   marks: {time: number, text: string}[]}} Timeline
 * @typedef {{gaps: string[], seesAll: boolean}} Coverage
 * @typedef {Coverage & {drawing: string, drawn: string, rows: Flow[], notes: string[], findings: Finding[], changes: Finding[], accounts: string[],
 *   timeline: Timeline}} FlowMap
 * @typedef {Flow & Coverage & {findings: Finding[], instances: (Figures & {name: string, server: string, cid: number, standsOut: boolean})[],
 *   timeline: Timeline, subject: string, consumer: string, command: string}} FlowDetail
 * @typedef {{seq: string, subject: string, id?: PageLink, deliveries: number, first?: string, next?: string, holder: string, user: string,
 *   server: string}} Pending
 * @typedef {{seq: string, subject: string, id?: PageLink, cause: string, deliveries: number, stored?: string, retrying: boolean}} FailedMessage
 * @typedef {{total: number, oldest: FailedMessage[], list: string, retry: string}} Failed
 * @typedef {{problem: boolean, text: string, remedy: string, command: string, consumer?: PageLink}} Note
 * @typedef {{account: string, stream: string, streamKey: string, name: string, server: string, cause: string, verdict: string, remedy: string,
 *   also: string[], notes?: Note[], unchecked: string, command: string, waiting: number, unacked: number, pending: Pending[], time: string,
 *   failed?: Failed}} ConsumerDetail
 * @typedef {DropExample & {account: string, reason: string, text: string, loss: boolean}} FoundDrop
 * @typedef {{text: string, address: string}} PageLink
 * @typedef {FoundDrop & {gone: boolean, then: string, now: string, idSearch?: PageLink, traceSearch?: PageLink,
 *   stream?: PageLink, consumer?: PageLink, find?: string, explain?: string}} DropDetail
 * @typedef {{drops: FoundDrop[], traces: (Trace & {key: string})[], moreDrops: boolean, moreTraces: boolean,
 *   searched: number, since?: string, restarted?: string, leftOut: number, missing: {server: string, why: string}[]}} SearchResult
 */

/**
 * @typedef {object} Lookup A question that a view has for the servers.
 * @property {string} url
 * @property {number} [maxAgeMillis] after which it is asked again; by default it is asked once
 * @property {boolean} [keepsAnswer] whether the last answer stays on the screen while that for other filters is under way
 * @property {(last: Answer) => string} [hint] parameters that do not change the question
 * @typedef {{data?: unknown, error?: string, isStale?: boolean}} Answer Neither data nor error is set while the lookup is under way.
 */

/**
 * @typedef {object} Context The data from which a view is rendered.
 * @property {System} system
 * @property {string} item the part of the address after the view's name, such as a server's name
 * @property {URLSearchParams} query the filters in the address
 * @property {Answer} answer the answer to the view's lookup
 */

/**
 * @typedef {object} View
 * @property {string} title
 * @property {string} [tab] the navigation tab to highlight, if the view has no tab of its own
 * @property {(item: string, query: URLSearchParams, system: System) => Lookup | undefined} [lookup]
 * @property {(context: Context) => Content} render
 */

/** @typedef {Node | string | false | undefined} Child */
/** @typedef {Child | Child[]} Content */
