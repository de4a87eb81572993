package stream

import (
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

func oneSeq(seq uint64) store.SeqSpan { return store.SeqSpan{First: seq, Last: seq} }

// Whatever the order of the removals, the history is right about a sequence or says that it does not know, and it knows
// the latest removals of each cause. [I-22]
func TestRemovalHistoryAgreesWithModel(t *testing.T) {
	type fact struct {
		cause     store.RemovalCause
		at        int64
		requester *api.RemovalRequester
		unhandled []api.UnhandledConsumer
	}
	from, to := testutil.SeedRange(6)
	for seed := from; seed < to; seed++ {
		rng := rand.New(rand.NewPCG(seed, 22))
		var h removalHistory
		var set unhandledSet
		model, byCause := map[uint64]fact{}, map[store.RemovalCause][]uint64{}
		f := fact{cause: store.CauseAck, at: 1}
		front := uint64(1)
		window := 1
		for range 20_000 {
			if rng.IntN(300) == 0 {
				f = fact{cause: []store.RemovalCause{store.CauseAck, store.CauseMaxMsgsPerSubject, store.CauseDelete}[rng.IntN(3)], at: f.at}
				window = []int{1, 10, 200, 50_000}[rng.IntN(4)]
				if f.cause == store.CauseDelete {
					f.requester = &api.RemovalRequester{User: []string{"a", "b"}[rng.IntN(2)]}
				}
				set.reset()
				for _, name := range []string{"x", "y"} {
					if state := []api.UnhandledState{"", "", api.UnhandledWaiting, api.UnhandledUnacknowledged}[rng.IntN(4)]; state != "" {
						f.unhandled = append(f.unhandled, api.UnhandledConsumer{Name: name, State: state})
						set.add(name, state, store.SeqRange{Last: 1 << 60})
					}
				}
			}
			f.at += rng.Int64N(int64(time.Millisecond) << (seed % 3 * 5))
			for model[front].at != 0 {
				front++
			}
			if seq := front + uint64(rng.IntN(window)); model[seq].at == 0 {
				model[seq], byCause[f.cause] = f, append(byCause[f.cause], seq)
				h.add(f.cause, oneSeq(seq), f.at, f.requester, &set)
			}
		}
		for seq := range front + 1000 {
			got, want := h.find(seq), model[seq]
			if got.RemovedBy == api.RemovedByUnknown {
				continue
			}
			earliest, latest := got.RemovedAt.UnixNano(), got.RemovedAt.UnixNano()
			if !got.RemovedAfter.IsZero() {
				earliest = got.RemovedAfter.UnixNano()
			}
			if got.UnhandledIncomplete && len(got.Unhandled) == 0 {
				want.unhandled = nil
			}
			if got.RemovedBy != apiRemovalCauses[want.cause] || want.at < earliest || want.at > latest ||
				latest-earliest > max(removalTimeResolution, (f.at-latest)/removalAgeDivisor) ||
				!reflect.DeepEqual(got.RequestedBy, want.requester) || !reflect.DeepEqual(got.Unhandled, want.unhandled) {
				t.Fatalf("seed %d: %d was removed with %+v, want %+v", seed, seq, got, want)
			}
		}
		for cause, seqs := range byCause {
			for _, seq := range seqs[max(len(seqs)-maxRemovedRanges/2, 0):] {
				if got := h.find(seq); got.RemovedBy != apiRemovalCauses[cause] {
					t.Fatalf("seed %d: the recent removal of %d is %+v", seed, seq, got)
				}
			}
			if n := cap(h.logs[cause].ranges); n > maxRemovedRanges {
				t.Fatalf("seed %d: there is room for %d ranges", seed, n)
			}
		}
	}
}

// A steady stream needs few ranges for a month, also if its workers acknowledge out of order. [I-22]
func TestSteadyRemovalsMerge(t *testing.T) {
	const n, window = 200_000, 250
	rng := rand.New(rand.NewPCG(1, 1))
	var h removalHistory
	now := int64(0)
	for base := uint64(1); base < n; base += window {
		now += int64(30 * 24 * time.Hour / (n / window))
		for _, i := range rng.Perm(window) {
			h.add(store.CauseAck, oneSeq(base+uint64(i)), now, nil, nil)
		}
	}
	if got, size := h.find(1), cap(h.logs[store.CauseAck].ranges); got.RemovedBy != api.RemovedByAck || size > maxRemovedRanges/2 {
		t.Errorf("with room for %d ranges, the first removal is %+v", size, got)
	}
}

// The replacements in a bucket displace only each other. Consumers whose names were displaced are not said to be done.
// [I-22]
func TestScatteredRemovalsDisplaceOnlyTheirCause(t *testing.T) {
	var h removalHistory
	var set unhandledSet
	h.add(store.CausePurge, store.SeqSpan{First: 1, Last: 50}, 1, nil, nil)
	for i := range uint64(10 * maxRemovedRanges) {
		set.reset()
		for j := range 10 {
			set.add("c", api.UnhandledWaiting, store.SeqRange{First: uint64(j), Last: 1<<60 + i})
		}
		h.add(store.CauseMaxMsgsPerSubject, oneSeq(100+100*i), int64(2+i), nil, &set)
	}
	const last = 100 * 10 * maxRemovedRanges
	if got := h.find(7); got.RemovedBy != api.RemovedByPurge {
		t.Errorf("the purge is now %+v", got)
	}
	if got := h.find(100); got.RemovedBy != api.RemovedByUnknown {
		t.Errorf("the first replacement is %+v", got)
	}
	if got := h.find(last - 100*500); got.RemovedBy != api.RemovedByMaxMsgsPerSubject || got.Unhandled != nil || !got.UnhandledIncomplete {
		t.Errorf("an earlier replacement is %+v", got)
	}
	if got := h.find(last); len(got.Unhandled) != 10 || got.UnhandledIncomplete {
		t.Errorf("the last replacement is %+v", got)
	}
}

// BenchmarkRemovalHistory measures what one removal costs, at a million removals a second.
func BenchmarkRemovalHistory(b *testing.B) {
	for name, seqAt := range map[string]func(i uint64) uint64{
		"in order":     func(i uint64) uint64 { return i },
		"out of order": func(i uint64) uint64 { return i&^1023 | i*397&1023 },
		"scattered":    func(i uint64) uint64 { return i * 0x9E3779B97F4A7C15 >> 24 },
	} {
		b.Run(name, func(b *testing.B) {
			var h removalHistory
			for i := uint64(1); b.Loop(); i++ {
				h.add(store.CauseAck, oneSeq(seqAt(i)), int64(i)*int64(time.Microsecond), nil, nil)
			}
		})
	}
}

// A filtered consumer that is behind loses only some messages of a large removal. That must not cost the cause.
func TestHistoryKeepsTheCauseWhenConsumersAlternate(t *testing.T) {
	const last = 1_000_000
	var h removalHistory
	var lost unhandledSet
	lost.add("C", api.UnhandledWaiting, store.SeqRange{Last: last})
	for seq := uint64(1); seq <= last; seq++ {
		var unhandled *unhandledSet
		if seq%16 == 0 {
			unhandled = &lost
		}
		h.add(store.CauseMaxBytes, store.SeqSpan{First: seq, Last: seq}, 1, nil, unhandled)
	}
	for seq := uint64(16); seq <= last; seq += 16 * 97 {
		r := h.find(seq)
		if r.RemovedBy != api.RemovedByMaxBytes || (len(r.Unhandled) == 0 && !r.UnhandledIncomplete) {
			t.Fatalf("message %d: %+v", seq, r)
		}
	}
	if r := h.find(last); len(r.Unhandled) != 1 {
		t.Errorf("the last message: %+v", r)
	}
}

// A full history does not delay the news of the next purge, and constant news cannot flood the log. [I-91]
func TestOutcomesMayComeInBursts(t *testing.T) {
	b := newRemovalBench(t, api.StreamConfig{})
	b.replicate(t)
	s := b.stream
	for i := range uint64(maxRemovedRanges) {
		s.remover.history.add(store.CauseMaxBytes, oneSeq(100*i+1), 1, nil, nil)
	}
	propose := func() (pause time.Duration) {
		s.proposeOutcomes()
		s.stageOutcomes()
		return time.Duration(s.outcomesSchedule.pausedUntil - s.clock.Real.Now())
	}
	if pause := propose(); pause != minOutcomesPause {
		t.Errorf("the first pause is %v", pause)
	}
	for range 100 {
		propose()
	}
	if pause := propose(); pause < time.Minute {
		t.Errorf("the pause after a hundred proposals is %v", pause)
	}
}
