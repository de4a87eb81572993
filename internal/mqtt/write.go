package mqtt

// This file repeats the writes that a stream has not answered, because they may have been lost with its leader or with
// a link. Nats-Msg-Id keeps the stream from storing a write twice. Each write also names the unanswered write of the
// same writer that precedes it, and the stream refuses it if it has not seen that one.

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

const (
	// repeatInterval is how long a write waits for its response before the stream's unanswered writes are repeated.
	repeatInterval = 500 * time.Millisecond
	// maxOutage is how long a message waits for a stream on another server, and how long its write is repeated. It is
	// well within the default duplicate window, in which a repeat is recognized.
	maxOutage = time.Minute
	// maxKeptBytes limits the payloads that an account keeps in order to repeat them.
	maxKeptBytes = 64 << 20
)

// errObsolete is the result of a write that its writer has withdrawn.
var errObsolete = errors.New("the write is obsolete")

// writeChain identifies the writes that must be stored in order.
type writeChain struct {
	stream    *stream
	clientID  string          // shared by the connections of a client, so that a later one does not overtake an earlier one
	publisher *core.Publisher // set in place of clientID for a message from $MQTT.pub
}

// write is the state of a request that may be repeated. Its subject and header must stay valid until it is finished.
type write struct {
	// Immutable after registration.
	chain      writeChain
	conn       *Conn       // the writer, if it has a fence
	hasID      bool        // the header has a Nats-Msg-Id already
	isKept     bool        // the payload is a copy; otherwise the write can be sent only once
	isObsolete func() bool // if it reports true, the write is no longer sent; may be nil

	// Guarded by requestTable.mu.
	previous, next *request  // the neighbors among the chain's unanswered writes
	firstSentAt    time.Time // zero until the write is sent
	repeatAt       time.Time
	isOvertaken    bool // the stream has stored a later write of the chain on the same subject
}

// newWrite returns the state for a write of c.
func (c *Conn) newWrite() *write {
	w := &write{chain: writeChain{clientID: c.clientID}}
	if c.fence != nil {
		w.conn = c
	}
	return w
}

// addWriteLocked appends r to its chain, and keeps a copy of its payload if there is space.
func (t *requestTable) addWriteLocked(r *request) {
	w := r.write
	w.chain.stream = r.stream
	w.isKept = t.keptBytes+len(r.payload) <= maxKeptBytes && r.stream.account.server.requestBytes.TryAdd(int64(len(r.payload)))
	if w.isKept {
		t.keptBytes += len(r.payload)
		r.payload = bytes.Clone(r.payload)
	}
	w.previous = t.lastWrites[w.chain]
	if w.previous != nil {
		w.previous.write.next = r
	}
	setEntry(&t.lastWrites, w.chain, r)
}

// removeWriteLocked removes a finished write from its chain. response is nil if the stream has not responded.
func (t *requestTable) removeWriteLocked(r *request, response *core.Msg) {
	w := r.write
	if w.isKept {
		t.keptBytes -= len(r.payload)
		r.stream.account.server.requestBytes.Add(-int64(len(r.payload)))
	}
	if w.previous != nil && response != nil {
		if seq, _ := parsePubAck(response.Payload()); seq != 0 { // an error has no sequence
			for earlier := w.previous; earlier != nil; earlier = earlier.write.previous {
				earlier.write.isOvertaken = earlier.write.isOvertaken || bytes.Equal(earlier.subject, r.subject)
			}
		}
	}
	if w.previous != nil {
		w.previous.write.next = w.next
	}
	switch {
	case w.next != nil:
		w.next.write.previous = w.previous
	case w.previous != nil:
		t.lastWrites[w.chain] = w.previous
	default:
		delete(t.lastWrites, w.chain)
	}
	w.previous, w.next = nil, nil
}

// appendAttemptHeader appends the header block for one attempt to send the write r.
func (a *account) appendAttemptHeader(h []byte, r *request) []byte {
	t, w := &a.requests, r.write
	var previous uint64
	t.mu.Lock()
	if w.previous != nil {
		previous = a.writeBase + w.previous.id
	}
	isOvertaken := w.isOvertaken
	t.mu.Unlock()

	var digits [16]byte
	number := strconv.AppendUint(digits[:0], a.writeBase+r.id, 36)
	h = append(h, r.header[:len(r.header)-len(crlf)]...)
	if !w.hasID {
		h = append(append(append(h, msgIDHeader+":"+protocol.WriteIDPrefix...), number...), crlf...)
	}
	if isOvertaken {
		// Either the response was lost, or the write was lost and the stream does not check the order, as on
		// nats-server. Streams check for a duplicate before they check this condition, which never holds. So the
		// attempt can confirm that the write was stored, but cannot store it out of order.
		h = appendHeader(h, "Nats-Expected-Last-Msg-Id", "overtaken")
	}
	h = append(append(append(h, protocol.WriteOrderHeader+":"...), number...), ' ')
	h = append(append(strconv.AppendUint(h, previous, 36), ' '), cmp.Or(*a.streamDomain.Load(), "_")...)
	if w.conn != nil {
		h = append(h, *w.conn.fence.fields.Load()...)
	}
	return append(h, crlf+crlf...)
}

// markSent starts the wait for the response to the write r.
func (t *requestTable) markSent(r *request) {
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	r.write.repeatAt = now.Add(repeatInterval)
	if r.write.firstSentAt.IsZero() {
		r.write.firstSentAt = now
	}
}

// repeatIfRefused schedules the write r to be repeated at once if the response m is a temporary refusal. It reports
// whether it did.
func (t *requestTable) repeatIfRefused(r *request, m *core.Msg) bool {
	if r.write == nil || bytes.HasPrefix(m.Payload(), []byte(`{"stream"`)) {
		return false
	}
	_, err := parsePubAck(m.Payload())
	mustRepeat := isTemporary(err)
	if epoch, age, ok := parseFenceRefusal(err); ok && r.write.conn != nil {
		mustRepeat = r.write.conn.handleFenceRefusal(epoch, age)
	}
	if !mustRepeat || !r.write.isKept {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	r.write.repeatAt = time.Time{}
	return true
}

// mayRepeatLocked reports whether r is a write that has been sent and can be sent again.
func (r *request) mayRepeatLocked(now time.Time) bool {
	w := r.write
	return w != nil && w.isKept && !w.firstSentAt.IsZero() && now.Sub(w.firstSentAt) < maxOutage
}

// messageDeadline returns the deadline of a request that a message of a connected client waits for. Within a server
// there is no outage to wait out, and if JetStream has never responded, there may be no leader to wait for.
func (a *account) messageDeadline() time.Time {
	set := a.server.settings.Load()
	if !set.HasLinks || a.streamDomain.Load() == nil {
		return a.requestDeadline()
	}
	return time.Now().Add(max(maxOutage, set.APITimeout))
}

// listRepeatableWrites returns the unanswered writes that were sent to a stream, oldest first.
func (t *requestTable) listRepeatableWrites(s *stream) (list []*request) {
	now := time.Now()
	t.mu.Lock()
	for _, r := range t.byID {
		if r.stream == s && r.mayRepeatLocked(now) {
			list = append(list, r)
		}
	}
	t.mu.Unlock()
	slices.SortFunc(list, func(a, b *request) int { return cmp.Compare(a.id, b.id) })
	return list
}
