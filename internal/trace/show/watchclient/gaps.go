package watchclient

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// maxWatchGaps limits the gaps that the summary lists.
const maxWatchGaps = 50

// watchGaps records the periods in which a watch may have missed messages. It is safe for concurrent use.
type watchGaps struct {
	mu      sync.Mutex
	list    []watchGap
	omitted bool // there were more than maxWatchGaps
}

// watchGap is a period in which one server, or the command itself, did not take part in the watch.
type watchGap struct {
	who, cause string    // printed together, as in "this command" "was suspended"
	from, to   time.Time // to is zero while the gap lasts
}

// begin records the start of a gap for who (a server or this command), unless who already has an open gap.
func (g *watchGaps) begin(who, cause string, from time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.findOpenLocked(who) >= 0 {
		return
	}
	if len(g.list) == maxWatchGaps {
		g.omitted = true
	} else {
		g.list = append(g.list, watchGap{who: who, cause: cause, from: from})
	}
}

// end records the end of the open gap for who (a server or this command), if there is one.
func (g *watchGaps) end(who string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := g.findOpenLocked(who); i >= 0 {
		g.list[i].to = time.Now()
	}
}

func (g *watchGaps) findOpenLocked(who string) int {
	return slices.IndexFunc(g.list, func(gap watchGap) bool { return gap.who == who && gap.to.IsZero() })
}

// describe returns a line for each gap.
func (g *watchGaps) describe() (lines []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, gap := range g.list {
		to := "the end"
		if !gap.to.IsZero() {
			to = gap.to.Format(time.TimeOnly)
		}
		lines = append(lines, fmt.Sprintf("Gap from %s to %s: %s %s", gap.from.Format(time.TimeOnly), to, gap.who, gap.cause))
	}
	if g.omitted {
		lines = append(lines, "Further gaps are not listed")
	}
	return lines
}
