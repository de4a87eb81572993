package history

import (
	"errors"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// endSubject has a batch for each end of an account's history. The store loses its oldest batches first, so an end
// outlasts the items that it hides. [I-35]
const endSubject = "end"

// writeEnds stores the ends that are new, or that could not be stored before.
func (d *Disk) writeEnds() {
	if d.isUnmade.Load() { // there is nothing to hide yet
		return
	}
	d.history.SaveEnds(func(x *drops.Item) bool { return d.writeBatch(endSubject, append(encode(x), '\n')) })
}

// restoreEnds tells the history the ends in s.
func (d *Disk) restoreEnds(s *file.Store) error {
	return readEachBatch(s, store.NewFilter(endSubject), 1, func(batch *store.Record) bool {
		for _, x := range decodeBatch(batch.Payload, nil) {
			d.history.RestoreEnd(x)
		}
		return true
	})
}

// readEachBatch passes the batches that match a filter to visit, from a sequence on, until that returns false. It skips
// what is damaged, which searches report.
func readEachBatch(s *file.Store, filter *store.Filter, from uint64, visit func(batch *store.Record) bool) error {
	var batch store.Record
	for {
		seq, err := s.Next(filter, from, &batch)
		switch {
		case errors.Is(err, store.ErrNotFound), err == nil && !visit(&batch):
			return nil
		case err != nil && !errors.Is(err, store.ErrLost):
			return err
		}
		from = seq + 1
	}
}
