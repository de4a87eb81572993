package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// The tests in this file replay faults that seeds have found, step by step.

// scriptedPlan returns the plan for one round whose streams have three replicas.
func scriptedPlan(servers int, r roundPlan) *plan {
	r.replicas = [streamKinds]int{3, 3, 3, 3}
	delays := slices.Repeat([]time.Duration{maxHealthyDelay / 2}, servers)
	return &plan{servers: servers, delays: slices.Repeat([][]time.Duration{delays}, servers), rounds: []roundPlan{r}}
}

// runScenario runs f on a healthy cluster of three servers that has the streams of a round.
func runScenario(t *testing.T, f func(r *round)) { runScenarioOn(t, 3, f) }

func runScenarioOn(t *testing.T, servers int, f func(r *round)) {
	w := simulate(t, scriptedPlan(servers, roundPlan{}), func(w *world) {
		r := newRound(w, 0)
		r.createStreams()
		w.sleep(time.Second)
		f(r)
	})
	if w.failure != nil {
		t.Errorf("%v\n\n%s", w.failure, w.story.tellAll())
	}
}

// isolate stalls the routes between some machines and the others until end is called.
func (w *world) isolate(machines ...*machine) (end func()) {
	var ends []func()
	for _, m := range machines {
		for _, other := range w.machines {
			if !slices.Contains(machines, other) {
				ends = append(ends, w.net.Stall(m.ip, other.ip), w.net.Stall(other.ip, m.ip))
			}
		}
	}
	return func() {
		for _, end := range ends {
			end()
		}
	}
}

// The publisher's server still knows the subscription of a former leader, which leads again when the copy arrives.
// [JC-120]
func TestLatePublishIsStoredOnce(t *testing.T) {
	moveAll := func(at time.Duration, to int) move {
		return move{at: at, to: to, streams: allStreams, metaLeader: true}
	}
	w := simulate(t, scriptedPlan(3, roundPlan{
		faults: []fault{{at: time.Second, lasts: 8 * time.Second, kind: stallBothWays, server: 1, peer: 2}},
		moves:  []move{moveAll(0, 2), moveAll(1200*time.Millisecond, 0), moveAll(6*time.Second, 2)},
		steps:  []step{{at: 5 * time.Second, server: 1, stream: messageLog, action: publish, token: "m"}},
	}), (*world).runRounds)
	for _, problem := range w.check() {
		t.Error(problem)
	}
}

// A leader announces a transfer and holds publishes. Its successor is elected, and stores them, before the announcement
// arrives. [JC-120]
func TestLateTransferAnnouncementStoresNothingTwice(t *testing.T) {
	const stallAt, stallLasts = 2 * time.Second, 2900 * time.Millisecond // the leader waits longer for its successor
	var steps []step
	for at := stallAt; at < stallAt+stallLasts; at += 200 * time.Millisecond {
		steps = append(steps, step{at: at, server: 1, stream: messageLog, action: publish, token: fmt.Sprint("m", at)})
	}
	// The stall must begin after the step-down is committed and before its announcement arrives, about 7 ms after the
	// request.
	for lead := 6 * time.Millisecond; lead < 9*time.Millisecond; lead += maxHealthyDelay / 4 {
		w := simulate(t, scriptedPlan(3, roundPlan{
			faults: []fault{
				{at: stallAt, lasts: stallLasts, kind: stallOneWay, peer: 1},
				{at: stallAt, lasts: stallLasts, kind: stallOneWay, peer: 2},
				{at: stallAt + time.Second, kind: resetLink, peer: 2}, // starts the election
			},
			moves: []move{{streams: allStreams, metaLeader: true}, {at: stallAt - lead, to: 1, streams: allStreams}},
			steps: steps,
		}), (*world).runRounds)
		for _, problem := range w.check() {
			t.Error(problem)
		}
	}
}

func TestConsumerInfoShowsNoUncommittedConsumer(t *testing.T) {
	runScenario(t, func(r *round) {
		r.moveLeaders(move{streams: []streamKind{withConsumer}})
		r.sleep(time.Second)
		leader := r.machines[0]
		defer r.isolate(leader)()
		nc := leader.process.Load().app.Load()
		create := r.newRequest(step{stream: withConsumer, action: createConsumer, token: "uncommitted"})
		nc.PublishRequest(create.Subject, nc.NewInbox(), create.Data)
		if info := r.send(nc, r.newRequest(step{stream: withConsumer, action: consumerInfo})); info.problem == "" {
			r.fail("a leader without a majority describes the consumer %q", info.Config.Description)
		}
	})
}

func TestServerThatIsBehindCallsNoStreamOffline(t *testing.T) {
	runScenario(t, func(r *round) {
		m := r.machines[len(r.machines)-1]
		defer r.isolate(m)()
		p := m.process.Load()
		p.die("with the commit of the assignments unsynced", rand.New(losesAllWrites{}))
		r.restorePower(p)
		p = m.newProcess(p.diskLeft)
		p.start()
		if !strings.Contains(r.story.tellAll(), r.names[bucket]+"' is offline") {
			r.fail("the server knows the assignment, so the test shows nothing")
		}
		put := newMessage(r.keySubject("a"), step{token: "x"})
		for _, request := range []*nats.Msg{put, r.newRequest(step{stream: bucket, action: streamInfo})} {
			if resp := r.send(p.app.Load(), request); resp.certainty == definite {
				r.fail("%s: %s; want a temporary refusal", request.Subject, resp.problem)
			}
		}
	})
}

