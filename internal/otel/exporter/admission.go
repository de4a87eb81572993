package exporter

import (
	"time"

	"github.com/midge-nats/midge/internal/otel/otlp"
	"github.com/midge-nats/midge/internal/otel/spans"
	"github.com/midge-nats/midge/trace"
)

// Limits of what clients can cause to be exported, besides the configured one. [O-41]
const (
	// serversPerMessage is how many trace messages one published message may cause, on
	// average over a second.
	serversPerMessage = 100

	// maxDecisions bounds the messages whose admission is remembered.
	maxDecisions = 1 << 16

	// remembered is how long it is. Trace messages of one message arrive within a
	// second of each other.
	remembered = time.Minute
)

// calm is the time without a refused message after which the overload counts as over.
const calm = 10 * time.Second

// admission limits how many messages per second become spans. The decision for the server
// where a message was published also applies to all later servers: a part of a trace would
// be worse than none. [O-6]
type admission struct {
	limit int // messages a second, negative for any number
	log   otlp.Log

	messages, followers otlp.Rate
	current, older      map[messageID]bool
	since               time.Time // start of the current generation

	refused     int       // since the overload began
	lastRefused time.Time // zero without an overload
}

// messageID identifies a published message. Equal messages under one span share it.
type messageID struct {
	trace  trace.TraceID
	anchor trace.SpanID
	key    string
}

// admit reports whether a trace message becomes spans.
func (a *admission) admit(p *spans.Place, room bool, now time.Time) bool {
	a.rotate(now)
	id := messageID{p.Trace, p.Anchor, p.Key}
	admitted, known := a.current[id]
	if !known {
		admitted, known = a.older[id]
	}
	if !known || p.Position == trace.Origin {
		admitted = room && a.messages.Take(a.limit, now)
		a.current[id] = admitted
	} else if admitted {
		admitted = a.followers.Take(a.limit*serversPerMessage, now)
	}
	if !admitted {
		a.refuse(now)
	}
	return admitted
}

// refuse counts a message that is not exported, and logs the first one. [O-34]
func (a *admission) refuse(now time.Time) {
	if a.lastRefused.IsZero() {
		a.log.Warnf("Some traced messages are not exported: more of them come than --limit allows, or than the collector takes")
	}
	a.refused++
	a.lastRefused = now
}

// rotate begins a new generation of decisions when the current one is old or full, and
// logs the end of an overload.
func (a *admission) rotate(now time.Time) {
	if !a.lastRefused.IsZero() && now.Sub(a.lastRefused) > calm {
		a.log.Noticef("All traced messages are exported again; left out: %d", a.refused)
		a.refused, a.lastRefused = 0, time.Time{}
	}
	if a.current == nil || len(a.current) >= maxDecisions || now.Sub(a.since) >= remembered {
		a.older, a.current, a.since = a.current, make(map[messageID]bool), now
	}
}
