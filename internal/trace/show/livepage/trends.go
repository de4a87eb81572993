package livepage

import "slices"

// trends holds what the polls of the last findingSpan have found, for the findings that one poll cannot tell.
type trends map[string]trend

// trend is the values of one figure, the oldest first.
type trend []reading

type reading struct{ time, value int64 }

// next returns the trends with the values of v, and without what v no longer has.
func (t trends) next(v *View) trends {
	next := make(trends)
	add := func(key string, value int64) {
		recent := slices.DeleteFunc(slices.Clone(t[key]), func(r reading) bool { return r.time <= v.Time-findingSpan.Milliseconds() })
		next[key] = append(recent, reading{v.Time, value})
	}
	for _, s := range v.Servers {
		add("server/"+s.Name, s.numNewSlow)
	}
	for _, l := range v.Links {
		add("link/"+v.linkKey(l), l.Pending)
	}
	for _, s := range v.Streams {
		if s.Server != "" {
			add("stream/"+s.Key, int64(s.Waiting))
		}
	}
	return next
}

func (t trend) sum() (sum int64) {
	for _, r := range t {
		sum += r.value
	}
	return sum
}

// isLasting reports whether the value has been above zero for the last minCongestedPolls.
func (t trend) isLasting() bool {
	from := len(t) - minCongestedPolls
	return from >= 0 && !slices.ContainsFunc(t[from:], func(r reading) bool { return r.value == 0 })
}

// growth returns by how much the value has risen since it last fell.
func (t trend) growth() (growth int64) {
	for i := len(t) - 1; i > 0 && t[i].value >= t[i-1].value; i-- {
		growth += t[i].value - t[i-1].value
	}
	return growth
}
