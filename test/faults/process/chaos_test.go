package process_test

// The chaos_* files simulate an operator at work. A random seed determines a set-up of server processes, operations on
// its streams, accounts and servers, and the server outages ("trouble") that accompany them. After each round the
// servers have to agree with a model of what was acknowledged.
//
// The seed decides what is done, and in which order. It does not decide timing or where the servers place a stream, so
// a failure may need several runs to repeat.
//
//	go test -run Operator                                              # two short, fixed seeds
//	MIDGE_SEED=1 MIDGE_DURATION=2h go test -run Operator -timeout 0    # further seeds
//	MIDGE_SEED=1234 MIDGE_PLAN=1 go test -run Operator -v              # print a seed's plan, without servers
//
// A run fails if a server panics, gives an error that is no documented temporary refusal, or does not settle within 20
// seconds after a round. It then prints its steps, and keeps the logs and stores. CI runs only the fixed seeds,
// because a new one may find a bug that has nothing to do with the change under test. A change of the random choices
// needs new seeds in test/faults/planted.

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// Without variables the test runs usualSeeds for usualRounds each: one with configured accounts, and one with
// a full resolver, tiers, encryption, TLS and two clusters. Other seeds get longRounds.
var usualSeeds = []uint64{2657, 4592}

const (
	usualRounds = 3
	longRounds  = 8
)

// MIDGE_SEED is the first seed. MIDGE_SEEDS is the number of seeds, or MIDGE_DURATION
// the time after which no further one starts. MIDGE_ROUNDS is the length of each.
func TestOperator(t *testing.T) {
	run := func(seed uint64, rounds int) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { play(t, seed, int(number(t, "MIDGE_ROUNDS", uint64(rounds)))) })
	}
	if os.Getenv("MIDGE_SEED")+os.Getenv("MIDGE_SEEDS")+os.Getenv("MIDGE_DURATION") == "" {
		for _, seed := range usualSeeds {
			run(seed, usualRounds)
		}
		return
	}
	first := number(t, "MIDGE_SEED", 0)
	end := time.Now()
	if text := os.Getenv("MIDGE_DURATION"); text != "" {
		end = end.Add(testutil.MustIn[time.Duration](t)(time.ParseDuration(text)))
	}
	for n := uint64(0); n < number(t, "MIDGE_SEEDS", 1) || time.Now().Before(end); n++ {
		run(first+n, longRounds)
	}
}

// number returns the value of an environment variable, or otherwise if it is not set.
func number(t *testing.T, variable string, otherwise uint64) uint64 {
	if text := os.Getenv(variable); text != "" {
		return testutil.MustIn[uint64](t)(strconv.ParseUint(text, 10, 64))
	}
	return otherwise
}

// play runs one seed. With MIDGE_PLAN it only prints what the seed draws.
func play(t *testing.T, seed uint64, rounds int) {
	w := newWorld(t, seed)
	if os.Getenv("MIDGE_PLAN") != "" {
		t.Log(w.setup)
		w.draw(rounds, func(s step) { t.Log(s.text) })
		return
	}
	defer w.finish(fmt.Sprintf("MIDGE_SEED=%d MIDGE_ROUNDS=%d go test -count=1 -run TestOperator ./test/faults/process", seed, rounds))
	w.start()
	w.draw(rounds, func(s step) {
		w.note("%s", s.text)
		s.run()
		w.checkProcesses()
	})
}

// step is something that the operator does. Drawing a step changes the model, and depends on nothing but the
// seed and the steps before it. Running it brings the servers to the same state.
type step struct {
	text string
	run  func()
}

// draw passes the steps of a seed to do, one at a time. Most rounds have trouble, which begins before one
// of their first operations and lasts to their end: that is about half of all operations.
func (w *world) draw(rounds int, do func(step)) {
	for range 3 {
		if s := w.drawCreate(); s.run != nil {
			do(s)
		}
	}
	for round := range rounds {
		troubleAt := -1
		if w.rng.IntN(4) > 0 {
			troubleAt = w.rng.IntN(3)
		}
		for i := range 4 + w.rng.IntN(4) {
			if i == troubleAt {
				do(w.drawTrouble())
			}
			w.operations++
			if w.trouble != nil || time.Since(w.lastDisturbance) < time.Second {
				w.numOperationsInTrouble++
			}
			do(w.drawOperation())
			if w.devices.rng.IntN(3) == 0 {
				do(step{"a device publishes", func() { w.publishReading(w.hub.servers) }})
			}
			do(w.drawPlugStep())
		}
		do(step{fmt.Sprint("judge round ", round+1), w.judge})
	}
}

// drawOperation draws until it has an operation that the model allows.
func (w *world) drawOperation() step {
	operations := []struct {
		weight int
		draw   func() step // returns no step if there is nothing to do it to
	}{
		{6, w.drawCreate}, {2, w.drawMirror}, {3, w.drawUpdate}, {6, w.drawScale}, {4, w.drawMove}, {2, w.drawEvacuate},
		{2, w.drawStepDown}, {2, w.drawPurge}, {3, w.drawDelete}, {4, w.drawRestore},
		{6, w.drawWrite}, {1, w.drawErase}, {2, w.drawConsumer}, {4, w.drawConsume},
		{2, w.drawAddAccount}, {2, w.drawChangeAccount}, {2, w.drawDeleteAccount}, {1, w.drawExceedLimit}, {2, w.drawProbeLimit},
		{1, w.drawReload}, {2, w.drawRestart}, {1, w.drawRename}, {1, w.drawRestartAll},
	}
	var urn []func() step
	for _, op := range operations {
		for range op.weight {
			urn = append(urn, op.draw)
		}
	}
	for {
		if s := pick(w.rng, urn...)(); s.run != nil {
			return s
		}
	}
}

// pick returns one of the choices, or the zero value if there is none.
func pick[T any](rng *rand.Rand, choices ...T) (choice T) {
	if len(choices) > 0 {
		choice = choices[rng.IntN(len(choices))]
	}
	return choice
}

// filter returns the elements for which keep holds.
func filter[T any](all []T, keep func(T) bool) (kept []T) {
	for _, v := range all {
		if keep(v) {
			kept = append(kept, v)
		}
	}
	return kept
}
