package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness/simserver"
)

const (
	// maxClockError is how far a server's clock may be off. Two clocks then differ by less than the streams' duplicate
	// window.
	maxClockError = 25 * time.Minute
	// inactiveThreshold is longer than a round, so a consumer that it deletes shows in the consumer's history.
	inactiveThreshold = 5 * time.Minute
	lockTTL           = 2 * time.Second
)

// clockStep sets a server's wall clock. It keeps its error until the next step, also through restarts.
type clockStep struct {
	at, ahead time.Duration
	server    int
}

// lock is a message with a TTL.
type lock struct {
	at     time.Duration
	server int
}

// withClockSteps adds steps of the clocks, and locks that have to expire in spite of them. It has random numbers of its
// own, so the rest of a seed's plan is the same without it.
func (p *plan) withClockSteps() *plan {
	r := rand.New(rand.NewPCG(p.seed, 1))
	drawError := func() time.Duration {
		return pick[time.Duration](r, -1, 0, 1) * pick(r, maxClockError, between(r, time.Millisecond, maxClockError))
	}
	for i := range p.rounds {
		round := &p.rounds[i]
		for server := range p.servers {
			round.clocks = append(round.clocks, clockStep{0, drawError(), server}, clockStep{anyTime(r), drawError(), server})
		}
		for range 10 {
			round.locks = append(round.locks, lock{anyTime(r), r.IntN(p.servers)})
		}
	}
	return p
}

func (m *machine) readWallClock(t time.Time) int64 { return t.UnixNano() + m.clockError.Load() }

func (w *world) setClock(m *machine, ahead time.Duration) {
	w.story.note("the clock of %s is set %v ahead", m.name, ahead)
	m.clockError.Store(int64(ahead))
}

// takeLock publishes a lock. Whether that succeeds does not matter.
func (r *round) takeLock(l lock) {
	m := nats.NewMsg(r.names[withConsumer])
	m.Header.Set("Nats-TTL", lockTTL.String())
	r.send(r.machines[l.server].process.Load().app.Load(), m)
}

// awaitExpiryOfLocks fails the run if a lock stays. [J-171]
func (r *round) awaitExpiryOfLocks() {
	if len(r.plan.locks) == 0 {
		return
	}
	r.retry(func() error {
		if n := r.countMessages(r.names[withConsumer]); n > 0 {
			return fmt.Errorf("%d messages with a TTL of %v have not expired", n, lockTTL)
		}
		return nil
	})
}

func (r *round) countMessages(stream string) uint64 {
	return r.mustSend(apiRequest("STREAM.INFO."+stream, nil), 0).State.Messages
}

// A follower keeps message ids for the duplicate window, whichever clock is stepped. [J-170]
func TestFollowerKeepsMessageIDsThroughClockSteps(t *testing.T) {
	const window = 20 * time.Second
	// Each case lists how far the clocks of the leader and of its successor are ahead, from one publish to the next.
	for name, clocks := range map[string][][2]time.Duration{
		"leader forward":           {{0, 0}, {time.Hour, 0}, {0, 0}},
		"leader back":              {{0, 0}, {-time.Hour, 0}, {-time.Hour, 0}},
		"leader back, then right":  {{0, 0}, {-time.Hour, 0}, {0, 0}},
		"follower forward":         {{0, 0}, {0, time.Hour}},
		"both forward, then right": {{0, 0}, {time.Hour, time.Hour}, {0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			runScenario(t, func(r *round) {
				r.mustSend(apiRequest("STREAM.CREATE.S", object{"name": "S", "subjects": []string{"s"}, "num_replicas": 3, "duplicate_window": window}), 0)
				first := r.findLeaderOfS()
				next := (first + 1) % len(r.machines)
				isDuplicate := func(id int) bool {
					return r.mustSend(&nats.Msg{Subject: "s", Header: nats.Header{nats.MsgIdHdr: {fmt.Sprint(id)}}}, 0).Duplicate
				}
				for id, ahead := range clocks {
					r.setClock(r.machines[first], ahead[0])
					r.setClock(r.machines[next], ahead[1])
					isDuplicate(id)
					r.sleep(2 * time.Second)
				}
				r.moveLeaderOfS(next)
				for id := range clocks {
					if !isDuplicate(id) {
						r.fail("id %d is forgotten within the window", id)
					}
				}
				r.sleep(window - 2*time.Second)
				for id := range clocks {
					if isDuplicate(id) {
						r.fail("id %d is known after the window", id)
					}
				}
			})
		})
	}
}

