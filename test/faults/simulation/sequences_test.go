package simulation

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// sequenceRound publishes to a memory stream with a mirror, while any number of servers restart at once. Messages may
// be lost then, so Porcupine's models do not apply. But each sequence is acknowledged for one message, sequences only
// grow, and the mirror gets all that the stream keeps. [JC-59]
type sequenceRound struct {
	*round
	random *rand.Rand

	mu      sync.Mutex // guards the fields below
	tokens  map[uint64]string
	highest uint64 // of the acknowledged sequences
}

const memoryName, mirrorName = "MEMORY", "MIRROR"

// runSequenceRound has random numbers of its own, so the rest of a seed's plan is the same without it.
func (w *world) runSequenceRound() {
	r := &sequenceRound{round: &round{world: w}, random: rand.New(rand.NewPCG(w.plan.seed, 59)), tokens: make(map[uint64]string)}
	replicas := pick(r.random, 1, 2, 3, 3, 3, w.plan.servers)
	w.story.note("the round of sequences begins, with %d replicas", replicas)
	r.mustSend(apiRequest("STREAM.CREATE."+memoryName, object{"name": memoryName, "storage": "memory", "num_replicas": replicas}), 0)
	r.mustSend(apiRequest("STREAM.CREATE."+mirrorName, object{"name": mirrorName, "num_replicas": 3, "mirror": object{"name": memoryName}}), 0)
	var events sync.WaitGroup
	schedule := func(at time.Duration, event func()) {
		events.Go(func() {
			w.sleep(at)
			if !w.hasFailed() {
				event()
			}
		})
	}
	for at := anyTime(r.random) / 10; at < roundDuration; at += between(r.random, time.Millisecond, 500*time.Millisecond) {
		server := r.random.IntN(w.plan.servers)
		schedule(at, func() { r.publish(server, fmt.Sprint("at", at)) })
	}
	for _, f := range r.drawFaults() {
		schedule(f.at, func() { w.inject(f) })
	}
	events.Wait()
	w.sleep(afterFaults)
	w.awaitHealth()
	r.compareWithMirror()
}

// drawFaults returns waves in each of which one server may be cut off, and most others are killed meanwhile.
func (r *sequenceRound) drawFaults() (faults []fault) {
	for range 1 + r.random.IntN(3) {
		at, servers := anyTime(r.random)*3/4, r.random.Perm(r.world.plan.servers)
		killAt := at + between(r.random, time.Millisecond, 8*time.Second)
		if r.random.IntN(3) != 0 {
			faults = append(faults, fault{at: at, lasts: killAt - at + between(r.random, time.Second, 6*time.Second), kind: stallServer, server: servers[0]})
			servers = servers[1:]
		}
		for _, server := range servers {
			f := fault{at: killAt, lasts: between(r.random, 100*time.Millisecond, 3*time.Second), server: server}
			f.kind = pick(r.random, kill, kill, powerFailure)
			f.diskSeed = r.random.Uint64()
			for range pick(r.random, 1, 1, 2) {
				f.diskOps = append(f.diskOps, between(r.random, 1, 200))
			}
			if r.random.IntN(6) != 0 {
				faults = append(faults, f)
			}
		}
	}
	return faults
}

// publish sends a message once, and returns its sequence, or 0 without an acknowledgement.
func (r *sequenceRound) publish(server int, token string) uint64 {
	r.mu.Lock()
	before := r.highest
	r.mu.Unlock()
	seq := r.send(r.machines[server].process.Load().app.Load(), newMessage(memoryName, step{token: token})).Seq
	if seq == 0 {
		return 0
	}
	r.story.note("%s has the sequence %d", token, seq)
	r.mu.Lock()
	defer r.mu.Unlock()
	if other := r.tokens[seq]; other != "" {
		r.fail("the sequence %d is acknowledged for %s and for %s", seq, other, token)
	} else if seq < before {
		r.fail("%s gets the sequence %d, after %d", token, seq, before)
	}
	r.tokens[seq] = token
	r.highest = max(r.highest, seq)
	return seq
}

// compareWithMirror checks that the mirror has each message of the stream, and no other under an acknowledged sequence.
func (r *sequenceRound) compareWithMirror() {
	var last uint64
	r.retry(func() error {
		last = r.publish(0, fmt.Sprint("last", time.Now().UnixNano()))
		if last == 0 {
			return fmt.Errorf("%s takes no message", memoryName)
		}
		return nil
	})
	r.retry(func() error {
		if got := r.mustSend(apiRequest("STREAM.INFO."+mirrorName, nil), 0).State.LastSeq; got < last {
			return fmt.Errorf("the mirror is at %d of %d", got, last)
		}
		return nil
	})
	read := func(stream string, seq uint64) string {
		return tokenOf(r.mustSend(apiRequest("STREAM.MSG.GET."+stream, object{"seq": seq}), messageNotFound).Message.Data)
	}
	for seq, token := range r.tokens {
		kept, copied := read(memoryName, seq), read(mirrorName, seq)
		isWrong := (kept != "" && kept != token) || (copied != "" && copied != token)
		if isWrong || (kept != "" && copied == "") {
			r.fail("the sequence %d of %s has %q in the stream, and %q in its mirror", seq, token, kept, copied)
		}
	}
}

// TestSequences runs only the round of sequences, which takes a fraction of a seed's time.
func TestSequences(t *testing.T) {
	from, to := testutil.SeedRange(6)
	for seed := from; seed < to; seed++ {
		w := simulate(t, newPlan(seed), (*world).runSequenceRound)
		for _, err := range w.check() {
			t.Errorf("seed %d: %v", seed, err)
			w.story.save(t, fmt.Sprint("sequences-", seed))
		}
	}
}
