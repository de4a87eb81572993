package stream

// This file is on the hot path of message handling.
//
// Retention is no loss: a message that a limit removes counts as dropped only if a consumer had yet to handle it, or if
// it waited in a work queue. Only the leader has consumers, so a cluster counts it once. What a rollup removes is
// recorded in the same way, but not counted. [I-33]

import (
	"bytes"
	"strings"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
)

// maxDeclinedLosses is how many records the history of drops may decline before the rest of a removal is counted at
// once.
const maxDeclinedLosses = 32

// lossBatch holds lost messages that are not counted yet. Each loss gets a record of its own until the history of drops
// declines one. The losses that follow on its subject are then counted together, so that a flood of evictions costs
// little.
type lossBatch struct {
	n           int64
	last        store.RemovedMessage
	consumer    string // has lost the last message
	isDeclined  bool   // the last attempt has made no record
	numDeclined int
}

// maxMarkedLosses limits each list of lossMarks. It is more than can expire in one turn.
const maxMarkedLosses = 2 * maxExpiredPerTurn

// lossMarks keeps a message from being counted twice when a failed commit brings it back and a limit removes it again.
type lossMarks struct {
	// Two sequences suffice for the limits that remove the oldest messages.
	countedUpTo, undoneUpTo uint64
	// The other limits remove any message. uncommitted has those counted since the last commit, and undone those that
	// are back.
	uncommitted []uint64
	undone      map[uint64]bool
}

// mark notes the loss of a message, and reports whether it is yet to be counted.
func (l *lossMarks) mark(seq uint64, cause store.RemovalCause) (isNew bool) {
	if cause != store.CauseMaxMsgsPerSubject && cause != store.CauseTTL && cause != store.CauseRollup {
		l.countedUpTo = max(l.countedUpTo, seq)
		return seq > l.undoneUpTo && !l.undone[seq]
	}
	if len(l.uncommitted) < maxMarkedLosses {
		l.uncommitted = append(l.uncommitted, seq)
	}
	return !l.undone[seq]
}

// commit is called when the removals so far are committed.
func (l *lossMarks) commit() { l.uncommitted = l.uncommitted[:0] }

// rollBack is called when the stream returns to a state whose last sequence is lastSeq.
func (l *lossMarks) rollBack(lastSeq uint64) {
	l.countedUpTo = min(l.countedUpTo, lastSeq)
	l.undoneUpTo = l.countedUpTo
	if l.undone == nil || len(l.undone) > maxMarkedLosses {
		l.undone = make(map[uint64]bool)
	}
	for _, seq := range l.uncommitted {
		if seq <= lastSeq { // a later sequence goes to another message
			l.undone[seq] = true
		}
	}
	l.uncommitted = l.uncommitted[:0]
}

// countIfLost counts m as dropped if a limit has removed it, and a consumer in rm.unhandled has thereby lost it.
func (rm *remover) countIfLost(b *lossBatch, m *store.RemovedMessage) {
	if !rm.recordsLosses(m.Cause) {
		return
	}
	for i := range rm.unhandled.entries {
		e := &rm.unhandled.entries[i]
		isUnhandled := m.Seq >= e.First && m.Seq <= e.Last && e.State != api.UnhandledIfMatching
		if isUnhandled && rm.countsAsLoss(m.Cause, e.Name) {
			rm.countLoss(b, m, e.Name)
			return
		}
	}
	s := rm.stream
	if !s.isJobQueue() || headers.IsDeleteMarker(m.Header) {
		return
	}
	isUnclaimed := len(s.consumers) == 0 || (len(m.Subject) > 0 && !s.consumersByFilter.HasInterest(m.Subject))
	if isUnclaimed {
		rm.countLoss(b, m, "")
	}
}

// recordsLosses reports whether the losses by a cause are recorded after the removal; see unhandled.go for the others.
// A rollup in a bucket only replaces values.
func (rm *remover) recordsLosses(cause store.RemovalCause) bool {
	return cause.IsLimit() || (cause == store.CauseRollup && !drops.IsBucket(rm.stream.Name) && !rm.stream.isForMQTT())
}

// isJobQueue reports whether the stream's messages are work to be done, even while no consumer matches them.
func (s *Stream) isJobQueue() bool {
	return s.Config().Retention == api.WorkQueueRetention && !s.isForMQTT()
}

