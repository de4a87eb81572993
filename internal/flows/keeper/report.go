package keeper

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/internal/flows"
)

// One account's reports may take one part in workShare of a processor's time, after a burst of maxWork.
const (
	workShare = 4
	maxWork   = 5 * time.Second
)

// ErrBusy is the error for an account whose reports have taken too much time.
var ErrBusy = errors.New("too many requests for flows; try again in a moment")

// Report returns the flows and marks for a normalized query, in the accounts that includes accepts. Its series have
// points of the given length.
func (k *Keeper) Report(q *flows.Query, pointLength time.Duration, includes func(account string) bool) (*flows.Report, error) {
	k.reportMu.Lock()
	defer k.reportMu.Unlock()
	began, payer := mono.Now(), q.Account
	maps.DeleteFunc(k.work, func(_ string, b *rate.Bucket) bool { return b.Level(began) <= 0 })
	if k.work[payer] == nil {
		k.work[payer] = new(rate.Bucket)
	}
	if k.work[payer].Level(began) > workShare*maxWork {
		return nil, ErrBusy
	}
	defer func() { k.work[payer].Add(began, workShare*mono.Now().Sub(began)) }()

	k.Collect()
	all, oldest := k.listSteps(func(account string) bool { return account == "" || includes(account) })
	b := reportBuilder{query: q, pointLength: pointLength, now: time.Now()}
	head := flows.Report{Since: q.Since, Until: earlier(q.Until, b.now).UTC(), Servers: []string{k.server.Name}}
	if oldest.Before(head.Until) { // so that the time before the first start does not lower the rates
		head.Since = later(q.Since, oldest.Truncate(flows.Step).UTC())
	}
	b.sum.Add(&head)
	// If there are too many flows, those of the latest steps keep their names.
	slices.SortStableFunc(all, func(x, y step) int { return y.start.Compare(x.start) })
	for _, s := range all {
		if s.start.Before(q.Until) && s.end.After(q.Since) {
			b.addStep(s)
		}
	}
	if q.Findings {
		k.addPasts(&b.sum, q.Until, b.now, includes)
	}
	return b.sum.Report(), nil
}

// listSteps returns the steps of some accounts, also those under way, and the time from which the Keeper knows.
func (k *Keeper) listSteps(includes func(account string) bool) (all steps, oldest time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	age, _ := k.maxAge()
	oldest = later(k.started, time.Now().Add(-age))
	for account, l := range k.kept {
		if len(l) > 0 && includes(account) {
			all, oldest = append(all, l...), earlier(oldest, l[0].start)
		}
	}
	for account, o := range k.open {
		if includes(account) {
			all = append(all, newStep(o.start, o.end, &o.sum))
		}
	}
	return all, oldest
}

// reportBuilder adds up the steps of a query.
type reportBuilder struct {
	query       *flows.Query
	pointLength time.Duration
	now         time.Time
	sum         flows.Sum
}

func (b *reportBuilder) addStep(s step) {
	q, r := b.query, s.decode()
	var sent flows.Counts
	for i := range r.Flows {
		f := &r.Flows[i]
		if f.Role == flows.Send && !f.IsOfStream() {
			sent.Add(f.Counts)
		}
		if q.Detail != nil && q.IsFolded && f.MayFold() && f.Declared == q.Detail.Subject {
			f.Subject = f.Declared
		}
		if q.Detail != nil && f.Key != *q.Detail {
			continue
		}
		if q.Detail != nil {
			f.Series = b.spread(f.Counts, s)
		}
		share := s.shareOf(q.Since, q.Until)
		f.Counts = f.Counts.Scale(share)
		for j := range f.Instances {
			f.Instances[j].Counts = f.Instances[j].Counts.Scale(share)
		}
		for j := range f.Interest {
			f.Interest[j].Span = flows.Span{Start: uint32(s.start.Unix()), End: uint32(s.end.Unix())}
		}
		b.sum.AddFlow(f)
	}
	rest := flows.Report{Marks: slices.DeleteFunc(r.Marks, func(m flows.Mark) bool { return m.Time.Before(q.Since) || !m.Time.Before(q.Until) })}
	if sent.Messages+sent.Errors+sent.Dropped > 0 {
		rest.Total = b.spread(sent, s)
	}
	b.sum.Add(&rest)
}

// spread returns the points for the counts of a step. That is one, unless the step was merged early for lack of room.
func (b *reportBuilder) spread(c flows.Counts, s step) (points []flows.Point) {
	from, to := later(s.start, b.query.Since), earlier(s.end, b.query.Until)
	for t := from.Truncate(b.pointLength); t.Before(to); t = t.Add(b.pointLength) {
		share := s.shareOf(later(t, from), earlier(t.Add(b.pointLength), to))
		points = append(points, flows.Point{Time: t.UTC(), Length: b.pointLength, Counts: c.Scale(share)})
	}
	return points
}

// shareOf returns the part of s that lies within a period.
func (s step) shareOf(from, to time.Time) float64 {
	return float64(earlier(s.end, to).Sub(later(s.start, from))) / float64(s.end.Sub(s.start))
}
