// Package spans turns trace messages into the spans of OpenTelemetry: one for
// the server that sent the trace message, and one for each stream that stored the traced
// message. [otel.md 5]
//
// A [Maker] makes the spans, and [IDs] say which ids and parents they have. A server that
// exports its own trace messages chooses a random id and announces it to the next server.
// A program that exports for servers that announce nothing derives the ids with a
// [Register], from the parts of a message that are the same on all servers:
//
//	maker := &spans.Maker{Version: version}
//	var register spans.Register
//	m, err := trace.Parse(body, contentEncoding)
//	if err != nil || m.Span != "" { // its server exports it itself
//		return
//	}
//	if ids, ok := register.Enter(m, time.Now()); ok {
//		made, err := maker.Spans(m, ids)
//		if err != nil {
//			return // a time that no span can have
//		}
//		sender.Add(made)
//	}
//
// Enter the trace message of the first server first: collect trace messages for a while and
// sort them with [ByPosition].
//
// Everything in a trace message may be forged. Spans are bounded in number and length, and
// their texts are valid UTF-8. [O-28] [O-41]
package spans
