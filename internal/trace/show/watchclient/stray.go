package watchclient

import (
	"errors"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace/link"
)

// The output waits for a lookup. So after maxLookups, or after they have taken maxLookupTime, there are none for
// lookupPause.
const (
	maxLookups    = 20
	maxLookupTime = time.Second
	lookupPause   = 5 * time.Second
)

// strayFinder looks up the reply subjects of unanswered requests, and missing subscribers, as far as it can. It has a
// connection of its own, so that a missing permission or a limit does not end the watch.
type strayFinder struct {
	connect    func(...nats.Option) (*nats.Conn, error)
	numServers int

	nc         *nats.Conn // nil until the first lookup
	numLookups int        // since the last pause
	timeSpent  time.Duration
	lastLookup time.Time
}

func (f *strayFinder) close() {
	if f.nc != nil {
		f.nc.Close()
	}
}

// addStray sets r.Response.Stray if r is an unanswered request, and a message on its reply subject has been dropped
// since.
func (f *strayFinder) addStray(r *watch.Result) {
	q := r.StrayQuery()
	if q == nil {
		return
	}
	f.lookUp(func() {
		f.searchAll(q, func(server string, found *drops.Found) bool {
			if len(found.Items) > 0 && found.Items[0] != nil {
				r.Response.Stray = found.Items[0]
				r.Response.Stray.Server = server
			}
			return r.Response.Stray == nil
		})
	})
}

// lookUp calls ask with a connection, unless the limits forbid that.
func (f *strayFinder) lookUp(ask func()) {
	start := time.Now()
	if start.Sub(f.lastLookup) >= lookupPause {
		f.numLookups, f.timeSpent = 0, 0
	}
	if f.numLookups >= maxLookups || f.timeSpent >= maxLookupTime {
		return
	}
	if f.nc != nil && errors.Is(f.nc.LastError(), nats.ErrPermissionViolation) {
		return
	}
	if f.nc == nil || f.nc.IsClosed() {
		f.nc, _ = f.connect(IgnoreErrors()) // a later lookup tries again
	}
	if f.nc != nil {
		ask()
	}
	f.numLookups = f.numLookups + 1
	f.timeSpent = f.timeSpent + time.Since(start)
	f.lastLookup = time.Now()
}

// findAbsence asks all servers for the subscriber that the message of r has missed.
func (f *strayFinder) findAbsence(r *watch.Result) (a drops.Absence) {
	request := struct {
		Account string `json:"acc"`
		drops.Query
	}{r.Account, drops.NewAbsenceQuery(r.Subject, r.Time)}
	f.searchAll(request, func(server string, found *drops.Found) bool {
		if s := found.Subscriber; s != nil {
			s.Server = link.ShortName(server)
			a.Subscriber = drops.ChooseLater(a.Subscriber, s)
		}
		return true
	})
	return a
}

// searchAll passes each server's result for a query to add, until that returns false.
func (f *strayFinder) searchAll(query any, add func(server string, found *drops.Found) bool) {
	awaited := f.numServers
	survey(f.nc, "$SYS.REQ.SERVER.PING.DROPZ", query, maxLookupTime, func(server string, z *struct{ Found drops.Found }) bool {
		awaited--
		return add(server, &z.Found) && awaited > 0
	})
}
