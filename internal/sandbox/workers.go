package sandbox

// This file follows the clients of consumers, so that an advance of the clock can wait for them. A client that is slow
// looks the same as one that ignores a message on purpose, so the wait depends on what the client has done before.
// [B-4]

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
)

// ErrSlowWorker is wrapped by the error that Advance returns if a client is too slow for the deliveries to be exact.
var ErrSlowWorker = errors.New("a worker is too slow")

const (
	// baseResponseTimeout is how long an advance waits for a response or a pull request. It is halved for each wait in
	// a row that was in vain, so that a silent client costs twice that in all.
	baseResponseTimeout = time.Second
	// maxResponseTimeout is how long an advance waits for a client that has proven to respond to the message.
	maxResponseTimeout = 5 * time.Second
	// latencyFactor is how much longer than its last response a client may take for the next.
	latencyFactor = 4
	// maxTracked limits the deliveries, and the consumers, that are followed. At the limit, the older half is
	// forgotten.
	maxTracked = 100_000
)

// workers holds the last delivery of each message that a consumer has sent to a client of the sandbox.
type workers struct {
	mu              sync.Mutex // guards the fields below, and the values of the maps
	consumers       map[consumerKey]*worker
	deliveries      map[deliveryKey]*trackedDelivery
	tracked         int // number of deliveries so far
	responses       int // number of responses so far
	advance         *advanceLog
	responseTimeout time.Duration // baseResponseTimeout, except in tests
}

// advanceLog is what has gone wrong during one advance. Its address identifies that advance.
type advanceLog struct {
	warnings map[string]bool
	failure  error
}

// consumerKey identifies a consumer. The account is that of the client. Each consumer is also listed without an
// account, for a client that imports it.
type consumerKey struct{ account, stream, consumer string }

type deliveryKey struct {
	worker *worker
	seq    uint64
}

// worker is what is known about the clients of one consumer.
type worker struct {
	key         consumerKey
	last        *trackedDelivery
	responder   *core.Conn    // the client that has responded last
	heardAt     time.Time     // of the last response
	latency     time.Duration // of the last response that nobody had given up on
	missedAcks  int           // waits in a row for a response that were in vain
	missedPulls int           // the same for a pull request
	starvedAt   time.Time     // since when the running advance has been waiting for a pull request
	starvedIn   *advanceLog   // the last advance that has waited for one
	gaveUpPull  bool          // that advance has stopped waiting
}

// trackedDelivery is the last delivery of a message.
type trackedDelivery struct {
	number  int // the value of workers.tracked
	reply   string
	server  *Server
	conn    *core.Conn
	count   uint64
	at      time.Time
	ignored int // earlier deliveries in a row that got no response

	withheld   bool        // a fault has kept the message from the client
	answered   bool        // the client has responded, other than with "in progress"
	answeredIn *advanceLog // the advance during which the client responded, if any
	isProven   bool        // it responded to the previous delivery during the running advance
	gaveUp     bool
	gaveUpIn   *advanceLog // the last advance that gave up on this delivery or an earlier one
}

// isListening reports whether the client can respond.
func (d *trackedDelivery) isListening() bool {
	_, closed := d.conn.Closed()
	return !closed && !valveOf(d.conn).isStalled()
}

// parseAckSubject returns the consumer and the numbers in the reply subject of a consumer's delivery.
func parseAckSubject(c *core.Conn, subject []byte) (key consumerKey, t acksubject.Numbers, ok bool) {
	subject = core.TrimGatewayPrefix(subject)
	t, ok = acksubject.Parse(subject)
	stream, consumer := acksubject.Names(subject)
	return consumerKey{c.Account().Name(), string(stream), string(consumer)}, t, ok
}

// trackDelivery records that m is sent to the client c, if a consumer delivers it. withheld is true if a fault hits it.
func (ws *workers) trackDelivery(s *Server, c *core.Conn, m *core.Msg, withheld bool) {
	key, t, ok := parseAckSubject(c, m.Reply)
	if !ok {
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.makeRoomLocked()
	w := ws.consumers[key]
	if w == nil {
		w = &worker{key: key}
	}
	ws.consumers[key], ws.consumers[consumerKey{"", key.stream, key.consumer}] = w, w
	previous := ws.deliveries[deliveryKey{w, t.StreamSeq}]
	if previous != nil && previous.reply == string(m.Reply) {
		// The same delivery reaches another subscriber, or arrives after a delay. Follow the client that is likely to
		// respond.
		if !withheld && (previous.withheld || c == w.responder) {
			previous.server = s
			previous.conn = c
			previous.at = time.Now()
			previous.withheld = false
		}
		return
	}
	ws.tracked++
	d := &trackedDelivery{number: ws.tracked, reply: string(m.Reply), server: s, conn: c, count: t.Deliveries, at: time.Now(), withheld: withheld}
	if previous != nil && previous.count < d.count {
		d.gaveUpIn, d.isProven = previous.gaveUpIn, ws.advance != nil && previous.answeredIn == ws.advance
		if !previous.answered && !previous.withheld {
			d.ignored = previous.ignored + 1
		}
	}
	ws.deliveries[deliveryKey{w, t.StreamSeq}], w.last = d, d
}

func (ws *workers) makeRoomLocked() {
	if ws.consumers == nil {
		ws.consumers, ws.deliveries = make(map[consumerKey]*worker), make(map[deliveryKey]*trackedDelivery)
	}
	if max(len(ws.deliveries), len(ws.consumers)/2) >= maxTracked {
		oldest := ws.tracked - maxTracked/2
		maps.DeleteFunc(ws.deliveries, func(_ deliveryKey, d *trackedDelivery) bool { return d.number <= oldest })
		maps.DeleteFunc(ws.consumers, func(_ consumerKey, w *worker) bool { return w.last.number <= oldest })
	}
}

// trackResponse records m, which the client c has published, if it responds to a delivery. A response counts even if a
// fault then discards it, because no other will follow.
func (ws *workers) trackResponse(s *Server, c *core.Conn, m *core.Msg) {
	key, t, ok := parseAckSubject(c, m.Subject)
	if !ok {
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.responses++
	w := ws.consumers[key]
	d := ws.deliveries[deliveryKey{w, t.StreamSeq}]
	if d == nil {
		return
	}
	now, isAdvancing := time.Now(), ws.advance != nil
	if t.Deliveries < d.count && isAdvancing && d.gaveUpIn == ws.advance {
		ws.advance.failure = fmt.Errorf("%w: %s responded to message %d of %v only after it had been delivered again",
			ErrSlowWorker, s.describeClient(c), t.StreamSeq, w)
	}
	if t.Deliveries != d.count || d.answered {
		return
	}
	// A test that responds by hand cannot do so while it advances the clock, so such a late response proves nothing.
	if !d.gaveUp || isAdvancing {
		w.missedAcks, w.latency = 0, now.Sub(w.busySince(d))
	}
	w.responder, w.heardAt = c, now
	if !bytes.HasPrefix(m.Payload(), []byte("+WPI")) {
		d.answered, d.answeredIn = true, ws.advance
	}
}

// String implements fmt.Stringer.
func (w *worker) String() string {
	return fmt.Sprintf("consumer %q of stream %q", w.key.consumer, w.key.stream)
}

// busySince returns when the client can have begun to work on d. It may work through its deliveries one by one.
func (w *worker) busySince(d *trackedDelivery) time.Time {
	if w.heardAt.After(d.at) {
		return w.heardAt
	}
	return d.at
}

func (ws *workers) countResponses() int {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return ws.responses
}

func (ws *workers) clear() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.consumers, ws.deliveries = nil, nil
}
