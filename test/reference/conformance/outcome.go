package conformance

import (
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"
)

// The kinds of events are the keys under which an outcome lists them.
const (
	kindMessage = "got"
	kindTrace   = "traces"
	kindError   = "errs"
	kindInfo    = "info"
	kindWire    = "wire"
	kindClosed  = "closed"
)

// event is something that a client has seen.
type event struct {
	kind    string
	source  string // id of the subscription for a message, else of the connection
	text    string
	arrival time.Time

	// These fields are set only if the event is a message.
	message *message
	trace   bool
	pick    []string
}

// inbox collects the events of all connections until a step takes them.
type inbox struct {
	arrived chan struct{} // signaled when an event is added

	// Guarded by mu.
	mu     sync.Mutex
	events []event
}

func newInbox() *inbox { return &inbox{arrived: make(chan struct{}, 1)} }

func (in *inbox) add(e event) {
	in.mu.Lock()
	e.arrival = time.Now()
	in.events = append(in.events, e)
	in.mu.Unlock()
	select {
	case in.arrived <- struct{}{}:
	default:
	}
}

// await waits until there are at least n events. It returns false after the timeout.
func (in *inbox) await(n int, limit time.Duration) bool {
	for deadline := time.After(limit); len(in.peek()) < n; {
		select {
		case <-in.arrived:
		case <-deadline:
			return false
		}
	}
	return true
}

func (in *inbox) peek() []event {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.events
}

// popEvents removes and returns the first n events, and any further events that arrived before the given time. With the
// zero time, it takes all events.
func (in *inbox) popEvents(n int, before time.Time) []event {
	in.mu.Lock()
	defer in.mu.Unlock()
	n = min(n, len(in.events))
	for n < len(in.events) && (before.IsZero() || in.events[n].arrival.Before(before)) {
		n++
	}
	taken := in.events[:n]
	in.events = in.events[n:]
	return taken
}

// dropEventsFrom forgets the events of a source.
func (in *inbox) dropEventsFrom(source string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.events = slices.DeleteFunc(in.events, func(e event) bool { return e.source == source })
}

// outcome is everything that clients observed during a step, in the form in which want.json stores it.
type outcome map[string]any

// buildOutcome combines the direct result of a step with the events that clients observed.
func (r *scenarioRun) buildOutcome(direct outcome, events []event) outcome {
	lists := make(map[string]map[string][]any) // by kind and source
	add := func(kind, source string, values ...any) {
		if lists[kind] == nil {
			lists[kind] = make(map[string][]any)
		}
		lists[kind][source] = append(lists[kind][source], values...)
	}
	// Process the traces first, because they determine the normalized hop ids of the other messages.
	hops := make(map[string]string)
	traced := r.tracesBySource(events)
	for _, source := range sortedKeys(traced) {
		traces, renumbered := r.normalizer.normalizeTraces(traced[source])
		add(kindTrace, source, traces...)
		maps.Copy(hops, renumbered)
	}
	var closed []any
	for _, e := range events {
		switch source := r.normalizer.displayName(e.source); {
		case e.trace:
		case e.kind == kindMessage:
			add(e.kind, source, r.normalizer.normalizeMessage(e.message, e.pick, hops))
		case e.kind == kindClosed:
			closed = append(closed, source)
		default:
			add(e.kind, source, e.text)
		}
	}
	for _, messages := range lists[kindMessage] {
		sortValues(messages)
	}
	for _, lines := range lists[kindWire] {
		sortDeliveries(lines)
	}
	all := maps.Clone(direct)
	for kind, list := range lists {
		all[kind] = list
	}
	if len(closed) > 0 {
		sortValues(closed)
		all[kindClosed] = closed
	}
	return all
}

func (r *scenarioRun) tracesBySource(events []event) map[string][]*message {
	traces := make(map[string][]*message)
	for _, e := range events {
		source := r.normalizer.displayName(e.source)
		if e.trace {
			traces[source] = append(traces[source], e.message)
		}
	}
	return traces
}

// eventCount counts the events that are listed in an outcome read from JSON.
func (o outcome) eventCount() int {
	n := len(asList(o[kindClosed]))
	for _, kind := range []string{kindMessage, kindTrace, kindError, kindInfo, kindWire} {
		for _, list := range asObject(o[kind]) {
			n += len(asList(list))
		}
	}
	return n
}

// expectation lists the acceptable outcomes of a step. There is nearly always just one.
type expectation []outcome

// UnmarshalJSON reads an outcome, or {"any": [outcomes]}.
func (e *expectation) UnmarshalJSON(text []byte) error {
	v, err := decode(text)
	alternatives := asList(asObject(v)["any"])
	if len(alternatives) == 0 {
		alternatives = []any{v}
	}
	for _, alternative := range alternatives {
		*e = append(*e, asObject(alternative))
	}
	return err
}

// MarshalJSON is the reverse of UnmarshalJSON.
func (e expectation) MarshalJSON() ([]byte, error) {
	if len(e) == 1 {
		return json.Marshal(e[0])
	}
	return json.Marshal(map[string][]outcome{"any": e})
}

// minEventCount returns how many events have to arrive at least.
func (e expectation) minEventCount() int {
	fewest := e[0].eventCount()
	for _, o := range e[1:] {
		fewest = min(fewest, o.eventCount())
	}
	return fewest
}

func (e expectation) allowsResult(result any) bool {
	return slices.ContainsFunc(e, func(o outcome) bool { return equal(o["result"], result) })
}

// diff returns "" if got is an acceptable outcome, and otherwise its difference from the first acceptable one.
func (e expectation) diff(got outcome) string {
	if slices.ContainsFunc(e, func(o outcome) bool { return equal(o, got) }) {
		return ""
	}
	return lineDiff(formatJSON(e[0]), formatJSON(got))
}
