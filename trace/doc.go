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
package trace
