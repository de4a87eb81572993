package livepage

import (
	"encoding/json"
	"net/http"
	"slices"
	"sort"
	"strconv"
	"sync"
	"time"
)

// Limits of the history. At one point every two seconds, a series takes 5 KB.
const (
	historySpan = 10 * time.Minute
	maxSeries   = 4000
)

// point is a time in Unix milliseconds and a value.
type point [2]float64

// history holds the series that charts show. They are grouped by the view that needs them:
//
//	system, server/NAME    in, out, bytesIn, bytesOut, drops, behind, slow, clients
//	link/KIND/FROM/TO      forward, back, rtt, pending
//	drops                  the rate for each reason
//	streams                the backlog for each StreamView.Key
//	stream/KEY             messages, and the backlog of each consumer as consumer/NAME
type history struct {
	mu        sync.Mutex // guards the fields below
	groups    map[string]map[string][]point
	numSeries int
	now       float64 // time of the latest view
}

// record adds the values of a view to the series, and discards points older than historySpan. Streams are polled less
// often than views are built, so a stream gets a new point only if it was reported after the previous view.
func (h *history) record(v *View, previous time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.now = float64(v.Time)
	h.expireLocked()
	total, servers := make(map[string]float64), make(map[string]map[string]float64)
	for _, s := range v.Servers {
		if s.Outside || s.Silent > 0 {
			continue
		}
		servers[s.Name] = map[string]float64{
			"in": s.In, "out": s.Out, "bytesIn": s.BytesIn, "bytesOut": s.BytesOut, "drops": s.Drops,
			"behind": float64(s.Behind), "slow": float64(s.NewSlow), "clients": float64(s.Clients),
		}
		for name, value := range servers[s.Name] {
			if value != unknown {
				total[name] += value
			}
		}
	}
	h.addLocked("system", total) // added first, because later groups are dropped once maxSeries is reached
	reasons := make(map[string]float64)
	for _, d := range v.Drops {
		if d.Rate != unknown {
			reasons[d.Reason] += d.Rate
		}
	}
	h.addLocked("drops", reasons)
	for name, figures := range servers {
		h.addLocked("server/"+name, figures)
	}
	for _, s := range v.Streams {
		if s.Server == "" || !s.reportedAt.After(previous) {
			continue
		}
		figures := map[string]float64{"messages": float64(s.Messages)}
		for _, c := range s.Consumers {
			figures["consumer/"+c.Name] = float64(c.backlog())
		}
		h.addLocked("streams", map[string]float64{s.Key: float64(s.Waiting)})
		h.addLocked("stream/"+s.Key, figures)
	}
	for _, l := range v.Links {
		h.addLocked("link/"+v.linkKey(l), map[string]float64{"forward": l.Forward, "back": l.Back, "rtt": l.RTT, "pending": float64(l.Pending)})
	}
}

// linkKey returns the key that identifies a link in the page's URLs and in the history.
func (v *View) linkKey(l LinkView) string {
	return l.Kind + "/" + v.Servers[l.From].Name + "/" + v.Servers[l.To].Name
}

// addLocked adds one point to each series in figures, which maps the names of the group's series to their new values.
// It skips unknown values.
func (h *history) addLocked(group string, figures map[string]float64) {
	if h.groups == nil {
		h.groups = make(map[string]map[string][]point)
	}
	if h.groups[group] == nil {
		h.groups[group] = make(map[string][]point)
	}
	series := h.groups[group]
	for name, value := range figures {
		if value == unknown || (series[name] == nil && h.numSeries == maxSeries) {
			continue
		}
		if series[name] == nil {
			h.numSeries++
		}
		series[name] = append(series[name], point{h.now, value})
	}
}

func (h *history) expireLocked() {
	for group, series := range h.groups {
		for name, points := range series {
			series[name] = pointsAfter(points, h.now-float64(historySpan.Milliseconds()))
			if len(series[name]) == 0 {
				delete(series, name)
				h.numSeries--
			}
		}
		if len(series) == 0 {
			delete(h.groups, group)
		}
	}
}

func pointsAfter(points []point, t float64) []point {
	return points[sort.Search(len(points), func(i int) bool { return points[i][0] > t }):]
}

// pointsAfter returns the points of a group's series that are later than t, in Unix milliseconds. Points never change,
// so the caller may read them without the lock.
func (h *history) pointsAfter(group string, t int64) map[string][]point {
	h.mu.Lock()
	defer h.mu.Unlock()
	found := make(map[string][]point)
	for name, points := range h.groups[group] {
		points = pointsAfter(points, float64(t))
		if len(points) > 0 {
			found[name] = slices.Clip(points)
		}
	}
	return found
}

// serveHistory responds with the series of one group. The query parameter "of" names the group, and "after" restricts
// the response to the points after that time.
func (h *viewBroadcaster) serveHistory(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	after, err := strconv.ParseInt(query.Get("after"), 10, 64)
	if err != nil && query.Has("after") {
		http.Error(w, `The parameter "after" must be a time in Unix milliseconds.`, http.StatusBadRequest)
		return
	}
	series := map[string][]point{}
	if kept := h.collected.Load(); kept != nil {
		series = kept.state.history.pointsAfter(query.Get("of"), after)
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(series) //nolint:errcheck // the requester has gone
}
