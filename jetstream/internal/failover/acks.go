package failover

// An acknowledgement without a reply subject is lost if the leader fails before committing it. Its message would be
// delivered again after the ack wait, and a consumer with a small max_ack_pending would stand still until then. So the
// latest ones of each connection go to the next leader. [JC-147]

import (
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/core"
)

const (
	// ackRingSize is the number of acknowledgements that are remembered for a connection, and maxAckRings the number of
	// an account's connections for which they are.
	ackRingSize = 64
	maxAckRings = 4096
	// maxAckSubjectBytes limits the length of a remembered subject.
	maxAckSubjectBytes = 512
	// recentAckAge is how long an acknowledgement is remembered. It covers the time until a silent server counts as
	// lost.
	recentAckAge = 4 * time.Second
	// maxQuestionAcks limits the acknowledgements in one Question.
	maxQuestionAcks = 1024
)

// recentAck is an acknowledgement in an ackRing.
type recentAck struct {
	subject []byte
	readAt  mono.Time
}

// ackRing has the latest acknowledgements of one connection.
type ackRing struct {
	acks   []recentAck
	next   int // the oldest, once acks is full
	usedAt time.Time
}

// NoteAck implements core.Failover. It is on the hot path of message handling.
func (f *Tracker) NoteAck(from *core.Conn, m *core.Msg) {
	isPositive := len(m.Payload()) == 0 || string(m.Payload()) == "+ACK"
	if !isPositive || len(m.Subject) > maxAckSubjectBytes || m.IsTraceOnly() {
		return
	}
	t := f.lockTable(m.Account)
	if t == nil {
		return
	}
	defer t.mu.Unlock()
	r := t.recentAcks[from]
	if r == nil {
		if len(t.recentAcks) >= maxAckRings {
			return
		}
		r = new(ackRing)
		t.recentAcks[from] = r
	}
	if len(r.acks) < ackRingSize {
		r.acks = append(r.acks, recentAck{})
	}
	ack := &r.acks[r.next]
	ack.subject, ack.readAt = append(ack.subject[:0], m.Subject...), from.LastRead()
	r.next, r.usedAt = (r.next+1)%ackRingSize, t.now
}

// doubtRecentAcksLocked passes the remembered acknowledgements to the checks of their streams.
func (t *table) doubtRecentAcksLocked() {
	oldest := mono.Now().Add(-recentAckAge)
	for _, r := range t.recentAcks {
		for i := range r.acks {
			ack := &r.acks[i]
			name, _ := ParseConsumerSubject(ack.subject)
			info := t.tracker.index.LookupName(t.account, name)
			if info == nil || ack.readAt < oldest {
				continue
			}
			s := t.ensureStreamLocked(info)
			if len(s.acks) < maxQuestionAcks {
				s.acks = append(s.acks, Ack{Subject: ack.subject})
			}
		}
	}
	clear(t.recentAcks)
}
