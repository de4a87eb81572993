package replica

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// withTrio starts three servers, waits until each has its replica, and calls the story function. It then stops the
// servers that are still running.
func withTrio(t *testing.T, story func(t *testing.T, x *trio)) { withTrioFrom(t, startTrio, story) }

func withTrioFrom(t *testing.T, start func(*testing.T) *trio, story func(t *testing.T, x *trio)) {
	synctest.Test(t, func(t *testing.T) {
		x := start(t)
		defer func() {
			for i := range x.nodes {
				if x.node(i) != nil {
					x.stop(i)
				}
			}
		}()
		<-time.After(10 * time.Second)
		story(t, x)
	})
}

// watchRequests installs f to be called for each request from one replica to another. If f returns false, the request
// is not delivered and gets an empty response.
func (x *trio) watchRequests(f func(server string, q *catchup.Request) bool) { x.requestHook.Store(&f) }

// countEndedPulls returns a counter of the "409 Leadership Change" statuses that the second and third servers send to
// the given reply subject. Statuses from the first server are not counted, as if it had been killed.
func (x *trio) countEndedPulls(reply string) *atomic.Int64 {
	x.t.Helper()
	n := new(atomic.Int64)
	for _, b := range x.brokers[1:] {
		_, err := b.account.AddHandler(reply, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
			if strings.Contains(string(m.Header()), "409 Leadership Change") {
				n.Add(1)
			}
			return true
		})
		if err != nil {
			x.t.Fatal(err)
		}
	}
	return n
}

const pullSubject = api.Prefix + api.PullPrefix + "S.PULL"

// Two pull requests wait on a leader, and one of them expires. Then the leader stops. The next leader tells the client
// of the remaining request, exactly once, to pull again. It does so even if only the third replica knows of that
// request. [JC-48] [JC-52]
func TestNextLeaderEndsWaitingPulls(t *testing.T) {
	for _, deaf := range []string{"nobody", "N1", "N2"} {
		withTrio(t, func(t *testing.T, x *trio) {
			x.watchRequests(func(server string, q *catchup.Request) bool {
				return server != deaf || q.Pulls == nil || q.Pulls.Collect
			})
			x.addReader("PULL", true)
			waits, expired := x.countEndedPulls("waits"), x.countEndedPulls("expires")
			x.send(0, pullSubject, "waits", `{"batch":1}`)
			x.send(0, pullSubject, "expires", `{"batch":1,"expires":1000000000}`)
			<-time.After(2 * time.Second)
			x.stop(0)
			<-time.After(10 * time.Second)
			if waits.Load() != 1 || expired.Load() != 0 {
				t.Errorf("with %s deaf, the pull that waits is told %d times, the other %d times", deaf, waits.Load(), expired.Load())
			}
		})
	}
}

// The leader periodically resends its list of waiting pull requests, for followers that have missed the list or lost it
// in a restart. [JC-48]
func TestFollowersAreRemindedOfPulls(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		x.addReader("PULL", true)
		waits := x.countEndedPulls("waits")
		x.watchRequests(func(string, *catchup.Request) bool { return false })
		x.send(0, pullSubject, "waits", `{"batch":1}`)
		<-time.After(pullResendInterval + time.Second)
		x.requestHook.Store(nil)
		x.replicas[0].Maintain()
		<-time.After(time.Second)
		x.stop(0)
		<-time.After(10 * time.Second)
		if waits.Load() != 1 {
			t.Errorf("the pull is told %d times", waits.Load())
		}
	})
}

// The successor in a transfer does not end the pulls that the leader has reported. [JC-52]
func TestReportedPullsSurviveAStepDown(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		x.addReader("PULL", true)
		waits := x.countEndedPulls("waits")
		x.send(0, pullSubject, "waits", `{"batch":1}`)
		<-time.After(time.Second)
		if err := x.replicas[0].TransferLeadership("N1"); err != nil {
			t.Fatal(err)
		}
		<-time.After(10 * time.Second)
		if waits.Load() != 0 {
			t.Errorf("the successor tells the pull %d times", waits.Load())
		}
	})
}

// Short-lived pull requests are reported to followers at a limited rate. Long-waiting requests add nothing to the Raft
// log, and at most maxPulls of them are reported.
func TestPullReportingIsBounded(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		var most, reports atomic.Int64
		x.watchRequests(func(_ string, q *catchup.Request) bool {
			if q.Pulls != nil {
				reports.Add(1)
				most.Store(int64(len(q.Pulls.ReplySubjects)))
			}
			return true
		})
		for c := range 10 {
			x.addReader(fmt.Sprint("C", c), true)
		}
		for n := range 1000 {
			x.send(0, api.Prefix+api.PullPrefix+"S.C0", fmt.Sprint("soon.", n), fmt.Sprintf(`{"expires":%d}`, 2*promptScanDelay))
			<-time.After(promptScanDelay)
		}
		const followers = 2
		if limit := followers * int64((time.Second+scanBurst)/streamScanCost+time.Second/scanInterval); reports.Load() > limit {
			t.Errorf("followers get %d reports in a second, want at most %d", reports.Load(), limit)
		}
		<-time.After(time.Second)
		before := x.replicas[0].Applied()
		for n := range 5000 {
			x.send(0, fmt.Sprint(api.Prefix, api.PullPrefix, "S.C", n%10), fmt.Sprint("waits.", n), "")
			synctest.Wait()
		}
		<-time.After(time.Second)
		if most.Load() != maxPulls || x.replicas[0].Applied() != before {
			t.Errorf("followers hear of %d pulls, and the log goes from %d to %d", most.Load(), before, x.replicas[0].Applied())
		}
	})
}
