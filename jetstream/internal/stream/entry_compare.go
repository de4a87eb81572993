package stream

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/store"
)

// Difference is the error of a copy that has applied the same entries as its leader but has other totals.
type Difference struct {
	Index       uint64 // of the entry behind which they differ
	Leader, Own catchup.Totals
}

// Error implements error.
func (d *Difference) Error() string {
	return fmt.Sprintf("copy has %v, and its leader's %v", d.Own, d.Leader)
}

// withTotals fills in the leader's totals where a note asks for them, or drops that note if they
// cannot be compared.
func withTotals(notes []Note, s store.Stream) []Note {
	for i := range notes {
		if notes[i].Kind == Totals {
			var ok bool
			if notes[i].Totals, ok = catchup.TotalsOf(s); !ok {
				return slices.Delete(slices.Clone(notes), i, i+1)
			}
		}
	}
	return notes
}

// Compare returns a Difference if a copy that has applied an entry has other totals than its leader had.
func Compare(index uint64, notes []Note, s store.Stream) error {
	for i := range notes {
		if notes[i].Kind != Totals {
			continue
		}
		if own, ok := catchup.TotalsOf(s); ok && own != notes[i].Totals {
			return &Difference{index, notes[i].Totals, own}
		}
	}
	return nil
}
