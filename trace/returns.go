package trace

import "sync"

// maxTrackedHops is the maximum number of hop ids that one Returns tracks. Beyond this number, Returns never reports
// that all trace messages have arrived, and the response mapping stays until it times out.
const maxTrackedHops = 1 << 14

// Returns tracks the trace messages that are expected back after a traced message has crossed into another account.
// They reach the original account through a response mapping, like the responses to a service import. The mapping can
// be removed once all of them have arrived. [T-46] [trace.md 9.2]
//
// One trace message is expected for every hop id that this server issues or that appears in an egress of a returned
// trace message. Failed egresses are the exception, because they produce no trace message. Trace messages may arrive in
// any order.
//
// Returns is safe for concurrent use. The returned messages are not trusted: a forged message can at worst end the
// wait early, or leave the removal to the mapping's timer.
type Returns struct {
	// Guarded by mu.
	mu          sync.Mutex
	state       map[string]hopState // by hop id
	outstanding int                 // number of expected trace messages that have not arrived
	sealed      bool                // this server will forward the message no further
	overflowed  bool                // more than maxTrackedHops hop ids occurred, so tracking was abandoned
}

// hopState is a set of flags that record what is known about one hop id.
type hopState uint8

const (
	hopExpected hopState = 1 << iota // a trace message is expected for the hop id
	hopArrived                       // the trace message has arrived
)

// NewReturns creates a Returns that expects no trace messages yet.
func NewReturns() *Returns {
	return &Returns{state: make(map[string]hopState)}
}

// Expect records that a trace message is expected for the given hop id. Call it each time this server successfully
// forwards the message to another server, after the message has crossed into the other account.
func (r *Returns) Expect(hop string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.setHopFlag(hop, hopExpected)
}

// Seal records that this server will forward the message no further. It returns true if no trace message is
// outstanding, in which case the response mapping can be removed immediately.
func (r *Returns) Seal() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sealed = true
	return r.allHopsReturned()
}

// Returned records the arrival of a trace message from another server, and reports whether it was the last one
// expected. A body that is not a trace message is ignored. Compressed trace messages are ignored too, because
// decompressing them would delay other messages. In that case the response mapping stays until it times out, as in
// nats-server. [trace.md 9.2]
func (r *Returns) Returned(body []byte) bool {
	m, err := Parse(body, "")
	if err != nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	hop := m.Hop()
	if hop == "" {
		return false
	}
	r.setHopFlag(hop, hopArrived)
	for i := range m.Events {
		e := &m.Events[i]
		if e.Type == EgressType && e.Hop != "" && e.Error == "" {
			r.setHopFlag(e.Hop, hopExpected)
		}
	}
	return r.allHopsReturned()
}

func (r *Returns) allHopsReturned() bool { return r.sealed && r.outstanding == 0 && !r.overflowed }

// setHopFlag sets a flag in the state of a hop id, and updates the number of outstanding trace messages.
func (r *Returns) setHopFlag(hop string, as hopState) {
	was, known := r.state[hop]
	if !known && len(r.state) >= maxTrackedHops {
		r.overflowed = true
		return
	}
	now := was | as
	r.state[hop] = now
	switch {
	case was != hopExpected && now == hopExpected:
		r.outstanding++
	case was == hopExpected && now != hopExpected:
		r.outstanding--
	}
}
