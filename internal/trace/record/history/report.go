package history

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
)

// report is the response to a call: what a server and those behind it have found.
type report struct {
	// Inside is from the servers of the responder's tracing domain, and Outside from all others. Only the server at
	// which the query has entered the domain knows how much of Inside the asker may see. [D-1]
	Inside  drops.Answer `json:"inside,omitzero"`
	Outside drops.Answer `json:"outside,omitzero"`
	// View is the account's strictest view on the servers of Inside.
	View trace.View `json:"view,omitempty"`
	// Refusal, if not empty, says why the server has not searched.
	Refusal string `json:"refusal,omitempty"`
}

// addGap records that the server behind the link c was not searched.
func (r *report) addGap(c *core.Conn, why string) {
	a := &r.Inside
	if c.Kind().IsLeafnode() {
		a = &r.Outside
	}
	a.Missing = append(a.Missing, drops.Gap{Server: cmp.Or(c.Name(), "an unnamed server"), IsDescribed: c.Name() == "", Why: why})
}

// leaveDomain moves Inside to Outside, without what the view hides. v stands for the asker, and asker is nil unless
// that is a client of the domain. [D-7] [D-10] [I-3]
func (r *report) leaveDomain(domain string, asker *drops.Party, v *disclosure.Viewer) {
	inside := r.Inside
	switch r.View {
	case trace.ViewFull:
	case trace.ViewOpaque:
		v.FilterOpaque(&inside, domain, asker)
		inside.Missing = slices.DeleteFunc(inside.Missing, func(g drops.Gap) bool { // a leafnode may have moved
			return slices.ContainsFunc(r.Outside.Searched, func(c drops.Coverage) bool { return c.Server == g.Server })
		})
		if len(inside.Searched) > 0 {
			inside.Searched = []drops.Coverage{drops.Combine(inside.Searched, domain)}
		}
		if len(inside.Missing) > 0 {
			inside.Missing = []drops.Gap{{Server: "a part of " + domain, IsDescribed: true, Why: "it, or a server connected to it, could not be searched"}}
		}
	default:
		r.Outside.Missing = nil // the domain's servers have named these
		inside = drops.Answer{Missing: []drops.Gap{{Server: "a tracing domain", IsDescribed: true, Why: whyHidden}}}
	}
	merge(&r.Outside, &inside)
	r.Inside, r.View = drops.Answer{}, trace.ViewFull
}

// encodeWithin returns r as JSON. It shrinks r to the link's max_payload, which is 0 if there is none, as far as that
// is possible.
func (r *report) encodeWithin(maxPayload int64) []byte {
	limit := int(min(cmp.Or(maxPayload, maxAnswerBytes), maxAnswerBytes))
	for {
		larger, smaller := &r.Inside, &r.Outside
		if len(smaller.Drops) > len(larger.Drops) {
			larger, smaller = smaller, larger
		}
		if text := encode(r); len(text) <= limit || (!shrink(larger) && !shrink(smaller)) {
			return text
		}
	}
}

// merge adds src to dst.
func merge(dst, src *drops.Answer) {
	dst.Drops = drops.RemoveCopies(append(dst.Drops, src.Drops...))
	dst.Searched = append(dst.Searched, src.Searched...)
	dst.Missing = append(dst.Missing, src.Missing...)
	dst.More, dst.Restricted = dst.More || src.More, dst.Restricted || src.Restricted
	dst.Absence.Add(&src.Absence)
	if len(src.Drops) > 0 {
		keepNewest(dst, drops.MaxLimit)
	}
}

// keepNewest sorts the drops of a, and keeps at most limit.
func keepNewest(a *drops.Answer, limit int) {
	slices.SortStableFunc(a.Drops, func(x, y drops.Entry) int { return y.Time.Compare(x.Time) })
	if len(a.Drops) > limit {
		a.Drops, a.More = a.Drops[:limit], true
	}
}

// removeAnsweredGaps sorts the servers of a. It removes the gaps of servers that were reached another way, and repeated
// ones.
func removeAnsweredGaps(a *drops.Answer) {
	listed := make(map[string]bool)
	for _, c := range a.Searched {
		listed[c.Server] = true
	}
	a.Missing = slices.DeleteFunc(a.Missing, func(g drops.Gap) bool {
		was := listed[g.Server]
		listed[g.Server] = true
		return was
	})
	slices.SortStableFunc(a.Searched, func(x, y drops.Coverage) int { return cmp.Compare(x.Server, y.Server) })
	slices.SortFunc(a.Missing, func(x, y drops.Gap) int { return cmp.Compare(x.Server, y.Server) })
}

// shrink makes a smaller without making it look more complete. It takes from the longest list, and returns false if
// none can be shortened.
func shrink(a *drops.Answer) bool {
	switch {
	case len(a.Searched) > max(len(a.Drops), len(a.Missing), 1):
		a.Searched = []drops.Coverage{drops.Combine(a.Searched, "several servers")}
	case len(a.Missing) > max(len(a.Drops), 1):
		a.Missing = []drops.Gap{{Server: fmt.Sprintf("at least %d servers", len(a.Missing)), IsDescribed: true, Why: "they could not be searched"}}
	case len(a.Drops) > 0:
		a.Drops, a.More = a.Drops[:len(a.Drops)*3/4], true
	case !a.Absence.IsZero():
		a.Absence = drops.Absence{}
	default:
		return false
	}
	return true
}
