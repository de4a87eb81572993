package watchclient

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/internal/trace/watch"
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
	if q := r.StrayQuery(); q != nil {
		f.lookUp(func() { r.Response.Stray = f.findDrop(*q) })
	}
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
	if f.ensureConnection() {
		ask()
	}
	f.numLookups = f.numLookups + 1
	f.timeSpent = f.timeSpent + time.Since(start)
	f.lastLookup = time.Now()
}

func (f *strayFinder) ensureConnection() bool {
	if f.nc != nil && !f.nc.IsClosed() {
		return true
	}
	nc, err := f.connect(IgnoreErrors())
	if err == nil {
		f.nc = nc
	}
	return err == nil
}

// findAbsence asks all servers for the subscriber that the message of r has missed.
func (f *strayFinder) findAbsence(r *watch.Result) (a drops.Absence) {
	request := struct {
		Account string `json:"acc"`
		drops.Query
	}{r.Account, drops.NewAbsenceQuery(r.Subject, r.Time)}
	awaited := f.numServers
	survey(f.nc, "$SYS.REQ.SERVER.PING.DROPZ", request, maxLookupTime, func(server string, z *struct{ Found drops.Found }) bool {
		if s := z.Found.Subscriber; s != nil {
			s.Server = link.ShortName(server)
			a.Subscriber = drops.ChooseLater(a.Subscriber, s)
		}
		awaited--
		return awaited > 0
	})
	return a
}

// findDrop returns a drop of any server and account that matches q, or nil.
func (f *strayFinder) findDrop(q drops.Query) (found *drops.Item) {
	awaited := f.numServers
	survey(f.nc, "$SYS.REQ.SERVER.PING.DROPZ", q, maxLookupTime, func(server string, z *struct{ Found drops.Found }) bool {
		if items := z.Found.Items; len(items) > 0 && items[0] != nil {
			found = items[0]
			found.Server = server
		}
		awaited--
		return found == nil && awaited > 0
	})
	return found
}

// describeStray returns the end of the line of an unanswered request. x may be nil.
func describeStray(x *drops.Item) string {
	if x == nil {
		return ""
	}
	text := fmt.Sprintf("; a message on the reply subject was dropped in account %s at %s (%s)", wording.Text(x.Account), formatName(x.Server), wording.Text(x.Reason))
	if from := x.From; from != nil {
		text += ", from " + wording.Text(strings.ToLower(from.Kind))
		if from.Name != "" {
			text += " " + formatName(from.Name)
		}
		if from.User != "" {
			text += " (" + formatName(from.User) + ")"
		}
	}
	return text
}
