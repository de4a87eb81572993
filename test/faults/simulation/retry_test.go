package simulation

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

const numJobs = 120

// Messages fail and are retried while the faults and step-downs of a plan happen. None that has failed is forgotten,
// none that was acknowledged comes back, and the other consumer gets none again. [J-183] [J-184]
func TestRetriesUnderFaults(t *testing.T) {
	from, to := testutil.SeedRange(seedsInCI)
	for seed := from; seed < to; seed++ {
		t.Run(fmt.Sprintf("MIDGE_SEED=%d", seed), func(t *testing.T) {
			numRetried := 0
			w := simulate(t, newPlan(seed), func(w *world) {
				for i := 0; i < len(w.plan.rounds) && !w.hasFailed(); i++ {
					r := &retryRound{round: newRound(w, i), random: rand.New(rand.NewPCG(seed, uint64(i)))}
					r.run()
					numRetried += r.numRetried
				}
			})
			for _, err := range w.check() {
				t.Error(err)
			}
			if numRetried == 0 {
				t.Error("no retry was delivered during the faults")
			}
		})
	}
}

// retryRound has the consumer "worker", whose messages often fail, and "other", which has acknowledged all.
type retryRound struct {
	*round
	stream string

	mu         sync.Mutex
	random     *rand.Rand
	hasAck     [numJobs + 1]bool // one was sent
	isAcked    [numJobs + 1]bool // and the server has confirmed it
	numRetried int
}

const workerMaxDeliver = 2

func (r *retryRound) run() {
	r.stream = r.names[messageLog]
	r.prepare()
	var events sync.WaitGroup
	after := func(at time.Duration, event func()) {
		events.Go(func() {
			r.sleep(at)
			event()
		})
	}
	for _, m := range r.plan.moves {
		after(m.at, func() { r.moveLeaders(m) })
	}
	for _, f := range r.plan.faults {
		after(f.at, func() { r.inject(f) })
	}
	end := time.Now().Add(roundDuration)
	for _, m := range r.machines {
		events.Go(func() {
			for ; time.Now().Before(end) && !r.hasFailed(); r.sleep(150 * time.Millisecond) {
				r.act(m.process.Load().app.Load())
			}
		})
	}
	events.Wait()
	r.sleep(afterFaults)
	r.awaitHealth()
	r.checkEnd()
	r.mustSend(apiRequest("STREAM.DELETE."+r.stream, nil), streamNotFound)
}

func (r *retryRound) firstConn() *nats.Conn { return r.machines[0].process.Load().app.Load() }

func (r *retryRound) prepare() {
	retention := pick(r.random, "limits", "interest")
	r.story.note("round %d begins, with %d replicas and %s retention", r.number, r.plan.replicas[messageLog], retention)
	r.mustSend(apiRequest("STREAM.CREATE."+r.stream, object{"name": r.stream, "num_replicas": r.plan.replicas[messageLog], "retention": retention}), 0)
	for name, config := range map[string]object{
		"worker": {"max_deliver": workerMaxDeliver, "ack_wait": time.Second, "max_ack_pending": 10}, "other": {"ack_wait": time.Hour},
	} {
		config["durable_name"], config["ack_policy"] = name, "explicit"
		r.mustSend(apiRequest("CONSUMER.CREATE."+r.stream+"."+name, object{"stream_name": r.stream, "config": config}), 0)
	}
	for seq := 1; seq <= numJobs; seq++ {
		r.mustSend(&nats.Msg{Subject: r.stream, Data: fmt.Append(nil, seq)}, 0)
		if m, _ := r.pull(r.firstConn(), "other"); m == nil || m.AckSync() != nil {
			r.fail("the other consumer cannot handle message %d", seq)
		}
	}
}

// pull returns the next message of a consumer, or nil.
func (r *retryRound) pull(nc *nats.Conn, consumer string) (*nats.Msg, acksubject.Numbers) {
	m, err := nc.Request(api.Prefix+"CONSUMER.MSG.NEXT."+r.stream+"."+consumer, []byte(`{"no_wait":true}`), time.Second)
	if err != nil {
		return nil, acksubject.Numbers{}
	}
	n, isDelivery := acksubject.Parse([]byte(m.Reply))
	if !isDelivery {
		return nil, n
	}
	if string(m.Data) != fmt.Sprint(n.StreamSeq) {
		r.fail("message %d has the payload %q", n.StreamSeq, m.Data)
	}
	return m, n
}

