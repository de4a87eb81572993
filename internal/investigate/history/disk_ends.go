package history

import (
	"errors"

	"github.com/midge-nats/midge/internal/investigate/drops"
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
	var batch store.Record
	filter := store.NewFilter(endSubject)
	for from := uint64(1); ; {
		seq, err := s.Next(filter, from, &batch)
		switch {
		case err == nil:
			for _, x := range decodeBatch(batch.Payload, nil) {
				d.history.RestoreEnd(x)
			}
		case errors.Is(err, store.ErrNotFound):
			return nil
		case !errors.Is(err, store.ErrLost): // searches report the damage
			return err
		}
		from = seq + 1
	}
}
