// Package core implements Core NATS: accounts, subscriptions, interest, message delivery and the outbound queue of
// each connection. On the way of a message it also records what happens to it: the events of a trace, and each drop.
//
// It stores nothing and imports no JetStream package, but it does know about streams: it recognizes pull requests,
// acknowledgements and direct gets, and steers publishes while a stream changes its leader. See "What else is here".
//
// Its API is not stable. Programs that embed midge use package server instead.
//
// It contains no protocol handshake, configuration, JSON or HTTP. Each protocol (client, mqtt, route, gateway,
// leafnode) is a package that imports core and implements [Peer]. Start reading at [Publisher.Publish]; whatever is
// more than Core NATS begins in special.go.
//
// # Seams
//
// Features that act on what core has recorded live in packages above core, with their own tables, timers,
// goroutines and encodings. core imports none of them. It calls each through an interface, called a seam; most are
// in seams.go:
//
//	Watcher, Selector    internal/trace/record/watchserver    watches
//	TraceDomain          internal/trace/record/domain         tracing domains
//	ResponseTracer       internal/trace/record/response       the responses to traced requests
//	SpanExporter         server/otel                   OpenTelemetry spans
//	Witness              internal/trace/record/notice   evidence about consumers and clients
//	DropFinder           internal/trace/record/history  searches for dropped messages
//	Sandbox              internal/sandbox              the faults and record of a test broker
//	Valve                internal/sandbox              stalls and crashes, also of a server without a Sandbox
//	LatencyObserver      internal/monitor/system       the latency of services
//	Failover             jetstream/internal/failover   messages for a stream that changes its leader
//	StreamLocator        jetstream/internal/stream     the streams of a cluster
//	Keeper, Interceptor  internal/drain                the last messages of a client whose server stops
//	PullKeeper           internal/drain                pull requests that stay open
//	Gateways             gateway                       other clusters
//
// [Broker], [Account] and [Publisher] have at most one field for each seam. Some of these fields also hold state
// that core itself uses during delivery. Their types are in the files that call the seam.
//
// # What else is here, and why
//
// These parts are not Core NATS. Each is a step of a delivery or needs the same private state, so a package above core
// could have it only if core exported that state.
//
//   - Recording (traced*.go, starttrace.go, observation.go, followed.go, watched.go, witness.go, drop.go): the
//     decisions to trace, the events, and the calls of the seams. The filters that rule out other messages have to be
//     inlined.
//   - The envelope and link calls (envelope*.go, link_call.go) are part of the control line that core writes. Trace
//     marks, notices and the bodies of calls pass through it unread.
//   - Fences (fence.go) are PINGs in a link's outbound queue, and read positions (position.go) are set while a message
//     is matched. The confirmations of gateway PINGs (gateway_interest.go) are envelopes on routes, which the gateway
//     package does not see.
//   - A pause of an account's clients (pause.go) and a change of its rules (change.go) hold up their read loops.
//   - Steering and replaying (failover.go, replay.go) choose among a message's subscriptions, and copy its private
//     fields. The tables and timers are the Failover's.
//   - Open requests (open_requests.go) and request times (request_times.go) are updated by deliveries to one client. A
//     seam would cost each request an interface call.
//   - Flows (flows*.go) are counted by each publish and delivery, in the types of internal/flows/meter.
//   - The account of a client's pulls (pulls.go, held_pulls.go, pull_rest.go) is updated by each delivery, under the
//     lock of the outbound queue. The waits and the renewal are the PullKeeper's.
//   - Latency measurements under way (latency.go) are kept in the slots of service imports, and indexed by their reply
//     subjects.
//   - The request that ends pulls (end_pulls.go) is rewritten by a service import, from the import's slots.
//   - The preview (preview.go) applies the rules of delivery without delivering, and has to change with them.
//
// # Terms
//
//	account       an isolated subject space
//	interest      the subscriptions of an account, including those that links announce
//	link          a connection to another server: a route, gateway or leafnode
//	publisher     a producer of messages: a read loop, a stream, the system client
//	frame         a slot of a publisher's message stack, holding one Msg; an import pushes another
//	batch         the operations of one read from a socket; their output is flushed together
//	grant         the result of authentication: a connection's account, permissions and limits
//	audience      the kinds of connection that may receive a message, given the kind that sent it
//	observation   the record of a message for others than its sender: a watch, the sandbox, or a requester
//	envelope      what travels beside a message between midge servers
//
// # Ownership
//
// A [Publisher] belongs to exactly one goroutine and has no lock. An [Outbound] is shared by all publishers that
// deliver to its connection and has its own mutex, under which no other lock is acquired and no I/O is done. A [Msg]
// lives in its publisher's frame. Its slices point into the read buffer and are valid until the frame is popped, so
// code that keeps a message must copy it.
//
// # Lock order
//
//	Broker.mu -> Account.interestMu -> sublist's lock
//	Broker.mu -> the lock of the Watcher -> Account.importMu -> Account.interestMu
//	Conn.mu   -> Account.interestMu
//	Outbound.mu is last: only the lock of queuedPayloads is acquired under it.
//
// A goroutine never holds two interestMu or two Conn.mu at once, and never takes a Conn.mu while it holds an
// interestMu. Methods that must be called with a lock held have names that end in Locked.
package core