// act asks for a retry, or handles a message in some way.
func (r *retryRound) act(nc *nats.Conn) {
	if nc == nil {
		return
	}
	r.mu.Lock()
	body := pick(r.random, "+ACK", "-NAK", "-NAK", "-NAK", "+TERM", "", "retry")
	first := 1 + r.random.Uint64N(numJobs)
	request := pick(r.random, object{"all": true}, object{"ranges": []api.SeqRange{{first, first + 20}}})
	r.mu.Unlock()
	if body == "retry" {
		r.story.note("retry %v: %s", request, r.send(nc, apiRequest(api.RetryPrefix+r.stream+".worker", request)).problem)
	} else {
		r.handleNext(nc, body)
	}
}

// handleNext answers the worker's next message with body, or not at all if that is empty. It returns its numbers.
func (r *retryRound) handleNext(nc *nats.Conn, body string) acksubject.Numbers {
	r.mu.Lock()
	wasAcked := r.isAcked
	r.mu.Unlock()
	m, n := r.pull(nc, "worker")
	if m == nil {
		return acksubject.Numbers{}
	}
	if wasAcked[n.StreamSeq] && r.faults.wasCalmSince(time.Now()) { // a leader that is cut off may still deliver
		r.fail("message %d comes again after its acknowledgement", n.StreamSeq)
	}
	var err error
	if body != "" {
		_, err = nc.Request(m.Reply, []byte(body), time.Second)
	}
	r.story.note("delivery %d of message %d gets %q: %v", n.Deliveries, n.StreamSeq, body, err)
	r.mu.Lock()
	defer r.mu.Unlock()
	if body == "+ACK" {
		r.hasAck[n.StreamSeq] = true
		r.isAcked[n.StreamSeq] = r.isAcked[n.StreamSeq] || err == nil
	}
	if n.Deliveries > workerMaxDeliver {
		r.numRetried++
	}
	return n
}

func (r *retryRound) ask(subject string, body object, into any) {
	r.retry(func() error {
		m, err := r.firstConn().RequestMsg(apiRequest(subject, body), requestTimeout)
		if err != nil {
			return err
		}
		var resp api.Response
		if json.Unmarshal(m.Data, &resp) == nil && resp.Error != nil {
			return resp.Error
		}
		return json.Unmarshal(m.Data, into)
	})
}

// drain answers the worker's messages with body until none is left, and returns those that have then failed.
func (r *retryRound) drain(body string) (failed []api.FailedMessage, delivered []uint64) {
	r.retry(func() error {
		for n := r.handleNext(r.firstConn(), body); n.StreamSeq != 0; n = r.handleNext(r.firstConn(), body) {
			delivered = append(delivered, n.StreamSeq)
		}
		var info api.ConsumerInfo
		r.ask("CONSUMER.INFO."+r.stream+".worker", nil, &info)
		if info.NumAckPending > 0 || info.NumPending > 0 {
			return fmt.Errorf("%d messages are unacknowledged, and %d wait", info.NumAckPending, info.NumPending)
		}
		return nil
	})
	var list api.FailedResponse
	r.ask(api.FailedPrefix+r.stream+".worker", object{"limit": numJobs}, &list)
	return list.Failed, delivered
}

// checkEnd lets all that is left fail, compares the list with the acknowledgements, and repairs its messages.
func (r *retryRound) checkEnd() {
	failed, _ := r.drain("-NAK")
	var stored []uint64
	for seq := uint64(1); seq <= numJobs; seq++ {
		i := slices.IndexFunc(failed, func(m api.FailedMessage) bool { return m.Seq == seq })
		switch {
		case i < 0 && !r.hasAck[seq]:
			r.fail("message %d is forgotten", seq)
		case i >= 0 && (r.isAcked[seq] || failed[i].Retrying):
			r.fail("%+v is listed; it was acknowledged: %t", failed[i], r.isAcked[seq])
		case i >= 0 && failed[i].Stored:
			stored = append(stored, seq)
		}
	}
	r.ask(api.RetryPrefix+r.stream+".worker", object{"all": true}, new(api.RetryResponse))
	left, delivered := r.drain("+ACK")
	if !slices.Equal(delivered, stored) || len(left) != len(failed)-len(stored) {
		r.fail("the last retry delivers %v and leaves %+v, but the stored ones were %v", delivered, left, stored)
	}
	var other api.ConsumerInfo
	r.ask("CONSUMER.INFO."+r.stream+".other", nil, &other)
	if m, _ := r.pull(r.firstConn(), "other"); m != nil || other.Delivered.Consumer != numJobs || other.NumPending > 0 {
		r.fail("the other consumer gets messages again: %+v", other)
	}
}
