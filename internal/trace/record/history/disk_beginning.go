package history

import (
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// beginningSubject has the first batch of a history. The batch is empty, and has the time at which the history began.
// Every release takes the time of the first batch for that. [I-32]
const beginningSubject = "beginning"

// writeBeginning stores when the history began, if the store is blank. Without it, the next start
// could not tell a time without failures from one without a history.
func (d *Disk) writeBeginning() {
	select {
	case <-d.opts.Started:
	default:
		return // the server may yet refuse to start, and must then leave the directory as it was
	}
	s := d.store.Load()
	isBlank := d.isUnmade.Load() || (s != nil && s.State().LastSeq == 0)
	if isBlank && !d.opts.IsNearlyFull() {
		d.writeBatchAt(d.opened, beginningSubject, nil)
	}
}

// isBeginning reports whether the batch at seq is the one of writeBeginning.
func isBeginning(s *file.Store, seq uint64) bool {
	var batch store.Record
	return s.Load(seq, &batch) == nil && string(batch.Subject) == beginningSubject
}
