package replica

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
)

// withTrio runs story on three servers that all have their replica, and then stops those that still run.
func withTrio(t *testing.T, story func(t *testing.T, x *trio)) {
	synctest.Test(t, func(t *testing.T) {
		x := startTrio(t)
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

// watchRequests sets trio.asked.
func (x *trio) watchRequests(f func(server string, q *catchup.Request) bool) { x.asked.Store(&f) }

// countEnded counts how often the second and the third server tell a pull of the subject that the leader has
// changed. What the first one says is not heard, as if it were killed.
func (x *trio) countEnded(reply string) *atomic.Int64 {
	x.t.Helper()
	n := new(atomic.Int64)
	for _, b := range x.brokers[1:] {
		_, err := b.account.Handle(reply, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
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

// Two pulls wait on a leader, and one of them expires. Then the leader is gone: the next one tells the other
// to ask again, once. It does so too if only the third replica has heard of the pull. [JC-48] [JC-52]
func TestNextLeaderEndsWaitingPulls(t *testing.T) {
	for _, deaf := range []string{"nobody", "N1", "N2"} {
		withTrio(t, func(t *testing.T, x *trio) {
			x.watchRequests(func(server string, q *catchup.Request) bool {
				return server != deaf || q.Pulls == nil || q.Pulls.Collect
			})
			x.addReader("PULL", true)
			waits, expired := x.countEnded("waits"), x.countEnded("expires")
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

// Followers that have missed which pulls wait, as after a restart, are reminded. [JC-48]
func TestFollowersAreRemindedOfPulls(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		x.addReader("PULL", true)
		waits := x.countEnded("waits")
		x.watchRequests(func(string, *catchup.Request) bool { return false })
		x.send(0, pullSubject, "waits", `{"batch":1}`)
		<-time.After(pullResendInterval + time.Second)
		x.asked.Store(nil)
		x.replicas[0].Maintain()
		<-time.After(time.Second)
		x.stop(0)
		if <-time.After(10 * time.Second); waits.Load() != 1 {
			t.Errorf("the pull is told %d times", waits.Load())
		}
	})
}

// A leader that transfers leadership ends its pulls itself, and its successor does not do so again. [JC-52]
func TestPullsAreEndedOnceInAStepDown(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		x.addReader("PULL", true)
		waits := x.countEnded("waits")
		x.send(0, pullSubject, "waits", `{"batch":1}`)
		<-time.After(time.Second)
		if err := x.replicas[0].TransferLeadership("N1"); err != nil {
			t.Fatal(err)
		}
		if <-time.After(10 * time.Second); waits.Load() != 0 {
			t.Errorf("the successor tells the pull %d times", waits.Load())
		}
	})
}

// Followers hear nothing of pulls that end soon. Those that wait add nothing to the log, and
// followers hear of a bounded number.
func TestPullsCostLittle(t *testing.T) {
	withTrio(t, func(t *testing.T, x *trio) {
		var most atomic.Int64
		x.watchRequests(func(_ string, q *catchup.Request) bool {
			if q.Pulls != nil {
				most.Store(int64(len(q.Pulls.ReplySubjects)))
			}
			return true
		})
		for c := range 10 {
			x.addReader(fmt.Sprint("C", c), true)
		}
		for n := range 100 {
			x.send(0, api.Prefix+api.PullPrefix+"S.C0", fmt.Sprint("soon.", n), fmt.Sprintf(`{"expires":%d}`, scanInterval/2))
			if <-time.After(scanInterval / 4); most.Load() != 0 {
				t.Fatal("followers hear of pulls that hardly wait")
			}
		}
		<-time.After(time.Second)
		before := x.replicas[0].Applied()
		for n := range 5000 {
			x.send(0, fmt.Sprint(api.Prefix, api.PullPrefix, "S.C", n%10), fmt.Sprint("waits.", n), "")
			synctest.Wait()
		}
		if <-time.After(time.Second); most.Load() != maxPulls || x.replicas[0].Applied() != before {
			t.Errorf("followers hear of %d pulls, and the log goes from %d to %d", most.Load(), before, x.replicas[0].Applied())
		}
	})
}
