package flows

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// The limits of a Report.
const (
	// MaxFlows is the number of flows past which a Sum counts further ones as Other.
	MaxFlows = 5000
	// MaxInstances is how many instances of a flow are told apart in a step, and ShownInstances how many of them an
	// answer has.
	MaxInstances   = 32
	ShownInstances = 8

	maxPaths   = 2000
	maxMarks   = 200
	maxServers = 10_000
)

// Sum adds up reports of different servers or times. The zero value is empty. It shares no counts with what is added.
type Sum struct {
	report Report
	flows  map[Key]*Flow
	paths  map[Path]bool
}

// Add adds a report.
func (s *Sum) Add(other *Report) {
	r := &s.report
	if r.Since.IsZero() || (!other.Since.IsZero() && other.Since.Before(r.Since)) {
		r.Since = other.Since
	}
	if other.Until.After(r.Until) {
		r.Until = other.Until
	}
	for i := range other.Flows {
		s.AddFlow(&other.Flows[i])
	}
	if s.paths == nil {
		s.paths = make(map[Path]bool)
	}
	for _, p := range other.Paths {
		if len(s.paths) < maxPaths {
			s.paths[p] = true
		} else if !s.paths[p] {
			r.Shortened = true
		}
	}
	r.Marks = append(r.Marks, other.Marks...)
	if len(r.Marks) > 2*maxMarks {
		r.Marks = selectMarks(r.Marks, maxMarks)
	}
	r.Facts = append(r.Facts, other.Facts...)
	if len(r.Facts) > maxFacts {
		r.Facts, r.Shortened = r.Facts[:maxFacts], true
	}
	r.Total = addPoints(r.Total, other.Total)
	r.Servers = addNames(r.Servers, other.Servers)
	r.Unanswered = addNames(r.Unanswered, other.Unanswered)
	r.NotCounted = addNames(r.NotCounted, other.NotCounted)
	r.Shortened = r.Shortened || other.Shortened
	r.Restricted = r.Restricted || other.Restricted
}

// AddFlow adds one flow.
func (s *Sum) AddFlow(other *Flow) {
	f := s.ensureFlow(other.Key, other.HasFailures())
	if f.Key == other.Key {
		f.Pattern.Merge(other.Pattern)
	}
	if f.Key == other.Key && other.Past != nil {
		f.Past = cmp.Or(f.Past, new(Past))
		f.Past.Merge(other.Past)
	}
	for _, x := range other.Interest {
		f.Interest, _ = AddInterest(f.Interest, x)
	}
	f.Domain = cmp.Or(f.Domain, other.Domain)
	f.AccountName = cmp.Or(f.AccountName, other.AccountName)
	f.Counts.Add(other.Counts)
	f.Series = addPoints(f.Series, other.Series)
	for i := range other.Instances {
		f.addInstance(&other.Instances[i])
	}
	if len(f.Instances) > 2*MaxInstances {
		f.KeepWorstInstances(MaxInstances)
	}
}

// HasFailures reports whether there are drops or errors. Such flows get more room; see WithReserve.
func (c *Counts) HasFailures() bool { return c.Dropped+c.Errors > 0 }

// IsEmpty reports whether nothing was counted.
func (c *Counts) IsEmpty() bool {
	return c.Messages+c.Dropped+c.Errors+c.Ignored+c.Duplicates == 0 && len(c.Took.Counts) == 0
}

// WithReserve returns a limit on flows, raised for one that has failures. Healthy traffic thus cannot displace it.
func WithReserve(limit int, hasFailures bool) int {
	if hasFailures {
		return limit + limit/5
	}
	return limit
}

func (s *Sum) ensureFlow(key Key, hasFailures bool) *Flow {
	if f := s.flows[key]; f != nil {
		return f
	}
	if rest := key.RestOfAccount(); len(s.flows) >= WithReserve(MaxFlows, hasFailures) && key != rest {
		s.report.Shortened = true
		return s.ensureFlow(rest, false)
	}
	if s.flows == nil {
		s.flows = make(map[Key]*Flow)
	}
	f := &Flow{Key: key}
	s.flows[key] = f
	return f
}

// Report returns the sum, with sorted lists. It is valid until more is added.
func (s *Sum) Report() *Report {
	r := s.report
	r.Flows = make([]Flow, 0, len(s.flows))
	for _, key := range slices.SortedFunc(maps.Keys(s.flows), Key.Compare) {
		f := s.flows[key]
		f.KeepWorstInstances(MaxInstances)
		r.Flows = append(r.Flows, *f)
	}
	r.Paths = slices.SortedFunc(maps.Keys(s.paths), func(a, b Path) int {
		return cmp.Or(a.From.compare(b.From), a.To.compare(b.To), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Domain, b.Domain))
	})
	r.Marks = selectMarks(slices.Clone(r.Marks), maxMarks)
	r.Servers = append([]string{}, r.Servers...)
	r.NotCounted = without(r.NotCounted, r.Servers)
	r.Unanswered = without(without(r.Unanswered, r.Servers), r.NotCounted) // they were reached another way
	return &r
}

func (p Place) compare(other Place) int {
	return cmp.Or(cmp.Compare(p.Account, other.Account), cmp.Compare(p.Subject, other.Subject), cmp.Compare(p.Stream, other.Stream))
}

