package stream

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/midge-nats/midge/jetstream/store"
)

// A fast batch goes on under the next leader. Each log entry therefore carries the progress of the batches that changed
// in its turn, and every replica remembers the committed progress. It is not stored: a leader that does not know a
// batch refuses its messages, which loses nothing that was acknowledged. [J-102]

// fastBatchProgress is the replicated state of a fast batch.
type fastBatchProgress struct {
	id            string
	lastBatchSeq  uint64 // number of the last message that was stored, or that the batch has gone on without
	ackedBatchSeq uint64 // number in the last flow-control acknowledgement
	ackInterval   uint64 // messages from ackedBatchSeq to the next acknowledgement; 0 once the batch is closed
	lastStreamSeq uint64 // stream sequence of the last stored message
}

// encode returns the progress as uvarints, followed by the id:
//
//	last number | acknowledged number | interval | stream sequence | id
func (b *fastBatchProgress) encode() (text []byte) {
	for _, n := range [...]uint64{b.lastBatchSeq, b.ackedBatchSeq, b.ackInterval, b.lastStreamSeq} {
		text = binary.AppendUvarint(text, n)
	}
	return append(text, b.id...)
}

// parseFastBatchProgress is the inverse of fastBatchProgress.encode.
func parseFastBatchProgress(text []byte) (b fastBatchProgress, ok bool) {
	v := store.Varints{Rest: text}
	b = fastBatchProgress{lastBatchSeq: v.Uint(), ackedBatchSeq: v.Uint(), ackInterval: v.Uint(), lastStreamSeq: v.Uint()}
	b.id = string(v.Rest)
	return b, !v.Bad && b.ackedBatchSeq <= b.lastBatchSeq && b.lastBatchSeq <= math.MaxInt64
}

// markFastBatchChanged makes the next log entry carry the progress of a batch.
func (s *Stream) markFastBatchChanged(b *fastBatch) {
	if s.isReplicated() && !b.isChanged {
		b.isChanged = true
		s.changedFastBatches = append(s.changedFastBatches, b)
	}
}

// stageFastBatchProgress adds the progress of the changed batches to the metadata changes of the next log entry.
func (s *Stream) stageFastBatchProgress() {
	for _, b := range s.changedFastBatches {
		b.isChanged = false
		s.metadataChanges = append(s.metadataChanges, metadataChange{Kind: metadataFastBatch, FastBatch: new(b.fastBatchProgress)})
	}
	s.changedFastBatches = nil
}

// rememberFastBatch records the progress from a committed log entry.
func (s *Stream) rememberFastBatch(b *fastBatchProgress) {
	_, known := s.committedFastBatches[b.id]
	switch {
	case b.ackInterval == 0:
		delete(s.committedFastBatches, b.id)
	case s.committedFastBatches == nil:
		s.committedFastBatches = map[string]*fastBatchProgress{b.id: b}
	case known || len(s.committedFastBatches) < maxFastBatchesPerStream:
		s.committedFastBatches[b.id] = b
	}
}

// resumeFastBatches opens the batches that the previous leader has left open.
func (br *batcher) resumeFastBatches() {
	s := br.stream
	s.changedFastBatches = nil // closed when this replica last stopped leading
	for _, id := range slices.Sorted(maps.Keys(s.committedFastBatches)) {
		b := br.openFastBatch(*s.committedFastBatches[id])
		s.clock.Real.SetTimer(&b.idleTimer, s.clock.ReadRealTime()+int64(s.Env.Limits().MaxBatchTimeout))
	}
}
