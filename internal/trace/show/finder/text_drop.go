package finder

import (
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// FormatDrop returns the text of midge find for a drop, of whose message nothing else is known. absence may be zero.
// Times are shown in the location of now.
func FormatDrop(d drops.Entry, absence drops.Absence, now time.Time) string {
	r := &Result{Drops: []drops.Entry{d}, hasOnlyRecord: true}
	if !absence.IsZero() {
		r.Absences = []*Absence{{d.Subject, absence}}
	}
	t := &resultText{result: r, query: new(Query), now: now}
	t.writeDrop(&r.Drops[0])
	return t.String()
}
