// Package trace records what one server did with one message, in the format of NATS distributed message tracing.
// [ADR-41]
//
// A message activates tracing through its headers. [Wanted] is a cheap filter that runs on every header block, and
// [Scan] is the exact check. A [Recorder] then collects the events of the message, from its ingress to the last
// egress, and writes them as one JSON trace message. Tools use [Parse] to read a trace message.
//
// The package does not use the server's types: it identifies an account by name, and a connection by kind and id. It
// holds no connection, publishes nothing, and starts no goroutine. The server that imports the package decides who
// sends the trace message, and under which identity.
//
// Ownership: a Recorder belongs to the goroutine that processes the message; only that goroutine appends events. A
// stream that handles the message asynchronously holds a reference to the Recorder, and writes only to its own
// [JetStreamEvent]. Whoever releases the last reference publishes the trace message. There are no locks except the one
// in [Returns].
//
// # From a header to a trace
//
// Other packages of this module do the rest. A message with the header [DestHeader], or with a sampled traceparent,
// meets them in this order:
//
//  1. client, mqtt or internal/transport/link reads the message, and asks [Wanted].
//  2. internal/core/starttrace.go checks the headers, and gives the message a Recorder. internal/trace/record/domain
//     chooses its [View], which says how much it may show of the servers.
//  3. core records the mappings, imports and deliveries (traced.go), and sends the message on with a [HopHeader]
//     (traced_link.go). A stream adds its event in jetstream/internal/stream.
//  4. core publishes the trace message at the end of the batch. The servers of an opaque domain instead report to the
//     first of them, through internal/trace/record/report. What they have to tell each other beside the message is in
//     internal/trace/record/mark.
//  5. With [ResponseHeader], internal/trace/record/response remembers the reply subject, and traces the response.
//  6. server/otel passes the Recorder to internal/trace/otel, which exports it as OpenTelemetry spans.
//
// A watch traces messages that have no such header. internal/trace/record/watch defines what it selects and its
// results, and internal/trace/record/watchserver runs it on the server, with the same reports, marks and responses.
//
// # From trace messages to an answer
//
//	trace/link                        links the servers' trace messages into a tree
//	internal/trace/judge/outcome      judges who got the message, and words the findings and remedies
//	trace/render                      prints the tree
//	internal/trace/show/tracer        "midge trace": sends a message and collects its trace
//	internal/trace/show/watchclient   runs a watch on all servers, and collects its results
//	internal/trace/show/tracepage     shows a trace as a web page
//
// # Messages that were not traced
//
//	internal/trace/record/drops      the reasons for a drop, and each server's counts and records
//	internal/trace/record/history    keeps those records, and searches them on all servers
//	internal/trace/record/notice     what a client's server knows about a consumer's deliveries
//	internal/trace/judge/explain     where a message on a subject would go
//	internal/trace/judge/diagnosis   why a consumer or a source makes no progress
//	internal/trace/show/finder       "midge find": where a message is now
package trace
