package trace

import (
	"slices"
	"strings"
	"time"
)

// These warnings appear in an egress event if the message was forwarded to another server, but the watch could not
// follow it there. [D-22]
const (
	DeliveredNoWatch     = "Message delivered but remote does not support watches so the trace ends here"
	DeliveredOtherSystem = "Message delivered but remote belongs to another system so the trace ends here"
	DeliveredWatchLimit  = "Message delivered but the watch has reached a limit so the trace ends here"
)

// maxWatchHeaderBytes limits how much of a watched message's header block is recorded.
const maxWatchHeaderBytes = 2 << 10

// WatchHeaders returns the Headers with which a watch records a message. hdr is the message's header block, and may
// be empty. A watch numbers its hops independently of the publisher's trace, so hop replaces any hop id in hdr. hop
// is empty on the first server of the path.
func WatchHeaders(hdr []byte, hop string) Headers {
	var block strings.Builder
	if end := indexCRLF(hdr); end >= 0 {
		for p := (headerIterator[[]byte]{hdr[end+len(crlfBytes):]}); ; {
			name, value, ok := p.next()
			if !ok {
				break
			}
			if string(name) != HopHeader && block.Len()+len(name)+len(value) <= maxWatchHeaderBytes {
				writeHeader(&block, lastLine(string(name)), string(value))
			}
		}
	}
	if hop != "" {
		writeHeader(&block, HopHeader, hop)
	}
	return Headers{Hop: hop, Detail: true, block: block.String()}
}

func writeHeader(block *strings.Builder, name, value string) {
	block.WriteString(name)
	block.WriteString(": ")
	block.WriteString(value)
	block.WriteString("\r\n")
}

// SetWatch links r to w, the Recorder of a watch that follows the same message. w then gets a copy of every event of
// r, except egresses to other servers, whose hop ids differ. r.SetWatch(r) marks r itself as the Recorder of a watch.
func (r *Recorder) SetWatch(w *Recorder) { r.watch, r.start = w, w.start }

// Watch returns the Recorder of the watch that follows the message, which may be r itself. It returns nil if the
// message is not watched, or if r is nil.
func (r *Recorder) Watch() *Recorder {
	if r == nil {
		return nil
	}
	return r.watch
}

// Requested reports whether the message's own headers asked for the trace. It returns false if r is nil or belongs to a
// watch. A watch only observes a message, and must not affect its content or delivery. [D-21]
func (r *Recorder) Requested() bool { return r != nil && r.watch != r }

// IsOnlyForSpans reports whether only the export of spans has asked for the trace, which thus has no destination. Like
// a watch, it must not change the message. r may be nil. [O-2]
func (r *Recorder) IsOnlyForSpans() bool {
	return r != nil && r.headers.External && r.headers.Dest == ""
}

// Summary describes the outcome of a message on one server.
type Summary struct {
	// Receivers counts the subscriptions, streams and MQTT stores that got the message, or would have if it is
	// trace-only.
	Receivers int
	// Start, FirstDelivery and End are the times of the ingress, the first delivery and the last event.
	Start, FirstDelivery, End time.Time
	// Streams names the streams that have an event, whether or not they stored the message.
	Streams []string
	// StreamDrops holds the distinct values of Outcome.Drop and MQTT.Drop.
	StreamDrops []string
}

// Summarize returns a summary of the recorded events.
func (r *Recorder) Summarize() Summary {
	s := Summary{Start: r.start}
	var last time.Duration
	for i := range r.events {
		e := &r.events[i]
		at, received := e.sinceIngress, e.typ == egressEvent && e.connKind == Client && e.errorText == ""
		if e.typ == jetStreamEvent {
			s.Streams = append(s.Streams, e.name)
			out := e.stream.outcomeOrDefault(at)
			at, received = out.sinceIngress, out.Deferred || (out.Error == "" && !out.NoInterest)
			if out.Drop != "" && !slices.Contains(s.StreamDrops, out.Drop) {
				s.StreamDrops = append(s.StreamDrops, out.Drop)
			}
		}
		if received {
			s.Receivers++
			if s.Receivers == 1 {
				s.FirstDelivery = r.start.Add(at)
			}
		}
		last = max(last, at)
	}
	s.End = r.start.Add(last)
	if m := r.IngressMQTT(); m != nil {
		if m.End.After(s.End) {
			s.End = m.End
		}
		s.Receivers += len(m.Stores())
		if s.Receivers > 0 && s.FirstDelivery.IsZero() {
			s.FirstDelivery = s.End
		}
		if m.Drop != "" && !slices.Contains(s.StreamDrops, m.Drop) {
			s.StreamDrops = append(s.StreamDrops, m.Drop)
		}
	}
	return s
}
