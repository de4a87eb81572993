// Package spans converts trace messages to OpenTelemetry spans: one for the server that sent the trace message, and
// one for each stream that stored the traced message. [otel.md 5]
//
// A [Maker] builds the spans, and [IDs] specifies their ids and parents. A server that exports its own spans chooses
// a random id and announces it to the next server. A program that exports on behalf of servers that announce no ids
// uses a [Registry], which derives the ids from the parts of a message that are the same on all servers. Package
// exporter does that.
//
// The trace messages of upstream servers must be passed to the Registry first, so collect trace messages for a while
// and sort them with [CompareHopCount].
//
// Anything in a trace message may be forged. The number and size of spans are therefore bounded, and their strings
// are made valid UTF-8. [O-28] [O-41]
package spans
