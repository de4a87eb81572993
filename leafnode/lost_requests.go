package leafnode

// This file answers the JetStream requests that are lost with a spoke's hub. It is on the hot path of message handling.
// [L-40]
//
// The hub carries a request across the loss of a leader, but nobody else knows of those that are under way to the hub
// itself. The spoke repeats none of them, because it cannot tell whether they have taken effect.

import (
	"bytes"
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

const (
	// maxOpenRequests limits the requests that one connection records. More displace others.
	maxOpenRequests = 4096
	// maxRequestBytes limits the subject and reply subject of a recorded request together.
	maxRequestBytes = 512
	// maxStreamSubjects limits the subjects that one connection knows to be those of streams. More displace the oldest.
	maxStreamSubjects = 32
)

// The responses to lost requests. Clients publish again after "no responders", so only requests that may be repeated
// get a 503.
const (
	unknownOutcome = `{"error":{"code":503,"err_code":10008,"description":"the hub was lost; the request may or may not have taken effect"}}`
	hubLostStatus  = "NATS/1.0 503 Hub Lost\r\n\r\n"
)

// openRequests has the requests that a spoke's clients have sent to the hub, and that have had no response. It
// implements core.LinkObserver.
type openRequests struct {
	// Immutable after construction.
	conn *Conn
	seed maphash.Seed

	count         atomic.Int32 // len(slotByReply)
	usesJetStream atomic.Bool  // a client has sent a request for JetStream

	mu             sync.Mutex // guards the fields below
	slots          []openRequest
	freeSlots      []int
	slotByReply    map[uint64]int // by the hash of the reply subject
	lastDisplaced  int            // index in slots
	streamSubjects []string       // may have wildcards
}

type openRequest struct{ subject, reply []byte }

// NoteRequest implements core.LinkObserver. It leaves pull requests to Deps.AwaitNextHub.
func (r *openRequests) NoteRequest(subj, reply []byte) {
	isPull := bytes.Contains(subj, []byte(pullmsg.Infix)) // an import may give it any prefix
	if isPull || hasJetStreamPrefix(subj) {
		r.usesJetStream.Store(true)
	}
	if isPull || len(subj)+len(reply) > maxRequestBytes {
		return
	}
	key := maphash.Bytes(r.seed, reply)
	r.mu.Lock()
	i, isOpen := r.slotByReply[key]
	if !isOpen {
		i = r.takeSlotLocked()
		r.slotByReply[key] = i
	}
	q := &r.slots[i]
	q.subject, q.reply = append(q.subject[:0], subj...), append(q.reply[:0], reply...)
	r.count.Store(int32(len(r.slotByReply)))
	r.mu.Unlock()
}

func hasJetStreamPrefix(subj []byte) bool {
	return subject.HasPrefix(subj, "$JS.") || subject.HasPrefix(subj, "$KV.") || subject.HasPrefix(subj, "$O.")
}

func (r *openRequests) takeSlotLocked() (i int) {
	switch n := len(r.freeSlots); {
	case n > 0:
		i, r.freeSlots = r.freeSlots[n-1], r.freeSlots[:n-1]
	case len(r.slots) < maxOpenRequests:
		i, r.slots = len(r.slots), append(r.slots, openRequest{})
	default:
		r.lastDisplaced = (r.lastDisplaced + 1) % maxOpenRequests
		i = r.lastDisplaced
		delete(r.slotByReply, maphash.Bytes(r.seed, r.slots[i].reply))
	}
	return i
}

// noteResponse is called on the read loop for each message from the hub.
func (r *openRequests) noteResponse(subj, payload []byte) {
	if r.count.Load() == 0 {
		return
	}
	key := maphash.Bytes(r.seed, subj)
	r.mu.Lock()
	if i, isOpen := r.slotByReply[key]; isOpen {
		delete(r.slotByReply, key)
		r.freeSlots = append(r.freeSlots, i)
		r.count.Store(int32(len(r.slotByReply)))
		isPubAck := subject.HasPrefix(payload, `{"stream":`) && bytes.Contains(payload, []byte(`"seq":`))
		if isPubAck && !r.isForJetStreamLocked(r.slots[i].subject) {
			r.learnStreamSubjectLocked(r.slots[i].subject)
		}
	}
	r.mu.Unlock()
}

func (r *openRequests) isForJetStreamLocked(subj []byte) bool {
	for _, filter := range r.streamSubjects {
		if subject.Matches(subj, filter) {
			return true
		}
	}
	return hasJetStreamPrefix(subj)
}

// learnStreamSubjectLocked records that a stream has acknowledged a message on subj. If the hub has only one
// subscription for it, that is the stream's.
func (r *openRequests) learnStreamSubjectLocked(subj []byte) {
	r.usesJetStream.Store(true)
	filter, matches := "", 0
	for _, s := range r.conn.account.Sublist().MatchUncounted(subj).Plain {
		if s.Conn() == r.conn.conn {
			filter, matches = s.Subject(), matches+1
		}
	}
	if matches != 1 {
		filter = string(subj)
	}
	r.streamSubjects = recent.Append(r.streamSubjects, filter, maxStreamSubjects)
}

// LinkClosing implements core.LinkObserver. It has the clients wait if another hub is likely to be there at once.
func (r *openRequests) LinkClosing() {
	c := r.conn
	d, deps := c.dialer, &c.manager.deps
	hasAlternative := len(*d.knownURLs.Load()) > 1 && time.Since(c.conn.StartTime()) > defaultReconnectInterval
	isWanted := d.nextRemote.Load() != nil && !c.manager.Stopped()
	hasMoved := d.resumeClients.Load() != nil // a hub can also be lost in the middle of a move
	if deps.AwaitNextHub != nil && r.usesJetStream.Load() && isWanted && !hasMoved {
		d.resumeClients.Store(new(deps.AwaitNextHub(c.conn, hasAlternative)))
	}
}

// answerAll responds to the open requests for JetStream, after the connection has ended.
func (r *openRequests) answerAll() {
	var lost []openRequest
	r.mu.Lock()
	for _, i := range r.slotByReply {
		if r.isForJetStreamLocked(r.slots[i].subject) {
			lost = append(lost, r.slots[i])
		}
	}
	clear(r.slotByReply)
	r.slots, r.freeSlots = nil, nil
	r.mu.Unlock()
	broker := r.conn.manager.deps.Broker
	p := broker.BorrowPublisher()
	defer broker.ReturnPublisher(p)
	for _, q := range lost {
		if subject.HasPrefix(q.subject, protocol.AckPrefix) || bytes.Contains(q.subject, []byte(".API.DIRECT.GET.")) {
			p.PublishToUserSubject(r.conn.account, q.reply, nil, nil, []byte(hubLostStatus), nil)
		} else {
			p.PublishToUserSubject(r.conn.account, q.reply, nil, nil, nil, []byte(unknownOutcome))
		}
	}
}
