package stream

import (
	"bytes"
	"math/big"
	"strconv"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/event"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// maxBatchIDLen is the maximum length of a batch id.
const maxBatchIDLen = 64

// stagedMessageBytes is the memory of a message in an atomic batch besides its content, with the spare capacity of the
// batch's slice.
const stagedMessageBytes = 1 << 10

// batchBudget has the open atomic batches of all streams.
var batchBudget memlimit.Share

// batcher holds a leader's open batches, and passes their messages to the ingester. [J-101] [J-102]
type batcher struct {
	stream      *Stream
	atomic      map[string]*atomicBatch // by id
	stagedBytes int                     // total size of the messages staged in atomic batches
	fast        map[string]*fastBatch   // by id
}

// atomicBatch is an atomic batch whose messages are still arriving. They are kept in memory only, because the
// publisher is guaranteed nothing until the batch is committed. [J-101] [jetstream-api.md 8.11]
type atomicBatch struct {
	id           string
	msgs         []incomingMessage
	bytes        int        // total size of msgs
	chargedBytes int64      // its part of batchBudget
	sender       *core.Conn // of the first message; nil if unknown
	idleTimer    clock.Timer
}

// batchStaging is used while an atomic batch is checked before its commit. It records the changes that the earlier
// messages of the batch would make, so that the later messages can be checked against them.
type batchStaging struct {
	subjects    map[string]bool     // subjects of the earlier messages
	schedules   map[string]bool     // whether the latest of them on each subject defines a schedule
	ids         map[string]bool     // message ids of the earlier messages
	counters    map[string]*big.Int // counter values after the earlier messages, by subject
	numMessages uint64
}

// mayExceedEntry reports whether the open atomic batches together are too large for one Raft entry. A turn then commits
// at most one of them. [JC-191]
func (br *batcher) mayExceedEntry() bool {
	return br.stagedBytes > maxMessageBytes && br.stream.isReplicated()
}

// endsAtomicBatch reports whether an item asks to commit an atomic batch.
func endsAtomicBatch(it *inboxItem) bool {
	var h headers.Publish
	h.Parse(it.header)
	return h.BatchCommit != nil
}

// handleAtomicBatch handles one message of an atomic batch.
func (br *batcher) handleAtomicBatch(p *incomingMessage) {
	s := br.stream
	s.ingester.appendAccepted()
	if why := br.checkBatchMessage(p); why != nil {
		s.ingester.refusePublish(p, &publishRefusal{err: why})
		return
	}
	h, id := &p.headers, string(p.headers.BatchID)
	seq, err := strconv.ParseUint(string(h.BatchSeq), 10, 64)
	if err != nil {
		s.ingester.refusePublish(p, &publishRefusal{err: api.ErrAtomicPublishMissingSeq})
		return
	}
	b := br.atomic[id]
	if b == nil {
		if why := br.checkBatchStart(p, seq); why != nil {
			// There is no advisory: the batch has ended already, and had one then if it was abandoned.
			s.ingester.refusePublish(p, &publishRefusal{err: why})
			return
		}
		b = &atomicBatch{id: id}
		if p.item != nil {
			b.sender = p.item.sender
		}
		br.openBatch(b)
	}
	if why, reason := br.checkBatchAppend(b, p, seq); why != nil {
		br.dropBatch(b, reason)
		s.ingester.refusePublish(p, &publishRefusal{err: why})
		return
	}
	br.stageMessage(b, p)
	s.clock.Real.SetTimer(&b.idleTimer, s.clock.Real.Now()+int64(s.Env.Limits().MaxBatchTimeout))
	if h.BatchCommit == nil {
		s.queueReply(p, &postCommitEffect{kind: effectEmpty}, trace.Outcome{Subject: string(p.subject), StreamDetail: trace.StreamDetail{Staged: true}})
		return
	}
	br.commitBatch(b, p)
}

// checkBatchMessage applies the checks that every message of a batch must pass.
func (br *batcher) checkBatchMessage(p *incomingMessage) *api.Error {
	c := br.stream.Config()
	switch {
	case c.Sealed:
		return api.ErrStreamSealed
	case !c.AllowAtomicPublish:
		return api.ErrAtomicPublishDisabled
	case len(p.headers.BatchID) > maxBatchIDLen:
		return api.ErrAtomicPublishInvalidBatchID
	case exceedsMaxMsgSize(p, c) && !bytes.Equal(p.headers.BatchCommit, batchEOB):
		return api.ErrStreamMessageExceedsMaximum
	}
	return nil
}

// checkBatchStart returns an error if a message may not begin a new atomic batch.
func (br *batcher) checkBatchStart(p *incomingMessage, seq uint64) *api.Error {
	s := br.stream
	l := s.Env.Limits()
	switch {
	case seq != 1 || bytes.Equal(p.headers.BatchCommit, batchEOB):
		return api.ErrAtomicPublishIncompleteBatch
	case len(br.atomic) >= l.MaxBatchInflightPerStream, s.Env.Batches.Atomic.Load() >= int64(l.MaxBatchInflightTotal):
		return api.ErrAtomicPublishTooManyInflight
	}
	return nil
}

// openBatch registers a new atomic batch.
func (br *batcher) openBatch(b *atomicBatch) {
	b.idleTimer.Fire = func(int64) { br.dropBatch(b, "timeout") }
	if br.atomic == nil {
		br.atomic = make(map[string]*atomicBatch)
	}
	br.atomic[b.id] = b
	br.stream.Env.Batches.Atomic.Add(1)
}

// batchEOB ("end of batch") is the value of the Nats-Batch-Commit header that commits a batch without storing the
// message that carries the header.
var batchEOB = []byte("eob")

// checkBatchAppend checks whether a message may be added to batch b. If not, the batch must be abandoned:
// checkBatchAppend returns the error for the publisher and the reason for the advisory. An empty reason means that no
// advisory is published.
func (br *batcher) checkBatchAppend(b *atomicBatch, p *incomingMessage, seq uint64) (*api.Error, string) {
	s := br.stream
	h := &p.headers
	commit := h.BatchCommit
	eob := bytes.Equal(commit, batchEOB)
	limit := s.Env.Limits().MaxBatchSize
	switch {
	case commit != nil && !eob && string(commit) != "1":
		return api.ErrAtomicPublishInvalidBatchCommit, ""
	case api.CheckLevel(h.RequiredLevel) != nil:
		return api.ErrRequiredAPILevel, "unsupported"
	case seq != uint64(len(b.msgs))+1:
		return api.ErrAtomicPublishIncompleteBatch, "incomplete"
	case !eob && len(b.msgs) >= limit:
		return api.ErrAtomicPublishTooLargeBatch.With(limit), "large"
	}
	size := len(p.subject) + len(p.header) + len(p.payload)
	if !eob && s.isReplicated() && b.bytes+size > maxMessageBytes {
		return api.ErrAtomicPublishTooLargeBatch.With(len(b.msgs)), "large"
	}
	if !eob && (br.stagedBytes+size > s.Env.MaxBufferedBytes || int64(size) > batchBudget.Free()) {
		return api.ErrAtomicPublishTooManyInflight, "large"
	}
	return nil, ""
}

// stageMessage adds a copy of a message to its batch. If the message is an end-of-batch marker, stageMessage instead
// adds the commit header to the previous message.
func (br *batcher) stageMessage(b *atomicBatch, p *incomingMessage) {
	if bytes.Equal(p.headers.BatchCommit, batchEOB) {
		last := &b.msgs[len(b.msgs)-1]
		last.header = protocol.AppendWithHeader(nil, last.header, "Nats-Batch-Commit", "1")
		return
	}
	m := incomingMessage{
		subject: bytes.Clone(p.subject), header: bytes.Clone(p.header), payload: bytes.Clone(p.payload),
		origin: fromBatch, storedTrace: p.storedTrace, scope: p.scope,
	}
	m.headers.Parse(m.header)
	b.msgs = append(b.msgs, m)
	size := len(p.subject) + len(p.header) + len(p.payload)
	b.bytes += size
	br.stagedBytes += size
	batchBudget.Set(&b.chargedBytes, int64(b.bytes+len(b.msgs)*stagedMessageBytes))
}

// commitBatch stores all messages of a batch, or none.
func (br *batcher) commitBatch(b *atomicBatch, p *incomingMessage) {
	s := br.stream
	br.closeBatch(b)
	earlier := b.msgs // the refusal of p is recorded by itself
	if !bytes.Equal(p.headers.BatchCommit, batchEOB) {
		earlier = earlier[:len(earlier)-1]
	}
	if why := br.checkBatch(b); why != nil {
		br.reportAbandoned(b, earlier, "its commit was refused")
		s.ingester.refusePublish(p, why)
		return
	}
	if err := s.ingester.appendBatch(b.msgs); err != nil {
		br.reportAbandoned(b, earlier, "its commit was refused")
		s.ingester.refusePublish(p, &publishRefusal{err: api.ErrStreamStoreFailed.With(err), traceText: err.Error()})
		return
	}
	last := &b.msgs[len(b.msgs)-1]
	ack := postCommitEffect{
		kind: effectStored, numPublishes: int32(len(b.msgs)), seq: s.lastSeq, batchID: b.id, batchSize: len(b.msgs), counterValue: last.counterValue,
	}
	ack.record = s.ingester.lastRecord()
	if p.item != nil {
		ack.sender = p.item.sender
	}
	s.queueReply(p, &ack, trace.Outcome{
		Subject: string(last.subject), StreamDetail: trace.StreamDetail{Seq: s.lastSeq},
	})
}

// checkBatch checks each message of a batch against the store and against the earlier messages of the batch.
func (br *batcher) checkBatch(b *atomicBatch) *publishRefusal {
	s := br.stream
	if s.remover.isBusy() {
		s.remover.makeRoomFor(b.msgs...)
	}
	s.updateUsage()
	staging := &batchStaging{
		subjects: map[string]bool{}, schedules: map[string]bool{}, ids: map[string]bool{}, counters: map[string]*big.Int{},
	}
	s.ingester.staging = staging
	defer func() { s.ingester.staging = nil }()
	for i := range b.msgs {
		m := &b.msgs[i]
		if m.headers.ExpectedLastID != nil {
			return &publishRefusal{err: api.ErrAtomicPublishUnsupportedHeaderBatch.With("Nats-Expected-Last-Msg-Id")}
		}
		if id := m.headers.MsgID; id != nil {
			if _, dup := s.ingester.findDuplicate(id); dup || staging.ids[string(id)] {
				return &publishRefusal{err: api.ErrAtomicPublishContainsDuplicateMessage}
			}
			staging.ids[string(id)] = true
		}
		if why := s.ingester.check(m); why != nil {
			return why
		}
		if i > 0 && m.headers.ExpectedLastSeq != nil { // only the first message may have this condition
			return &publishRefusal{err: api.ErrStreamWrongLastSequenceConstant}
		}
		if why := staging.checkRollup(m); why != nil {
			return why
		}
		if s.Config().AllowMsgSchedules {
			staging.schedules[string(m.subject)] = m.headers.Schedule != nil
		}
		staging.subjects[string(m.subject)] = true
		staging.numMessages++
	}
	return nil
}

// closeBatch removes an atomic batch from the open batches, and stops its timer.
func (br *batcher) closeBatch(b *atomicBatch) {
	if br.atomic[b.id] != b {
		return
	}
	delete(br.atomic, b.id)
	br.stream.clock.StopTimer(&b.idleTimer)
	br.stagedBytes -= b.bytes
	batchBudget.Set(&b.chargedBytes, 0)
	br.stream.Env.Batches.Atomic.Add(-1)
}

// closeAll discards all open batches, releasing their share of the server's limits.
func (br *batcher) closeAll() {
	for _, b := range br.atomic {
		br.closeBatch(b)
		br.reportAbandoned(b, b.msgs, "the stream has stopped, or changed its leader")
	}
	for _, b := range br.fast {
		br.closeFastBatch(b)
	}
}

// dropBatch ends a batch without storing it, and publishes an advisory unless reason is empty.
func (br *batcher) dropBatch(b *atomicBatch, reason string) {
	s := br.stream
	br.closeBatch(b)
	br.reportAbandoned(b, b.msgs, abandonDetails[reason])
	if reason == "" {
		return
	}
	subj := events.AdvisoryPrefix + "STREAM.BATCH_ABANDONED." + s.Name
	s.PublishAdvisory(subj, "advisory.v1.stream_batch_abandoned", func(ev events.Advisory) any {
		return &events.BatchAbandonedAdvisory{Advisory: ev, Stream: s.Name, Batch: b.id, Reason: reason}
	})
}

// abandonDetails has the detail for the records of an abandoned batch, by the reason in its advisory.
var abandonDetails = map[string]string{
	"": "its commit was refused", "timeout": "the batch was not committed in time", "large": "the batch was too large",
	"incomplete": "a message of the batch was missing, or allow_atomic was turned off", "unsupported": "the batch needs a higher API level",
}

// reportAbandoned reports messages of b as dropped.
func (br *batcher) reportAbandoned(b *atomicBatch, msgs []incomingMessage, detail string) {
	for i := range msgs {
		br.stream.reportDropOf(&msgs[i], &event.Drop{Reason: drops.BatchAbandoned, Sender: b.sender, Detail: detail})
	}
}

// reconfigure drops the open atomic batches or fast batches if the new configuration c no longer allows them.
func (br *batcher) reconfigure(c *api.StreamConfig) {
	if !c.AllowAtomicPublish {
		for _, b := range br.atomic {
			br.dropBatch(b, "incomplete")
		}
	}
	if !c.AllowBatchPublish {
		for _, b := range br.fast {
			br.closeFastBatch(b)
		}
	}
}
