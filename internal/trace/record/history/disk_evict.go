package history

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// The store can only lose its oldest batches, so a flood would push out everything else. The Disk therefore keeps
// writing a sample: the tallies, and copies of a fair choice of the items in memory. The next one is written before the
// last one goes. [I-31]
const (
	// maxSampleBytes is the size of a sample, unless that is more than a quarter of the store.
	maxSampleBytes = 1 << 20
	// maxUnsampledBytes is how much is written between two samples, unless that is more than half of the store. A start
	// reads back to the last sample.
	maxUnsampledBytes = 8 << 20
	// minSampleRoom is the space below which a sample ends at the first item that does not fit. Looking further for a
	// small one would encode all items.
	minSampleRoom = 1 << 10
	// maxEvictedBytes is how much more than necessary is evicted at once.
	maxEvictedBytes = 1 << 20
	// batchOverheadBytes is more than the store adds to the payload of a batch.
	batchOverheadBytes = 128
)

// sampleIfDue is called after each batch with its size.
func (d *Disk) sampleIfDue(written int) {
	size := d.capacity()
	d.unsampled += int64(written + batchOverheadBytes)
	if d.unsampled < min(size/2, maxUnsampledBytes) {
		return
	}
	room, sampled := int(min(size/4, maxSampleBytes)), make(map[uint64]bool)
	batches := [][]byte{nil}
	items := d.history.DropVolatile(d.history.FairestFirst(), d.opts.IsInMemory)
	for _, x := range slices.Concat(d.history.TakeTallies(true), items) {
		line := append(encode(x), '\n')
		if len(line) > room && room < minSampleRoom {
			break
		}
		if len(line) > room {
			continue
		}
		if len(batches[len(batches)-1]) >= d.batchBytes() {
			batches, room = append(batches, nil), room-batchOverheadBytes
		}
		batches[len(batches)-1] = append(batches[len(batches)-1], line...)
		room, sampled[x.Serial] = room-len(line), true
	}
	rescued := d.rescued
	d.unsampled = 0
	d.sampled = sampled
	d.rescued = nil
	d.countEvicted(rescued)
	for _, batch := range batches {
		if !d.writeBatch(sampleSubject, batch) {
			return
		}
	}
}

// restoreSample finds the items of the last sample in s, and those of them whose own batch is gone. It reads backwards,
// and stops at a damaged batch. As in makeRoom, damage may thus leave items uncounted; searches report it.
func (d *Disk) restoreSample(s *file.Store) {
	d.sampled, d.rescued = make(map[uint64]bool), nil
	var batch store.Record
	if s.LastFor(sampleSubject, 0, &batch) != nil {
		return
	}
	oldest := findOldestItem(s)
	for seq := batch.Seq; s.Load(seq, &batch) == nil && string(batch.Subject) == sampleSubject; seq-- {
		for _, x := range decodeBatch(batch.Payload, nil) {
			d.sampled[x.Serial] = true
			isExpired := d.opts.MaxAge > 0 && time.Since(x.Time) > d.opts.MaxAge
			isBatchGone := oldest == nil || x.Serial < oldest.Serial
			if x.LeftOut == nil && !isExpired && isBatchGone {
				d.rescued = append(d.rescued, x)
			}
		}
	}
}

// findOldestItem returns the first item that is in a batch of its own and is no tally, or nil.
func findOldestItem(s *file.Store) (oldest *drops.Item) {
	// After an error, no item is known to have its batch.
	_ = readEachBatch(s, store.NewFilter(batchSubject), 1, func(batch *store.Record) bool {
		if items := decodeBatch(batch.Payload, nil); len(items) > 0 && items[0].LeftOut == nil {
			oldest = items[len(items)-1]
		}
		return oldest == nil
	})
	return oldest
}

// makeRoom removes the oldest batches if one of the given size would not fit, and counts their items. The caller
// commits.
func (d *Disk) makeRoom(s *file.Store, batchBytes int) error {
	state, size := s.State(), d.capacity()
	excess := int64(state.Bytes) + int64(batchBytes+batchOverheadBytes) - size
	if excess <= 0 || state.Messages == 0 {
		return nil
	}
	var batch store.Record
	seq := state.FirstSeq
	for excess += min(size/32, maxEvictedBytes); excess > 0 && seq <= state.LastSeq; seq++ {
		if s.Load(seq, &batch) != nil {
			excess -= int64(d.batchBytes()) // it is damaged, so nothing can be counted
			continue
		}
		excess -= int64(len(batch.Payload))
		if string(batch.Subject) == batchSubject {
			d.countEvicted(decodeBatch(batch.Payload, nil))
		}
	}
	_, err := s.Purge(store.Purge{Seq: seq})
	return err
}

// countEvicted counts items whose own batch is gone, unless the last sample has them.
func (d *Disk) countEvicted(items []*drops.Item) {
	for _, x := range items {
		if x.LeftOut != nil {
			continue
		}
		if d.sampled[x.Serial] {
			d.rescued = append(d.rescued, x)
		} else {
			d.history.CountEvicted(x)
			d.evicted++
		}
	}
}
