package exporter

import (
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/internal/trace/otel/otlp"
	"github.com/midge-nats/midge/internal/trace/otel/spans"
	"github.com/midge-nats/midge/trace"
)

// Limits on the work and memory that traced messages can cost the exporter. They apply in addition to the configured
// rate limit. [O-41]
const (
	// downstreamRateFactor limits the trace messages from servers after the first on a message's path. Each second, the
	// exporter accepts this many of them for every published message that the rate limit allows.
	downstreamRateFactor = 100

	// maxDecisions limits how many decisions to export or skip a message are kept in one map. When that map is full, it
	// becomes the older generation, and the previous older generation is dropped as a whole.
	maxDecisions = 1 << 16

	// decisionRetention is how long the decision to export or skip a message is remembered, unless maxDecisions is
	// reached first. A minute is ample, because the trace messages of one published message arrive within a second of
	// each other.
	decisionRetention = time.Minute
)

// overloadQuietPeriod is the time without a refused message after which an overload is considered over.
const overloadQuietPeriod = 10 * time.Second

// admissionControl limits how many published messages per second are converted to spans. The decision made for the
// first server's trace message also applies to the trace messages of all later servers, because a partial trace is
// worse than none. [O-6]
type admissionControl struct {
	limit int // messages per second; negative means unlimited
	log   otlp.Log

	originRate                rate.Bucket               // limits trace messages from the first server on a path
	downstreamRate            rate.Bucket               // limits trace messages from the later servers
	decisions, olderDecisions map[tracedMessageKey]bool // whether each message is exported: recent and older decisions
	generationStart           time.Time                 // when the decisions map was started

	numRefused  int       // messages refused since the overload began
	lastRefused time.Time // zero if there is no overload
}

// tracedMessageKey identifies one published message, and is the same in the trace messages of the servers that it
// passes through. Identical messages published under the same parent span cannot be told apart.
type tracedMessageKey struct {
	trace        trace.TraceID
	ancestorSpan trace.SpanID // the ancestor span that the message's headers name
	contentHash  string       // distinguishes the messages under that span
}

// admit reports whether a trace message should be converted to spans. p identifies the traced message and the server.
// hasSpace is true if the send queue has space for the spans of a newly published message.
func (a *admissionControl) admit(p *spans.TracePosition, hasSpace bool, now time.Time) bool {
	a.rotateGenerations(now)
	id := tracedMessageKey{p.Trace, p.HeaderSpan, p.MessageKey}
	admitted, known := a.decisions[id]
	if !known {
		admitted, known = a.olderDecisions[id]
	}
	if !known || p.Position == trace.Origin {
		admitted = hasSpace && a.originRate.TryAdd(mono.From(now), rate.PerSecond(a.limit))
		a.decisions[id] = admitted
	} else if admitted {
		admitted = a.downstreamRate.TryAdd(mono.From(now), rate.PerSecond(a.limit*downstreamRateFactor))
	}
	if !admitted {
		a.countRefusal(now)
	}
	return admitted
}

// countRefusal counts a message that is not exported. It logs a warning for the first such message of an overload.
// [O-34]
func (a *admissionControl) countRefusal(now time.Time) {
	if a.lastRefused.IsZero() {
		a.log.Warnf("Some traced messages are not exported: more of them come than --limit allows, or than the collector takes")
	}
	a.numRefused++
	a.lastRefused = now
}

// rotateGenerations forgets old export decisions. When the decisions map is old or full, it becomes olderDecisions, and
// a new map is started. The method also logs the end of an overload.
func (a *admissionControl) rotateGenerations(now time.Time) {
	if !a.lastRefused.IsZero() && now.Sub(a.lastRefused) > overloadQuietPeriod {
		a.log.Noticef("All traced messages are exported again; left out: %d", a.numRefused)
		a.numRefused, a.lastRefused = 0, time.Time{}
	}
	if a.decisions == nil || len(a.decisions) >= maxDecisions || now.Sub(a.generationStart) >= decisionRetention {
		a.olderDecisions = a.decisions
		a.decisions = make(map[tracedMessageKey]bool)
		a.generationStart = now
	}
}
