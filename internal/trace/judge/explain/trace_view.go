package explain

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/trace"
)

// viewEffects describes, for each restricted trace view, how much of a trace the publisher sees.
var viewEffects = map[trace.View]string{
	trace.ViewOpaque: "a trace shows the tracing domain as one hop",
	trace.ViewNone:   "a trace shows nothing of the tracing domain",
}

// traceViewNotes returns notes on the settings that limit how much of a trace a user of acc sees. It returns nil if the
// user sees full traces. userName may be empty. [D-2] [D-14]
func (w *Model) traceViewNotes(acc *conf.Account, userName string) []Step {
	view := w.msgTrace.View
	owner := "the server"
	at := w.msgTrace.ViewPos
	if acc.TraceView > view {
		view = acc.TraceView
		owner = "account " + acc.Name
		at = acc.TraceViewPos
	}
	if view == trace.ViewFull {
		return nil
	}
	notes := []Step{{Text: fmt.Sprintf("the trace view of %s is %s: %s", owner, view, viewEffects[view]), At: at.String()}}
	for _, entry := range []string{acc.Name, acc.Name + "/" + userName} {
		if slices.Contains(w.msgTrace.Insiders, entry) {
			notes[0].Text += ", except to insiders"
			text := fmt.Sprintf("%s is an insider, and gets the full view by asking for it, as midge trace does", entry)
			return append(notes, Step{Text: text, At: w.msgTrace.InsidersPos.String()})
		}
	}
	return notes
}
