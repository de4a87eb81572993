package stream

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// TotalsMismatch is the error for a replica that has diverged: it has applied the same entries as its leader, but its
// totals (message count, bytes and so on) differ.
type TotalsMismatch struct {
	Index       uint64                // the log entry after which the totals differ
	Leader, Own catchup.ReplicaTotals // the leader's totals and this replica's
}

// Error implements error.
func (d *TotalsMismatch) Error() string {
	return fmt.Sprintf("replica has %v, and the leader %v", d.Own, d.Leader)
}

// withTotals fills in the metadataTotals record in metadata, if there is one, with the message count, size and other
// totals of store s. If the totals cannot be compared between replicas, it removes the record instead.
func withTotals(metadata []metadataChange, s *file.Store) []metadataChange {
	for i := range metadata {
		if metadata[i].Kind == metadataTotals {
			var ok bool
			metadata[i].Totals, ok = catchup.TotalsOf(s)
			if !ok || s.HasUnfinishedRollup() {
				return slices.Delete(slices.Clone(metadata), i, i+1)
			}
		}
	}
	return metadata
}

// compareTotals compares the leader's totals from a log entry with the totals of store s, which has just applied that
// entry. It returns a TotalsMismatch if they differ.
func compareTotals(index uint64, metadata []metadataChange, s store.Stream) error {
	for i := range metadata {
		if metadata[i].Kind != metadataTotals {
			continue
		}
		if own, ok := catchup.TotalsOf(s); ok && own != metadata[i].Totals {
			return &TotalsMismatch{index, metadata[i].Totals, own}
		}
	}
	return nil
}
