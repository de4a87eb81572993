package outages

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// responseTimeout is nats.go's default wait for a response of JetStream.
const responseTimeout = 5 * time.Second

// Kind says what an operation may cost the applications.
type Kind int

const (
	// Planned is the kind of an operator's work. It may cause neither no responders nor a lost delivery.
	Planned Kind = iota
	// Kill is the kind of a server's death. A call that was under way on that server's own connections is excused.
	Kill
)

// Limit returns the longest standstill that an operation of this kind may cause.
func (k Kind) Limit() time.Duration {
	if k == Kill {
		return 3 * time.Second
	}
	return time.Second
}

var (
	// ErrLostDelivery says that a consumer has skipped a message, which comes again only after the ack wait.
	ErrLostDelivery = errors.New("a delivery was lost")
	// ErrWrong is wrapped by the errors for untrue results, which no operation may cause.
	ErrWrong = errors.New("wrong result")

	errUnacknowledged = errors.New("never acknowledged")
)

// disconnectError is the error of a call during which the client lost its connection.
type disconnectError struct {
	error
	at time.Time // of the first disconnect
}

func (e disconnectError) Error() string { return e.error.Error() + " during a reconnect" }
func (e disconnectError) Unwrap() error { return e.error }

// Result is what the clients of one activity have noticed of an operation.
type Result struct {
	Activity string
	Kind     Kind
	// Standstill is the longest time in which one client made no progress. It includes the pause between two calls.
	Standstill time.Duration
	// Errors counts the errors by their text.
	Errors map[string]int
	// Forbidden is the first error that an operation of this kind must not cause, or nil.
	Forbidden error
}

// OK reports whether the activity has noticed no more than it may.
func (r Result) OK() bool { return r.Standstill <= r.Kind.Limit() && r.Forbidden == nil }

// String returns the result as one line.
func (r Result) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s stood still for %.2f s", r.Activity, r.Standstill.Seconds())
	for _, text := range slices.Sorted(maps.Keys(r.Errors)) {
		fmt.Fprintf(&b, "; %d x %s", r.Errors[text], text)
	}
	return b.String()
}

// meter records the longest standstill and the errors of one activity.
type meter struct {
	activity string

	mu     sync.Mutex         // guards the fields below
	last   [Servers]time.Time // each client's latest progress
	result Result             // its Errors are nil between measurements
}

func (m *meter) begin(kind Kind) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.result = Result{Activity: m.activity, Kind: kind, Errors: map[string]int{}}
}

// record notes that a client has got err, or has made progress. It returns the standstill that this ends, if any.
func (m *meter) record(client int, err error) (standstill time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r, now := &m.result, time.Now()
	if m.last[client].IsZero() && err == nil {
		m.last[client] = now
	}
	disconnect, isDisconnect := errors.AsType[disconnectError](err)
	switch {
	case err == nil:
		standstill = now.Sub(m.last[client])
		m.last[client] = now
	case r.Errors == nil:
	case isDisconnect && r.Kind == Kill:
		// The call was lost with the client's own server, and no other knew of it. The wait up to then still counts.
		standstill = disconnect.at.Sub(m.last[client])
		m.last[client] = now
	default:
		r.Errors[err.Error()]++
		if errors.Is(err, errUnacknowledged) {
			standstill = responseTimeout
		}
		if r.Forbidden == nil && r.Kind.forbids(err) {
			r.Forbidden = err
		}
	}
	r.Standstill = max(r.Standstill, standstill)
	return standstill
}

func (k Kind) forbids(err error) bool {
	isNoResponders := errors.Is(err, nats.ErrNoResponders) || errors.Is(err, jetstream.ErrNoStreamResponse)
	return errors.Is(err, ErrWrong) || (k == Planned && (isNoResponders || errors.Is(err, ErrLostDelivery)))
}

func (m *meter) hasProgressSince(t time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !slices.ContainsFunc(m.last[:], func(last time.Time) bool { return last.Before(t) })
}

// end ends a measurement. A client that still stands still counts up to now.
func (m *meter) end() Result {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.result
	m.result = Result{}
	for _, last := range m.last {
		r.Standstill = max(r.Standstill, time.Since(last))
	}
	return r
}
