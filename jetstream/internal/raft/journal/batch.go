package journal

import (
	"errors"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// Batch contains the records that were appended to any log since the previous batch, and the requests to remove old
// records.
type Batch struct {
	journal *Journal
	writes  []stagedWrite
	purges  []purgeRequest
	sync    bool         // whether the batch must be synced
	sweep   sweepRequest // which purged records to physically remove from the files afterwards

	numWritten int // the number of writes that Write has committed
}

// maxPartBytes is the size at which a batch is written in parts. A server that has fallen behind gets batches of
// hundreds of megabytes. In one piece they need new buffers, which triples the cost of a byte, and the server never
// catches up.
const maxPartBytes = 4 << 20

// recordsPerPurgeStep is the number of compacted records that one batch removes from the store. The store reads each of
// them, and the batch's entries wait for that.
const recordsPerPurgeStep = 64

// maxSpareWrites is the capacity up to which the slice of a batch's writes is reused.
const maxSpareWrites = 1024

// stagedWrite is one record that a batch will append to the store.
type stagedWrite struct {
	log string // the name of the log
	// content is what will be written. It has its own slice of entries, because record.entries may be truncated before
	// the batch is written. The truncated entries are written anyway, and a later record supersedes them.
	content recordContent
	record  *record // nil if the write contains only the log's state
	seq     uint64  // assigned by the store
}

// purgeRequest is a request to remove a log's old records from the store. It names the first record to keep. That
// record is either in the store already, or written by the same batch.
type purgeRequest struct {
	log          string   // the name of the log
	firstKept    *record  // the first record to keep, or nil
	writeIndex   int      // if firstKept is nil: the index in Batch.writes of the first record to keep
	earlierBound uint64   // on a retry, the value of bound from the previous attempt
	steps        []uint64 // lower bounds to purge to first, one for each batch

	bound uint64 // records with a lower sequence are removed; set by Batch.Write
	done  bool   // false if the disk was full or steps remain, so the next batch must go on
}

// stageWrite adds a record to the next batch, or only the log's state if r is nil.
func (j *Journal) stageWrite(l *Log, r *record, sync bool) {
	if l.IsVolatile() {
		if sync {
			j.stageRestartState(l)
		}
		return
	}
	w := stagedWrite{log: l.name, record: r, content: recordContent{reset: l.resetPending, base: l.base, state: l.state}}
	l.resetPending = false
	if r != nil {
		w.content.entries = r.entries
	}
	j.nextBatch.writes = append(j.nextBatch.writes, w)
	j.nextBatch.sync = j.nextBatch.sync || sync
}

// stagePurge makes the next batch remove the records that a log no longer needs. The caller must then stage a record
// with the log's state.
func (j *Journal) stagePurge(l *Log, steps []uint64) {
	if l.IsVolatile() {
		return
	}
	p := purgeRequest{log: l.name, writeIndex: len(j.nextBatch.writes), steps: steps}
	if len(l.records) > 0 {
		p.firstKept = l.records[0]
	}
	j.nextBatch.purges = append(j.nextBatch.purges, p)
}

// TakeBatch returns the next batch to write, or nil if there is nothing to write. FinishBatch must have been called for
// the previous batch.
func (j *Journal) TakeBatch() *Batch {
	// FinishBatch would be too early for this: the owner of a log reads its entries right after they have been written.
	j.evictOldest()
	if len(j.nextBatch.writes) == 0 && len(j.nextBatch.purges) == 0 && !j.nextBatch.sync {
		return nil
	}
	b := j.nextBatch
	b.journal, b.sync = j, b.sync || !j.unsynced
	j.nextBatch = Batch{writes: j.spareWrites}
	j.spareWrites = nil
	return &b
}

// WaitsForDisk reports whether Write syncs, which makes this batch and all earlier ones durable. A batch that only
// has entries from AppendUnsynced is written without a sync.
func (b *Batch) WaitsForDisk() bool { return b.sync }

// IsQuick reports whether Write would neither sync, nor wait for the store to start a file or to free space.
func (b *Batch) IsQuick() bool { return !b.sync && len(b.purges) == 0 && b.journal.store.Quick() }

// MaxEncodedSize returns an upper bound on the size of the batch's records.
func (b *Batch) MaxEncodedSize() (size int) {
	for i := range b.writes {
		size += maxRecordBytes(&b.writes[i].content)
	}
	return size
}

// Write writes the batch, and syncs it if WaitsForDisk reports true. After store.ErrFull it can be retried;
// after any other error the journal must be reopened.
func (b *Batch) Write() error {
	b.journal.writeMu.Lock()
	defer b.journal.writeMu.Unlock()
	for {
		end, size := b.findPartEnd()
		if err := b.appendRecords(b.writes[b.numWritten:end], size); err != nil {
			return fmt.Errorf("write journal: %w", err)
		}
		if end == len(b.writes) {
			break
		}
		if err := b.commit(!b.journal.unsynced); err != nil {
			return err
		}
		b.numWritten = end
	}
	if err := b.purge(); err != nil {
		return fmt.Errorf("cut journal: %w", err)
	}
	return b.commit(b.sync)
}

// findPartEnd returns the index in b.writes at which the next part ends, and an upper bound on the part's size.
// Consecutive records of a log stay together, because they may belong to one change.
func (b *Batch) findPartEnd() (end, size int) {
	for end = b.numWritten; end < len(b.writes); end++ {
		if size >= maxPartBytes && b.writes[end].log != b.writes[end-1].log {
			break
		}
		size += maxRecordBytes(&b.writes[end].content)
	}
	return end, size
}

// appendRecords stages writes in the store, and sets their sequences.
func (b *Batch) appendRecords(writes []stagedWrite, size int) error {
	if len(writes) == 0 {
		return nil
	}
	text := bufpool.Get(size)[:0]
	defer bufpool.Put(text)
	recs := make([]store.Record, len(writes))
	for i := range writes {
		w, from := &writes[i], len(text)
		text = appendRecord(text, &w.content)
		recs[i] = store.Record{Time: 1, Subject: []byte(w.log), Payload: text[from:]}
	}
	if _, err := b.journal.store.Append(recs, true); err != nil {
		return err
	}
	for i := range recs {
		writes[i].seq = recs[i].Seq
	}
	return nil
}

// purge stages the purges in the store. Of those that have steps left, it takes one step of the first, unless a sweep
// waits for them.
func (b *Batch) purge() error {
	hasStepped := false
	for i := range b.purges {
		p := &b.purges[i]
		p.bound, p.done = b.firstSeqKeptByPurge(p), false
		bound := p.bound
		if len(p.steps) > 0 && b.sweep == noSweep {
			if hasStepped {
				continue
			}
			bound = p.steps[0]
			p.steps = p.steps[1:]
			hasStepped = true
		}
		_, err := b.journal.store.Purge(store.Purge{Filter: p.log, Seq: bound})
		if err != nil && !errors.Is(err, store.ErrFull) {
			return err
		}
		p.done = err == nil && bound == p.bound
	}
	return nil
}

// commit commits what is staged in the store.
func (b *Batch) commit(sync bool) error {
	s := b.journal.store
	level := file.SyncInterval
	if sync {
		level = file.SyncAlways
	}
	err := s.CommitAt(s.State().LastSeq, level)
	if err == nil && sync && len(b.writes) == 0 {
		// CommitAt may skip the sync if there is nothing to commit, but earlier batches may still be unsynced.
		err = s.Sync()
	}
	if err != nil {
		return fmt.Errorf("write journal: %w", err)
	}
	return nil
}

// firstSeqKeptByPurge returns the sequence below which a purge removes records.
func (b *Batch) firstSeqKeptByPurge(p *purgeRequest) uint64 {
	if p.earlierBound > 0 {
		return p.earlierBound
	}
	if p.firstKept != nil && p.firstKept.seq > 0 {
		return p.firstKept.seq
	}
	nth := p.writeIndex
	if p.firstKept != nil {
		nth = slices.IndexFunc(b.writes, func(w stagedWrite) bool { return w.record == p.firstKept })
	}
	if nth < len(b.writes) {
		return b.writes[nth].seq
	}
	return b.journal.store.State().LastSeq + 1
}

// FinishBatch updates the journal after a batch has been written successfully.
func (j *Journal) FinishBatch(b *Batch) {
	for i := range b.writes {
		w := &b.writes[i]
		if w.record != nil {
			w.record.seq = w.seq
		}
	}
	if n := len(b.writes); n > 0 {
		j.writtenSeq.Store(b.writes[n-1].seq)
	}
	if b.sync {
		j.raiseSyncedSeq(j.WrittenSeq())
	}
	for _, p := range b.purges {
		if !p.done {
			j.nextBatch.purges = append(j.nextBatch.purges, purgeRequest{log: p.log, earlierBound: p.bound, steps: p.steps})
			j.nextBatch.sweep = j.nextBatch.sweep.merge(b.sweep)
		}
	}
	if b.sweep != noSweep {
		j.sweeper.request(b.sweep)
		j.sweeper.signal()
	}
	if cap(b.writes) <= maxSpareWrites {
		clear(b.writes)
		j.spareWrites = b.writes[:0]
	}
}
