package stream

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/store"
)

// TotalsMismatch is the error of a replica that has applied the same entries as its leader but has
// different totals.
type TotalsMismatch struct {
	Index       uint64 // of the entry after which they differ
	Leader, Own catchup.Totals
}

// Error implements error.
func (d *TotalsMismatch) Error() string {
	return fmt.Sprintf("replica has %v, and the leader %v", d.Own, d.Leader)
}

// withTotals fills in the leader's totals where a note asks for them, or drops that note if they
// cannot be compared.
func withTotals(notes []note, s store.Stream) []note {
	for i := range notes {
		if notes[i].Kind == noteTotals {
			var ok bool
			if notes[i].Totals, ok = catchup.TotalsOf(s); !ok {
				return slices.Delete(slices.Clone(notes), i, i+1)
			}
		}
	}
	return notes
}

// compareTotals returns a TotalsMismatch if a replica that has applied an entry has totals that differ
// from the leader's.
func compareTotals(index uint64, notes []note, s store.Stream) error {
	for i := range notes {
		if notes[i].Kind != noteTotals {
			continue
		}
		if own, ok := catchup.TotalsOf(s); ok && own != notes[i].Totals {
			return &TotalsMismatch{index, notes[i].Totals, own}
		}
	}
	return nil
}
