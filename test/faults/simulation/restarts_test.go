package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// restartLimit is how soon after the start of its servers a stream must acknowledge publishes again.
const restartLimit = 3 * time.Second

// restartCase says which replicas of a stream are restarted at once, while a client publishes through another.
type restartCase struct {
	name      string
	replicas  int
	followers int
	hasLeader bool // the leader is restarted too
	isTwice   bool // they are restarted again while they recover

	moreStreams int // that recover on the same servers
}

var restartCases = []restartCase{
	{name: "both followers", replicas: 3, followers: 2},
	{name: "both followers twice", replicas: 3, followers: 2, isTwice: true},
	{name: "two servers of many streams", replicas: 3, followers: 2, moreStreams: 11},
	{name: "one follower twice", replicas: 3, followers: 1, isTwice: true},
	{name: "leader and follower", replicas: 3, followers: 1, hasLeader: true},
	{name: "three of four followers", replicas: 5, followers: 3},
	{name: "four followers", replicas: 5, followers: 4},
	{name: "leader and two of four followers", replicas: 5, followers: 2, hasLeader: true},
}

// [JC-59]
func TestMemoryStreamResumesAfterRestarts(t *testing.T) {
	for _, c := range restartCases {
		t.Run(c.name, func(t *testing.T) { c.run(t, "memory", nil) })
	}
}

// [JC-80]
func TestFileStreamResumesAfterPowerFailures(t *testing.T) {
	for _, c := range restartCases {
		t.Run(c.name, func(t *testing.T) { c.run(t, "file", rand.New(rand.NewPCG(1, 1))) })
	}
}

func (c restartCase) run(t *testing.T, storage string, power *rand.Rand) {
	w := simulate(t, scriptedPlan(c.replicas, roundPlan{}), func(w *world) {
		r := newRound(w, 0)
		var streams []string
		for i := range 1 + c.moreStreams {
			name := fmt.Sprint("S", i)
			streams = append(streams, name)
			r.mustSend(apiRequest("STREAM.CREATE."+name, object{"name": name, "storage": storage, "num_replicas": c.replicas}), 0)
		}
		// The leader still leads after the short outages, and has stepped down after the long ones.
		for i, outage := range []time.Duration{0, 130 * time.Millisecond, 700 * time.Millisecond, 1500 * time.Millisecond, 4 * time.Second} {
			seq := uint64(2*i + 2)
			for _, name := range streams {
				r.mustSend(numberedMsg(name, seq-1), 0)
			}
			w.awaitHealth()
			w.sleep(time.Second)
			victims, survivor := c.chooseVictims(r, streams[0])
			nc := survivor.process.Load().app.Load()
			w.restartAtOnce(victims, power, func() {
				for _, name := range streams {
					_ = nc.PublishMsg(numberedMsg(name, seq)) // a leader cannot commit this without the others
				}
				w.sleep(outage)
			})
			if c.isTwice {
				w.sleep(outage/4 + 200*time.Millisecond)
				w.restartAtOnce(victims, power, func() {})
			}
			began := time.Now()
			for _, name := range streams {
				w.retry(func() error {
					_, err := nc.RequestMsg(numberedMsg(name, seq), 250*time.Millisecond)
					return err
				})
				r.mustSend(numberedMsg(name, seq), 0)
			}
			if took := time.Since(began); took > restartLimit {
				t.Errorf("after an outage of %v, publishes fail for %v", outage, took)
			}
			for _, name := range streams {
				if n := r.mustSend(apiRequest("STREAM.INFO."+name, nil), 0).State.Messages; n != seq {
					w.fail("%s has %d messages, want %d", name, n, seq)
				}
			}
		}
	})
	if w.failure != nil {
		t.Errorf("%v\n\n%s", w.failure, w.story.tellAll())
	}
}

// numberedMsg returns a message that is stored once, however often it is sent.
func numberedMsg(subject string, n uint64) *nats.Msg {
	m := nats.NewMsg(subject)
	m.Header.Set(nats.MsgIdHdr, fmt.Sprint(n))
	return m
}

func (c restartCase) chooseVictims(r *round, stream string) (victims []*machine, survivor *machine) {
	name := r.mustSend(apiRequest("STREAM.INFO."+stream, nil), 0).Cluster.Leader
	i := max(0, slices.IndexFunc(r.machines, func(m *machine) bool { return m.name == name }))
	leader := r.machines[i]
	followers := slices.Delete(slices.Clone(r.machines), i, i+1)
	if c.hasLeader {
		return append(followers[:c.followers:c.followers], leader), followers[c.followers]
	}
	return followers[:c.followers], leader
}

// restartAtOnce kills the machines, or cuts their power if power is not nil. It starts them again after
// meanwhile has returned.
func (w *world) restartAtOnce(machines []*machine, power *rand.Rand, meanwhile func()) {
	for _, m := range machines {
		m.process.Load().die("in the script", power)
	}
	meanwhile()
	for _, m := range machines {
		old := m.process.Load()
		if old.endSilence != nil {
			w.restorePower(old)
		}
		m.newProcess(old.diskLeft).start()
	}
}
