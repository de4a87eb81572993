package watchclient

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/record/watch"
)

// The command reports each change of a server once, and the summary lists the gaps. [D-24]
func TestWatchReportsGaps(t *testing.T) {
	// respond delivers a response of server A, whose id changes when it restarts.
	respond := func(l *Lease, id, ended string) {
		r := &watchResponse{Data: watch.Status{Started: time.Unix(1, 0), Ended: ended}}
		r.Server.ID, r.Server.Name = id, "A"
		l.recordGapIfSuspended()
		l.updateServer(r, ended == watch.EndStopped)
	}
	runPastLease := func(l *Lease) {
		for range 10 {
			<-time.After(watch.RenewInterval)
			l.recordGapIfSuspended()
			l.reportSilentServers()
		}
	}
	const stale = `These counts may be too low: no final counts arrived from server "A"|`
	for want, scenario := range map[string]func(*Lease){
		"": func(l *Lease) { respond(l, "1", watch.EndStopped) },
		stale + `T to the end: server "A" no longer responds`: runPastLease,
		`T to the end: server "A" has shut down`: func(l *Lease) {
			respond(l, "1", watch.EndShutdown)
			runPastLease(l)
		},
		stale + `T to T: server "A" has restarted`: func(l *Lease) {
			respond(l, "2", "")
			respond(l, "2", watch.EndStopped)
			runPastLease(l)
		},
		"T to T: this command was suspended": func(l *Lease) {
			<-time.After(time.Minute)
			l.recordGapIfSuspended()
			l.reportSilentServers()
			respond(l, "1", watch.EndExpired)
		},
		`T to the end: server "B" is connected, but does not respond|T to the end: server "C" is offline|` +
			`T to the end: server "D" cannot watch: it is not midge`: func(l *Lease) {
			l.peers = []watch.Peer{{ID: "1", Name: "A"}, {Name: "B", CanWatch: true}, {Name: "C", Offline: true}, {Name: "D"}}
			l.reportAbsentPeers()
			respond(l, "1", watch.EndStopped)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := &Lease{opts: Options{Log: new(testutil.Log)}, servers: make(map[string]*serverWatchState)}
			respond(l, "1", "")
			l.running = true
			scenario(l)
			if got := regexp.MustCompile(`(Gap from )?\d\d:\d\d:\d\d`).ReplaceAllString(strings.Join(l.describeCaveats(), "|"), "T"); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		})
	}
}
