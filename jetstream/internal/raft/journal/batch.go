package journal

import (
	"errors"
	"fmt"
	"slices"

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
}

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
	log          string  // the name of the log
	firstKept    *record // the first record to keep, or nil
	writeIndex   int     // if firstKept is nil: the index in Batch.writes of the first record to keep
	earlierBound uint64  // on a retry, the value of bound from the failed attempt

	bound uint64 // records with a lower sequence are removed; set by Batch.Write
	done  bool   // false if the disk was full, so the purge must be retried
}

// stageWrite adds a record to the next batch, or only the log's state if r is nil.
func (j *Journal) stageWrite(l *Log, r *record, sync bool) {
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
func (j *Journal) stagePurge(l *Log) {
	p := purgeRequest{log: l.name, writeIndex: len(j.nextBatch.writes)}
	if len(l.records) > 0 {
		p.firstKept = l.records[0]
	}
	j.nextBatch.purges = append(j.nextBatch.purges, p)
}

// TakeBatch returns the next batch to write, or nil if there is nothing to write. FinishBatch must have been called for
// the previous batch.
func (j *Journal) TakeBatch() *Batch {
	if len(j.nextBatch.writes) == 0 && len(j.nextBatch.purges) == 0 && !j.nextBatch.sync {
		return nil
	}
	b := j.nextBatch
	b.journal, b.sync = j, b.sync || !j.unsynced
	j.nextBatch = Batch{writes: make([]stagedWrite, 0, min(len(b.writes), 64))} // the next batch is likely to be as large
	return &b
}

// WaitsForDisk reports whether Write syncs, which makes this batch and all earlier ones durable. A batch that only
// has entries from AppendUnsynced is written without a sync.
func (b *Batch) WaitsForDisk() bool { return b.sync }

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
	s := b.journal.store
	text := slices.Grow(b.journal.scratch[:0], b.MaxEncodedSize())
	if b.journal.scratch = text; cap(text) > recordSplitBytes {
		b.journal.scratch = nil
	}
	recs := make([]store.Record, len(b.writes))
	for i := range b.writes {
		w, from := &b.writes[i], len(text)
		text = appendRecord(text, &w.content)
		recs[i] = store.Record{Time: 1, Subject: []byte(w.log), Payload: text[from:]}
	}
	if len(recs) > 0 {
		if _, err := s.Append(recs, true); err != nil {
			return fmt.Errorf("write journal: %w", err)
		}
	}
	for i := range recs {
		b.writes[i].seq = recs[i].Seq
	}
	for i := range b.purges {
		p := &b.purges[i]
		p.bound = b.firstSeqKeptByPurge(p)
		_, err := s.Purge(store.Purge{Filter: p.log, Seq: p.bound})
		if err != nil && !errors.Is(err, store.ErrFull) {
			return fmt.Errorf("cut journal: %w", err)
		}
		// If the disk was full, the next batch retries the purge.
		p.done = err == nil
	}
	level := file.SyncInterval
	if b.sync {
		level = file.SyncAlways
	}
	err := s.CommitAt(s.State().LastSeq, level)
	if err == nil && b.sync && len(b.writes) == 0 {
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
		j.writtenSeq = w.seq
	}
	if b.sync {
		j.syncedSeq = j.writtenSeq
	}
	for _, p := range b.purges {
		if !p.done {
			j.nextBatch.purges = append(j.nextBatch.purges, purgeRequest{log: p.log, earlierBound: p.bound})
			j.nextBatch.sweep = j.nextBatch.sweep.merge(b.sweep)
		}
	}
	if b.sweep != noSweep {
		j.sweeper.request(b.sweep)
		j.sweeper.signal()
	}
	j.evictOldest()
}