// After a power failure, a server may know only the assignment of an earlier stream with its replica's name.
func TestServerThatIsBehindKeepsItsNewerReplica(t *testing.T) {
	runScenario(t, func(r *round) {
		m := r.machines[len(r.machines)-1]
		for diskSeed := range uint64(8) {
			r.mustSend(r.newRequest(step{action: deleteStream}), 0)
			r.mustSend(r.newRequest(step{action: createStream, token: "newer"}), 0)
			r.mustSend(r.newRequest(step{action: publish, token: "m"}), 0)
			r.sleep(100 * time.Millisecond)
			p := m.process.Load()
			p.die("after the stream was created again", rand.New(rand.NewPCG(diskSeed, 0)))
			r.restorePower(p)
			m.newProcess(p.diskLeft).start()
			r.awaitHealth()
		}
		if strings.Contains(r.story.tellAll(), "quarantined") {
			r.fail("the server has quarantined its replica")
		}
	})
}

// The meta leader loses power while it deletes a replica. It returns without the group's log and without knowledge of
// the commit, and hears from a stream leader that has missed the deletion.
func TestInterruptedDeleteKeepsTheJournal(t *testing.T) {
	for diskOp := 1; diskOp < 100; diskOp += 16 {
		runScenario(t, func(r *round) {
			m := r.machines[0]
			streamLeader := r.machines[1]
			third := r.machines[2]
			r.moveLeaders(move{metaLeader: true})
			r.moveLeaders(move{to: 1, streams: []streamKind{shortLived}})
			r.sleep(time.Second)
			r.mustSend(r.newRequest(step{action: publish, token: "m"}), 0)
			r.sleep(100 * time.Millisecond)

			endStall := r.net.Stall(m.ip, streamLeader.ip)
			defer r.net.Stall(third.ip, streamLeader.ip)()
			p := m.process.Load()
			p.dieAtDiskOp(diskOp, rand.New(losesAllWrites{}))
			streamLeader.process.Load().app.Load().PublishRequest(r.newRequest(step{action: deleteStream}).Subject, nats.NewInbox(), nil)
			r.sleep(100 * time.Millisecond)
			p.die("after the deletion", rand.New(losesAllWrites{}))
			defer r.isolate(third)() // or it would tell the others of the deletion
			r.restorePower(p)
			endStall()
			m.newProcess(p.diskLeft).start()
			r.sleep(3 * time.Second)
		})
	}
}

// losesAllWrites is a source of randomness with which no unsynced write survives a power failure.
type losesAllWrites struct{}

func (losesAllWrites) Uint64() uint64 { return 1 << 32 }

// createPair creates the stream P with two replicas, and returns their machines.
func (r *round) createPair(storage string) (leader, follower *machine) {
	r.mustSend(apiRequest("STREAM.CREATE.P", object{"name": "P", "num_replicas": 2, "storage": storage}), 0)
	r.sleep(3 * time.Second)
	info := r.mustSend(apiRequest("STREAM.INFO.P", nil), 0).Cluster
	for _, m := range r.machines {
		switch m.name {
		case info.Leader:
			leader = m
		case info.Replicas[0].Name:
			follower = m
		}
	}
	return leader, follower
}

// The leader of an idle stream is cut off, and its follower returns with every entry. The group must not quiesce before
// the leader has heard from it. [JC-46]
func TestCutOffLeaderRecoversWithoutTraffic(t *testing.T) {
	for away := 5200 * time.Millisecond; away < 7*time.Second; away += 330 * time.Millisecond {
		runScenario(t, func(r *round) {
			_, follower := r.createPair("file")
			end := r.isolate(follower)
			r.sleep(away)
			follower.process.Load().die("in the script", nil)
			r.sleep(500 * time.Millisecond)
			follower.newProcess(follower.process.Load().diskLeft).start()
			end()
			r.sleep(30 * time.Second)
			r.awaitHealth()
		})
	}
}

// A replica has reserved sequences for a first message that was never committed. It has lost nothing when it restarts.
// [JC-59]
func TestUncommittedMessageSkipsNoSequences(t *testing.T) {
	runScenario(t, func(r *round) {
		leader, follower := r.createPair("memory")
		end := r.isolate(follower)
		r.send(leader.process.Load().app.Load(), nats.NewMsg("P"))
		leader.process.Load().die("in the script", nil)
		r.sleep(time.Second)
		leader.newProcess(leader.process.Load().diskLeft).start()
		r.sleep(30 * time.Second) // until the stalled routes have been closed
		end()
		r.awaitHealth()
		r.mustSend(apiRequest("STREAM.LEADER.STEPDOWN.P", object{"placement": object{"preferred": leader.name}}), 0)
		if seq := r.mustSend(nats.NewMsg("P"), 0).Seq; seq > 2 {
			r.fail("the first message gets the sequence %d", seq)
		}
	})
}