// addNames returns the sorted union of two lists.
func addNames(names, others []string) []string {
	if len(others) == 0 {
		return names
	}
	names = slices.Concat(names, others)
	slices.Sort(names)
	names = slices.Compact(names)
	return names[:min(len(names), maxServers)]
}

// without returns the names that are not in the sorted list.
func without(names, sorted []string) (rest []string) {
	for _, name := range names {
		if _, isListed := slices.BinarySearch(sorted, name); !isListed {
			rest = append(rest, name)
		}
	}
	return rest
}

// addPoints adds points to a sorted series.
func addPoints(series, points []Point) []Point {
	for _, p := range points {
		i, isKnown := slices.BinarySearchFunc(series, p.Time, func(x Point, t time.Time) int { return x.Time.Compare(t) })
		if !isKnown && len(series) >= maxPoints {
			continue
		}
		if !isKnown {
			series = slices.Insert(series, i, Point{Time: p.Time, Length: p.Length})
		}
		series[i].Counts.Add(p.Counts)
	}
	return series
}

// selectMarks keeps the latest n marks, in their order. Those of clients, which can be many, displace no others.
func selectMarks(marks []Mark, n int) []Mark {
	isOfClient := func(m Mark) uint64 { return toNumber(m.Kind == MarkAppeared || m.Kind == MarkVanished) }
	if len(marks) > n {
		slices.SortStableFunc(marks, func(a, b Mark) int { return cmp.Or(cmp.Compare(isOfClient(a), isOfClient(b)), b.Time.Compare(a.Time)) })
		marks = marks[:n]
	}
	slices.SortStableFunc(marks, func(a, b Mark) int { return a.Time.Compare(b.Time) })
	return marks
}

func (f *Flow) addInstance(other *InstanceCounts) {
	for i := range f.Instances {
		if own := &f.Instances[i]; own.CID == other.CID && own.Instance == other.Instance {
			own.Counts.Add(other.Counts)
			return
		}
	}
	f.Instances = append(f.Instances, InstanceCounts{Instance: other.Instance})
	f.Instances[len(f.Instances)-1].Counts.Add(other.Counts)
}

// KeepWorstInstances sorts the instances, the worst first, and adds up all but n of them in a last one with the CID 0.
func (f *Flow) KeepWorstInstances(n int) {
	slices.SortFunc(f.Instances, func(a, b InstanceCounts) int {
		return cmp.Or(
			cmp.Compare(toNumber(a.CID == 0), toNumber(b.CID == 0)), cmp.Compare(b.failedShare(), a.failedShare()),
			cmp.Compare(b.Took.Quantile(0.9), a.Took.Quantile(0.9)), cmp.Compare(b.Messages, a.Messages),
			cmp.Compare(a.Server, b.Server), cmp.Compare(a.CID, b.CID),
		)
	})
	if len(f.Instances) <= n {
		return
	}
	rest := InstanceCounts{Instance: Instance{Name: Other}}
	for _, x := range f.Instances[n:] {
		rest.Counts.Add(x.Counts)
	}
	f.Instances = append(f.Instances[:n], rest)
}

func (c *Counts) failedShare() float64 {
	return float64(c.Errors+c.Ignored+c.Dropped) / float64(max(c.Messages, 1))
}

// Shorten makes a report about a quarter smaller, and reports whether it could. The totals stay exact, because the
// smallest flows without failures are added to Other.
func (r *Report) Shorten() bool {
	const fewInstances = 2
	r.Shortened = true
	hadMany := false
	for i := range r.Flows {
		if f := &r.Flows[i]; len(f.Instances) > fewInstances+1 {
			f.KeepWorstInstances(fewInstances)
			hadMany = true
		}
	}
	if hadMany {
		return true
	}
	longest := max(len(r.Paths), len(r.Marks), len(r.Total), len(r.Lines), len(r.Facts))
	if len(r.Flows) > longest && r.foldSmallestFlows() {
		return true
	}
	switch longest {
	case 0:
		return r.shorten()
	case len(r.Facts):
		r.Facts = r.Facts[:longest*3/4]
	case len(r.Marks):
		r.Marks = selectMarks(r.Marks, longest*3/4)
	case len(r.Paths):
		r.Paths = r.Paths[:longest*3/4]
	case len(r.Lines):
		slices.SortStableFunc(r.Lines, func(a, b Line) int { return cmp.Compare(b.Messages, a.Messages) })
		r.Lines = r.Lines[:longest*3/4]
	default:
		r.Total = nil
	}
	return true
}

// foldSmallestFlows adds a quarter of the flows to Other, and reports whether there was any to add.
func (r *Report) foldSmallestFlows() bool {
	var sum Sum
	var named []*Flow
	for i := range r.Flows {
		if f := &r.Flows[i]; f.Key == f.RestOfAccount() {
			sum.AddFlow(f)
		} else {
			named = append(named, f)
		}
	}
	slices.SortStableFunc(named, func(a, b *Flow) int {
		return cmp.Or(cmp.Compare(b.Errors+b.Dropped, a.Errors+a.Dropped), cmp.Compare(b.Messages, a.Messages))
	})
	for i, f := range named {
		if i >= len(named)*3/4 {
			f = &Flow{Key: f.RestOfAccount(), Counts: f.Counts, AccountName: f.AccountName}
		}
		sum.AddFlow(f)
	}
	r.Flows = sum.Report().Flows
	return len(named) > 0
}
