package livepage

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/summary"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

const (
	defaultPeriod = "5m"
	maxPeriod     = 7 * 24 * time.Hour
	maxShownMarks = 50

	// Reports are used again for a part of their period, because a longer one costs the servers more and changes less.
	minReportAge     = 3 * time.Second
	reportsPerPeriod = 200
)

// period is the time that a view of flows is about.
type period struct {
	last  time.Duration
	until time.Time // zero for now
}

func parsePeriod(query url.Values) (p period, err error) {
	p.last, err = time.ParseDuration(cmp.Or(query.Get("last"), defaultPeriod))
	if err == nil && query.Get("until") != "" {
		p.until, err = time.Parse(time.RFC3339, query.Get("until"))
	}
	if err != nil || p.last < flows.Step || p.last > maxPeriod {
		return p, badLookupError{errors.New(`"last" must be from 10s to 168h, and "until" a time such as 2027-01-06T09:30:00Z`)}
	}
	return period{p.last, p.until.UTC()}, nil
}

// flowReports is what the servers have said about a period. It is immutable.
type flowReports struct {
	*flows.Report
	period  period
	at      time.Time
	verdict flows.Verdict    // what is open now, unless the period has an end
	changes []summary.Change // against the period before
}

// flowCache holds the latest reports, so that more viewers, or a filter being typed, cause no more requests.
type flowCache struct {
	mu     sync.Mutex // held during the requests
	latest *flowReports
	open   flows.Verdict
	openAt time.Time
}

// reportsOn returns the reports on the period that an address names.
func (h *viewBroadcaster) reportsOn(query url.Values) (*flowReports, error) {
	p, err := parsePeriod(query)
	if err != nil {
		return nil, err
	}
	if h.system.Flows == nil {
		return nil, errors.New("this server reports no flows")
	}
	cache := &cmp.Or(h.collected.Load(), &collectedData{}).flows
	cache.mu.Lock()
	defer cache.mu.Unlock()
	if r := cache.latest; r == nil || r.period != p || time.Since(r.at) >= max(minReportAge, p.last/reportsPerPeriod) {
		cache.latest, err = h.askForReports(p)
	}
	if err != nil || !p.until.IsZero() {
		return cache.latest, err
	}
	r := *cache.latest
	r.verdict, err = h.openVerdictLocked(cache)
	return &r, err
}

func (h *viewBroadcaster) openVerdictLocked(cache *flowCache) (flows.Verdict, error) {
	if time.Since(cache.openAt) >= minReportAge {
		open, err := h.system.Flows(flows.Query{Findings: true})
		if err != nil {
			return flows.Verdict{}, err
		}
		cache.open, cache.openAt = open.Verdict, time.Now()
	}
	return cache.open, nil
}

// listOpenFindings returns the findings of an account, or none if the servers do not tell.
func (h *viewBroadcaster) listOpenFindings(account string) []flows.Finding {
	if h.system.Flows == nil {
		return nil
	}
	cache := &cmp.Or(h.collected.Load(), &collectedData{}).flows
	cache.mu.Lock()
	defer cache.mu.Unlock()
	v, _ := h.openVerdictLocked(cache)
	return slices.DeleteFunc(slices.Clone(v.Findings), func(f flows.Finding) bool { return f.Account != account })
}

func (h *viewBroadcaster) askForReports(p period) (*flowReports, error) {
	now, err := h.system.Flows(flows.Query{Since: cmp.Or(p.until, time.Now()).Add(-p.last), Until: p.until, Findings: !p.until.IsZero()})
	if err != nil {
		return nil, err
	}
	r := &flowReports{Report: now, period: p, verdict: now.Verdict}
	if len(now.Unanswered) == 0 { // otherwise the figures lack a part, and the request would wait again
		before, err := h.system.Flows(flows.Query{Since: now.Since.Add(-p.last), Until: now.Since})
		if err == nil && len(before.Flows) > 0 && len(before.Unanswered) == 0 {
			r.changes = summary.Compare(now, before)
		}
	}
	r.at = time.Now()
	return r, nil
}

// Timeline is what charts show. Its times are Unix milliseconds.
type Timeline struct {
	Since  int64           `json:"since"`
	Until  int64           `json:"until"`
	Total  summary.Figures `json:"total"` // of the whole period
	Points []PointView     `json:"points"`
	Marks  []MarkView      `json:"marks"` // the newest first
}

// PointView has the figures of one step, at its middle.
type PointView struct {
	summary.Figures
	Time int64 `json:"time"`
}

// MarkView is something that happened at one moment.
type MarkView struct {
	Time int64  `json:"time"`
	Text string `json:"text"`
}

// timelineOf returns a series of r, with the given marks.
func timelineOf(r *flows.Report, series []flows.Point, marks []flows.Mark) Timeline {
	t := Timeline{Since: r.Since.UnixMilli(), Until: r.Until.UnixMilli(), Points: []PointView{}, Marks: []MarkView{}}
	add := func(from time.Time, length time.Duration, c flows.Counts) {
		length = min(length, r.Until.Sub(from))
		if length >= flows.Step/4 { // a step that has just begun has no rate to speak of
			t.Points = append(t.Points, PointView{summary.FiguresOf(c, length), from.Add(length / 2).UnixMilli()})
		}
	}
	// A step without traffic has no point in a series. Two at the ends of a gap draw it as zero.
	end, step := r.Since, flows.Step
	addGap := func(until time.Time) {
		if until.After(end) {
			add(end, step, flows.Counts{})
		}
		if until.Sub(end) >= 2*step {
			add(until.Add(-step), step, flows.Counts{})
		}
	}
	var total flows.Counts
	for _, p := range series {
		total.Add(p.Counts)
		addGap(p.Time)
		add(p.Time, p.Length, p.Counts)
		end, step = p.Time.Add(p.Length), p.Length
	}
	addGap(r.Until)
	t.Total = summary.FiguresOf(total, r.Until.Sub(r.Since))
	for _, m := range marks {
		t.Marks = append(t.Marks, MarkView{m.Time.UnixMilli(), describeMark(m)})
	}
	slices.SortStableFunc(t.Marks, func(a, b MarkView) int { return cmp.Compare(b.Time, a.Time) })
	t.Marks = t.Marks[:min(len(t.Marks), maxShownMarks)]
	return t
}

func describeMark(m flows.Mark) string {
	server := serverName(m.Server)
	return tracepage.SanitizeText(cmp.Or(map[string]string{
		"start": server + " started", "stop": server + " stopped", "reload": server + " reloaded its configuration",
		"leader": server + " became the leader of " + m.Name,
	}[m.Kind], m.Name+" "+m.Kind+" on "+server))
}