// countsAsLoss reports whether a message is lost if it is removed before the named consumer has handled it.
func (rm *remover) countsAsLoss(cause store.RemovalCause, name string) bool {
	if cause == store.CauseMaxMsgsPerSubject {
		return !rm.needsOnlyLatestValues(name)
	}
	return rm.recordsLosses(cause)
}

// countLoss counts m, which the named consumer has lost, as dropped.
func (rm *remover) countLoss(b *lossBatch, m *store.RemovedMessage, name string) {
	if !rm.losses.mark(m.Seq, m.Cause) {
		return
	}
	if m.Cause != b.last.Cause || (b.numDeclined < maxDeclinedLosses && !bytes.Equal(m.Subject, b.last.Subject)) {
		rm.flushLosses(b)
		b.isDeclined = false
	}
	b.n = b.n + 1
	b.last = *m
	b.consumer = name
	if !b.isDeclined {
		rm.flushLosses(b)
	}
	if b.isDeclined && rm.mayHaveTraceID(m) {
		rm.recordUnlistedLoss(m.Cause)
	}
}

// mayHaveTraceID reads nothing from the store.
func (rm *remover) mayHaveTraceID(m *store.RemovedMessage) bool {
	return rm.mayLackHeader(m) || hasTraceID(m.Header)
}

// mayLackHeader reports whether m may have had a header block that the store has not listed.
func (rm *remover) mayLackHeader(m *store.RemovedMessage) bool {
	isReplaced := m.Cause == store.CauseMaxMsgsPerSubject || m.Cause == store.CauseRollup
	return !m.IsRead || (len(m.Header) == 0 && isReplaced && rm.stream.FileStore() != nil)
}

// recordUnlistedLoss is Stream.recordUnlisted, unless a bucket has only replaced a value.
func (rm *remover) recordUnlistedLoss(cause store.RemovalCause) {
	if cause != store.CauseMaxMsgsPerSubject || !drops.IsBucket(rm.stream.Name) {
		rm.stream.recordUnlisted()
	}
}

// needsOnlyLatestValues reports whether the named consumer watches or copies a key-value bucket or the state of MQTT.
// Such a consumer loses nothing if it gets a newer value in place of an older one.
func (rm *remover) needsOnlyLatestValues(name string) bool {
	s := rm.stream
	if !strings.HasPrefix(s.Name, "KV_") && !s.isForMQTT() {
		return false
	}
	c := s.consumers[name]
	return c == nil || c.Config().AckPolicy == api.AckNone || consumer.IsForMirrorOrSource(c.Config())
}

// flushLosses counts the messages of b as dropped.
func (rm *remover) flushLosses(b *lossBatch) {
	if b.n == 0 {
		return
	}
	m := &b.last
	b.isDeclined = true
	numDropped := b.n
	if m.Cause == store.CauseRollup {
		numDropped = 0
	}
	rm.stream.recordEnd(m.Subject, dropReasonOf(m.Cause), numDropped, func() drops.Record {
		b.isDeclined = false
		x := rm.stream.describeDrop(&event.Drop{NumOthers: b.n - 1, Subject: m.Subject, Header: rm.loadRemovedHeader(m), Seq: m.Seq})
		rm.stream.describeLoss(&x, b.consumer, apiRemovalCauses[m.Cause])
		return x
	})
	b.n = 0
	if b.isDeclined {
		b.numDeclined++
	}
}

// describeLoss adds to x which consumer has lost its message, and by what removal. Either may be empty.
func (s *Stream) describeLoss(x *drops.Record, name string, cause api.RemovalCause) {
	x.Consumer = name
	x.RemovedBy, x.Detail = cause, string(cause)
	x.IsJob = s.isJobQueue()
}

// dropReasonOf returns the reason for the loss of a message that a limit, a rollup or a request has removed.
func dropReasonOf(cause store.RemovalCause) drops.Reason {
	switch {
	case cause == store.CauseMaxAge, cause == store.CauseTTL:
		return drops.Expired
	case !cause.IsLimit():
		return drops.Removed
	}
	return drops.StreamLimits
}

// loadRemovedHeader returns the header block of m, or nil if it has none. If the store no longer has it, the history
// learns that the record lacks its ids.
func (rm *remover) loadRemovedHeader(m *store.RemovedMessage) []byte {
	if !rm.mayLackHeader(m) {
		return m.Header
	}
	var rec store.Record
	if f := rm.stream.FileStore(); f == nil || f.LoadRemoved(m.Seq, &rec) != nil {
		rm.recordUnlistedLoss(m.Cause)
		return nil
	}
	return rec.Header
}
