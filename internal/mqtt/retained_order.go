package mqtt

// This file keeps live messages behind the retained messages of a new subscription.

import (
	"hash/maphash"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// maxReplayStall is how long live messages wait for a stream of retained messages that does not respond.
const maxReplayStall = 2 * time.Second

// The memory, in bytes, that a replay needs to remember a subject.
const (
	liveSubjectOverhead = 32
	subjectHashBytes    = 8
)

var subjectSeed = maphash.MakeSeed()

// liveHold has the live messages that wait until the retained messages of a connection's replays have been queued.
type liveHold struct {
	held  []*delivery
	stall *time.Timer // ends the hold if the stream stops responding
}

// replayOrder is what a replay remembers in order to send one retained message for each subject, and none after a newer
// message. It is guarded by Conn.mu.
type replayOrder struct {
	// mayPromote is set until the SUBACK of a new subscription. A message that is retained until then can count as
	// published before the subscription.
	mayPromote  bool
	isOvertaken bool // live messages no longer wait for the replay
	// live has the subjects of the subscription's live messages. The value is true if one of them has replaced or
	// removed the retained message.
	live map[string]bool
	// replacements has the first live message that replaced the retained message of its subject. It is sent in place of
	// the old one, which the stream no longer has.
	replacements []*delivery
	sent         []uint64 // hashes of the subjects whose retained message has been queued
	bytes        int64    // memory of the fields above, which is included in deliveryWindow.waitingBytes
}

// beginReplayLocked gives s a new replay, and holds back the connection's live messages until it has ended.
func (c *Conn) beginReplayLocked(s *subscription, isNew bool) *retainedReplay {
	c.endReplayLocked(s.replay)
	s.replay = &retainedReplay{sub: s, lastWrite: c.account.lastRetain.Load(), nextSeq: 1, replayOrder: replayOrder{mayPromote: isNew}}
	w := &c.window
	w.numReplays++
	if w.hold == nil {
		hold := &liveHold{}
		hold.stall = time.AfterFunc(maxReplayStall, func() {
			c.withLockIfOpen(func(p *core.Publisher) {
				if w.hold == hold {
					c.releaseLiveLocked(p)
				}
			})
		})
		w.hold = hold
	}
	return s.replay
}

// endReplayLocked detaches r from its subscription. r may be nil.
func (c *Conn) endReplayLocked(r *retainedReplay) {
	if r != nil && r.sub.replay == r {
		c.window.waitingBytes -= r.bytes
		c.window.numReplays--
		r.sub.replay, r.replayOrder = nil, replayOrder{}
	}
}

// extendHold records that a replay is not waiting for the stream.
func (c *Conn) extendHold() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if hold := c.window.hold; hold != nil {
		hold.stall.Reset(maxReplayStall)
	}
}

func (c *Conn) chargeReplayLocked(r *retainedReplay, bytes int64) {
	r.bytes += bytes
	c.window.waitingBytes += bytes
}

// recordLiveLocked tells the replay of d.sub about the live message d. replaces is true if d has replaced or removed
// the retained message of its subject. It reports whether the replay has taken d over, and sends it as a retained
// message only.
func (c *Conn) recordLiveLocked(d *delivery, replaces bool) (promoted bool) {
	r := d.sub.replay
	wasReplaced, isKnown := r.live[string(d.subject)]
	if !isKnown {
		c.chargeReplayLocked(r, int64(liveSubjectOverhead+len(d.subject)))
	}
	if !isKnown || (replaces && !wasReplaced) {
		setEntry(&r.live, string(d.subject), replaces)
	}
	isFirstReplacement := replaces && !wasReplaced
	if isFirstReplacement && !r.isOvertaken && len(d.payload) > 0 {
		replacement := &delivery{message: d.clone(), sub: d.sub, isRetained: true}
		replacement.retain = true
		r.replacements = append(r.replacements, replacement)
		c.chargeReplayLocked(r, replacement.size())
		promoted = r.mayPromote && !isKnown
	}
	return promoted
}

// isSuperseded reports whether the stream's retained message on subj must be skipped because of a live message.
func (r *replayOrder) isSuperseded(subj []byte) bool {
	wasReplaced, isKnown := r.live[string(subj)]
	return wasReplaced || (isKnown && r.isOvertaken)
}

// enqueueRetainedLocked queues a retained message that r has read from the stream.
func (c *Conn) enqueueRetainedLocked(p *core.Publisher, r *retainedReplay, d *delivery) {
	if !r.isOvertaken {
		r.sent = append(r.sent, maphash.Bytes(subjectSeed, d.subject))
		c.chargeReplayLocked(r, subjectHashBytes)
	}
	c.enqueueLocked(p, d)
}

// addReplacementsLocked adds to the window the replacements for the retained messages that r has not sent.
func (c *Conn) addReplacementsLocked(r *retainedReplay) {
	if len(r.replacements) > 0 {
		slices.Sort(r.sent)
	}
	for _, d := range r.replacements {
		c.chargeReplayLocked(r, -d.size())
		if _, isSent := slices.BinarySearch(r.sent, maphash.Bytes(subjectSeed, d.subject)); !isSent {
			c.window.add(d)
		}
	}
	c.chargeReplayLocked(r, -subjectHashBytes*int64(len(r.sent)))
	r.replacements, r.sent = nil, nil
}

// releaseLiveLocked ends the hold, and sends the live messages. Unfinished replays continue among them.
func (c *Conn) releaseLiveLocked(p *core.Publisher) {
	w := &c.window
	if w.numReplays > 0 {
		for _, s := range c.subs {
			if s.replay != nil {
				c.addReplacementsLocked(s.replay)
				s.replay.isOvertaken = true
			}
		}
	}
	w.endHold()
	c.sendWaitingLocked(p)
}

// endHold appends the held messages, if any, to the waiting ones.
func (w *deliveryWindow) endHold() {
	if w.hold == nil {
		return
	}
	w.hold.stall.Stop()
	for _, d := range w.hold.held {
		w.lastOrder++
		d.order = w.lastOrder
	}
	w.waiting, w.hold = append(w.waiting, w.hold.held...), nil
}
