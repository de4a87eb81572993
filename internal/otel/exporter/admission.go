package exporter

import (
	"time"

	"github.com/midge-nats/midge/internal/otel/otlp"
	"github.com/midge-nats/midge/internal/otel/spans"
	"github.com/midge-nats/midge/trace"
)

// Limits on the work and memory that traced messages can cost the exporter. They apply in addition to the configured
// rate limit. [O-41]
const (
	// maxServersPerMessage is how many trace messages one published message may cause, on
	// average over a second.
	maxServersPerMessage = 100

	// maxDecisions is the maximum number of admission decisions in one generation. Decisions are kept in two maps, a
	// current and an older generation, so that old decisions can be dropped all at once.
	maxDecisions = 1 << 16

	// decisionRetention is how long a generation of admission decisions stays current. That is ample, because the trace
	// messages of one published message arrive within a second of each other.
	decisionRetention = time.Minute
)

// overloadQuietPeriod is the time without a refused message after which an overload is considered over.
const overloadQuietPeriod = 10 * time.Second

// admission limits how many published messages per second are converted to spans. The decision made for the first
// server's trace message also applies to the trace messages of all later servers, because a partial trace is worse
// than none. [O-6]
type admission struct {
	limit int // messages per second; negative means unlimited
	log   otlp.Log

	originRate                otlp.RateLimiter   // limits newly published messages
	downstreamRate            otlp.RateLimiter   // limits the further trace messages of admitted messages
	decisions, olderDecisions map[messageID]bool // whether each message was admitted, in two generations
	generationStart           time.Time          // start of the current generation

	numRefused  int       // messages refused since the overload began
	lastRefused time.Time // zero if there is no overload
}

// messageID identifies a published message by the Trace, Anchor and MessageKey of its spans.Place. Identical messages
// published under the same parent span have the same ID.
type messageID struct {
	trace  trace.TraceID
	anchor trace.SpanID
	key    string
}

// admit reports whether the trace message that p describes should be converted to spans. hasSpace says whether the send
// queue can accept another published message.
func (a *admission) admit(p *spans.Place, hasSpace bool, now time.Time) bool {
	a.rotateGenerations(now)
	id := messageID{p.Trace, p.Anchor, p.MessageKey}
	admitted, known := a.decisions[id]
	if !known {
		admitted, known = a.olderDecisions[id]
	}
	if !known || p.Position == trace.Origin {
		admitted = hasSpace && a.originRate.Allow(a.limit, now)
		a.decisions[id] = admitted
	} else if admitted {
		admitted = a.downstreamRate.Allow(a.limit*maxServersPerMessage, now)
	}
	if !admitted {
		a.countRefusal(now)
	}
	return admitted
}

// countRefusal counts a message that is not exported. It logs a warning for the first such message of an overload. [O-34]
func (a *admission) countRefusal(now time.Time) {
	if a.lastRefused.IsZero() {
		a.log.Warnf("Some traced messages are not exported: more of them come than --limit allows, or than the collector takes")
	}
	a.numRefused++
	a.lastRefused = now
}

// rotateGenerations begins a new generation of decisions when the current one is old or full, and
// logs the end of an overload.
func (a *admission) rotateGenerations(now time.Time) {
	if !a.lastRefused.IsZero() && now.Sub(a.lastRefused) > overloadQuietPeriod {
		a.log.Noticef("All traced messages are exported again; left out: %d", a.numRefused)
		a.numRefused, a.lastRefused = 0, time.Time{}
	}
	if a.decisions == nil || len(a.decisions) >= maxDecisions || now.Sub(a.generationStart) >= decisionRetention {
		a.olderDecisions, a.decisions, a.generationStart = a.decisions, make(map[messageID]bool), now
	}
}
