package flowmap

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/judge"
)

// The limits of a map. If there are too many flows to draw them all, fewer are drawn, because groups need room too.
const (
	maxDrawn    = 48
	maxChosen   = 28
	maxPerPlace = 3 // of the healthy flows that are chosen on one side of a subject or stream
	maxRows     = 200
)

// entry is a flow that may get onto the map.
type entry struct {
	*flows.Flow
	row     Row
	id      string // short; a collision only keeps another flow on the map
	rank    int    // the higher, the sooner it is drawn
	isDrawn bool
}

// The parts of a rank, above the severity of the tone.
const (
	rankKept = 4 << iota
	rankTroubled
	rankMatch
)

// side is the flows that have one role at one place.
type side struct {
	role  flows.Role
	place flows.Place
}

func (e *entry) side() side { return side{e.Role, judge.PlaceOf(e.Key)} }

// candidates returns the flows that pass the options, the most important first, and the number of flows of calls that
// it has left out.
func (o *Options) candidates(r *flows.Report) (list []*entry, numCalls int) {
	kept := strings.Split(o.Kept, ".")
	for i := range r.Flows {
		f := &r.Flows[i]
		if o.Account != "" && o.Account != o.accountName(f.Account) {
			continue
		}
		if IsCall(f.Key) && !o.isTroubled(f.Key) && !strings.HasPrefix(o.Filter, "$") {
			numCalls++
			continue
		}
		e := &entry{Flow: f, row: o.RowOf(f, r.Until.Sub(r.Since)), id: fmt.Sprintf("%x", crc32.ChecksumIEEE(fmt.Append(nil, f.Key)))}
		e.rank = e.row.Tone.severity()
		if slices.Contains(kept, e.id) {
			e.rank += rankKept
		}
		if o.isTroubled(f.Key) {
			e.rank += rankTroubled
		}
		list = append(list, e)
	}
	sortByRank(list)
	if o.Filter != "" {
		list = filter(list, r.Paths, o.Filter)
	}
	return list, numCalls
}

// IsCall reports whether a flow is one of calls to the servers' own APIs, and so says nothing about who talks to whom.
func IsCall(k flows.Key) bool {
	return strings.HasPrefix(k.Subject, "$JS.") || strings.HasPrefix(k.Subject, "$SYS.")
}

func sortByRank(list []*entry) {
	slices.SortStableFunc(list, func(a, b *entry) int { return cmp.Or(cmp.Compare(b.rank, a.rank), cmp.Compare(b.Messages, a.Messages)) })
}

// filter returns the flows with a name that is text, or else that contains it, followed by their partners.
func filter(list []*entry, paths []flows.Path, text string) []*entry {
	names := func(e *entry) []string { return []string{e.row.Client, e.Subject, e.Queue, e.Stream, e.Consumer} }
	matches := func(e *entry) bool { return slices.Contains(names(e), text) }
	if !slices.ContainsFunc(list, matches) {
		part := strings.ToLower(text)
		matches = func(e *entry) bool { return strings.Contains(strings.ToLower(strings.Join(names(e), " ")), part) }
	}
	var partners []func(*entry) bool
	for _, e := range list {
		if !matches(e) {
			continue
		}
		e.rank += rankMatch
		if len(partners) < maxDrawn {
			partners = append(partners, partnersOf(paths, e.Key))
		}
	}
	list = slices.DeleteFunc(list, func(e *entry) bool {
		return e.rank < rankMatch && !slices.ContainsFunc(partners, func(isPartner func(*entry) bool) bool { return isPartner(e) })
	})
	sortByRank(list)
	return list
}

// choose marks the flows to draw, and returns them. Each brings its most important partner, so that no line of the map
// ends in the middle.
func choose(list []*entry, paths []flows.Path) (drawn []*entry) {
	numBySide := make(map[side]int)
	draw := func(e *entry) {
		if !e.isDrawn {
			e.isDrawn = true
			numBySide[e.side()]++
			drawn = append(drawn, e)
		}
	}
	for _, e := range list {
		if len(list) <= maxDrawn {
			draw(e)
			continue
		}
		// An ordinary flow needs room for two, so that a full map is still full at the next refresh.
		hasNoRoom := e.rank < rankKept && (numBySide[e.side()] >= maxPerPlace || len(drawn) >= maxChosen-1)
		if e.isDrawn || hasNoRoom || len(drawn) == maxChosen {
			continue
		}
		partner := slices.IndexFunc(list, partnersOf(paths, e.Key))
		if partner >= 0 && !list[partner].isDrawn {
			if len(drawn)+1 == maxChosen {
				break
			}
			draw(list[partner])
		}
		draw(e)
	}
	return drawn
}

// compareEntries orders flows by their names alone.
func compareEntries(a, b *entry) int {
	return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.row.Object, b.row.Object), cmp.Compare(b.Role, a.Role), cmp.Compare(a.Client, b.Client))
}

// partnersOf returns a function that reports whether a flow gets the messages of k, or sends those that k gets.
func partnersOf(paths []flows.Path, k flows.Key) func(*entry) bool {
	places := judge.PlacesAround(paths, k)
	return func(e *entry) bool {
		isOpposite := (e.Role == flows.Send) != (k.Role == flows.Send)
		return isOpposite && slices.ContainsFunc(places, func(p flows.Place) bool { return judge.Meet(p, judge.PlaceOf(e.Key)) })
	}
}