// findLeaderOfS returns the number of the server that leads the stream S.
func (r *round) findLeaderOfS() int {
	leader := r.mustSend(apiRequest("STREAM.INFO.S", nil), 0).Cluster.Leader
	return slices.IndexFunc(r.machines, func(m *machine) bool { return m.name == leader })
}

// moveLeaderOfS makes a server the leader of the stream S.
func (r *round) moveLeaderOfS(server int) {
	r.mustSend(apiRequest("STREAM.LEADER.STEPDOWN.S", object{"placement": object{"preferred": simserver.Name(server)}}), 10005)
	r.sleep(time.Second)
	if leader := r.findLeaderOfS(); leader != server {
		r.fail("server %d leads, want %d", leader, server)
	}
}

// What a leader has stored with a clock that was ahead holds up nothing on its successor. [J-171]
func TestFormerLeadersClockWasAhead(t *testing.T) {
	runScenario(t, func(r *round) {
		const wait = 10 * time.Second
		publish := func(subject string, header nats.Header) response {
			return r.mustSend(&nats.Msg{Subject: subject, Header: header}, 0)
		}
		isDelivered := func() bool {
			m, err := r.machines[0].process.Load().app.Load().Request("$JS.API.CONSUMER.MSG.NEXT.S.C", []byte(`{"no_wait":true}`), requestTimeout)
			return err == nil && m.Reply != ""
		}
		isStored := func(subject string) bool {
			return r.mustSend(apiRequest("STREAM.MSG.GET.S", object{"last_by_subj": subject}), messageNotFound).Message.Seq > 0
		}
		r.mustSend(apiRequest("STREAM.CREATE.S", object{
			"name": "S", "subjects": []string{"s.*"}, "num_replicas": 3, "allow_msg_ttl": true, "allow_msg_schedules": true,
			"max_age": 3 * wait, "duplicate_window": wait,
		}), 0)
		r.mustSend(apiRequest("CONSUMER.CREATE.S.C", object{
			"stream_name": "S", "config": object{"durable_name": "C", "ack_policy": "explicit", "ack_wait": wait, "filter_subject": "s.job"},
		}), 0)
		first := r.findLeaderOfS()
		r.setClock(r.machines[first], 2*time.Hour)
		id := nats.Header{nats.MsgIdHdr: {"id"}}
		publish("s.job", id)
		publish("s.lock", nats.Header{"Nats-TTL": {wait.String()}})
		publish("s.plan", nats.Header{"Nats-Schedule": {"@every " + wait.String()}, "Nats-Schedule-Target": {"s.run"}})
		if !isDelivered() {
			r.fail("no first delivery")
		}

		r.moveLeaderOfS((first + 1) % len(r.machines))
		observe := func() string {
			return fmt.Sprintf("redelivered %v, locked %v, fired %v, duplicate %v",
				isDelivered(), isStored("s.lock"), isStored("s.run"), publish("s.other", id).Duplicate)
		}
		if got, want := observe(), "redelivered false, locked true, fired false, duplicate true"; got != want {
			r.fail("at once: %s; want %s", got, want)
		}
		r.sleep(wait)
		if got, want := observe(), "redelivered true, locked false, fired true, duplicate false"; got != want {
			r.fail("after %v: %s; want %s", wait, got, want)
		}
		r.sleep(2 * wait)
		if isStored("s.job") {
			r.fail("a message outlives max_age")
		}
	})
}
