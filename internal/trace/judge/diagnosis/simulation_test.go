package diagnosis

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// workload is publishers and a worker, which fetches a batch, handles its messages one by one, and may then rest.
type workload struct {
	rate     float64       // messages that arrive in a second
	burst    int           // how many of them at a time
	backlog  int           // messages from before the consumer
	batch    int           // the most that the worker fetches
	capacity float64       // messages that it handles in a second while it works
	period   time.Duration // the least time from one fetch to the next
}

// simulate runs w for a while, and returns how often each cause was the answer from the given time on.
func (w workload) simulate(r *rand.Rand, from time.Duration) (causes map[api.Cause]int, total int) {
	const tick, ticksPerQuestion, length = 100 * time.Millisecond, 173, 45 * time.Minute
	jitter := func(d time.Duration) time.Duration { return time.Duration(float64(d) * (0.95 + r.Float64()/10)) }
	each := func(n int, perSecond float64) time.Duration {
		return jitter(time.Duration(float64(n) / perSecond * 1e9))
	}
	f := &Facts{Config: &api.ConsumerConfig{AckPolicy: api.AckExplicit, AckWait: time.Minute}, Waiting: uint64(w.backlog)}
	var progress Progress
	var counts Sample
	interval := SampleInterval(f.Config)
	var nextArrival, nextAck, lastSign, lastProgress time.Duration
	arrivals := make([]time.Duration, w.backlog) // of the waiting messages
	nextFetch := time.Duration(r.Float64() * float64(w.period))
	causes = make(map[api.Cause]int)
	for t := time.Duration(0); t < length; t += tick {
		f.Now, counts.At = now.Add(t), int64(t)
		for ; nextArrival <= t; nextArrival += each(w.burst, w.rate) {
			progress.RecordArrival(counts, interval, f.Waiting == 0 && f.Unacked == 0)
			counts.Arrived, f.Waiting = counts.Arrived+int64(w.burst), f.Waiting+uint64(w.burst)
			for range w.burst {
				arrivals = append(arrivals, t)
			}
		}
		for ; f.Unacked > 0 && nextAck <= t; nextAck += each(1, w.capacity) {
			counts.Finished, f.Unacked = counts.Finished+1, f.Unacked-1
			lastSign, lastProgress = t, t
		}
		if f.Unacked == 0 && nextFetch <= t {
			f.Unacked = min(w.batch, int(f.Waiting))
			f.Waiting -= uint64(f.Unacked)
			lastSign, arrivals = t, arrivals[f.Unacked:]
			if f.Unacked > 0 {
				lastProgress = t
			}
			nextFetch, nextAck = t+jitter(w.period), t+each(1, w.capacity)
		}
		if t >= from && t/tick%ticksPerQuestion == 0 {
			progress.Latest = counts
			f.Progress, f.IsWorkedOn = progress, f.Unacked > 0
			f.Silence, f.Waited = Silence{Client: t - lastSign, Progress: t - lastProgress}, 0
			if len(arrivals) > 0 {
				f.Waited = t - arrivals[0]
			}
			causes[Diagnose(f).Cause]++
			total++
		}
	}
	return causes, total
}

func newRand(t *testing.T) (r *rand.Rand, between func(low, high float64) float64) {
	const seed = 1
	t.Log("seed", seed)
	r = rand.New(rand.NewPCG(seed, 0))
	return r, func(low, high float64) float64 { return low + r.Float64()*(high-low) }
}

// [I-10]
func TestWorkersThatKeepUpAreHealthyAtEveryMoment(t *testing.T) {
	r, between := newRand(t)
	for i := range 80 {
		w := workload{rate: between(0.1, 20), burst: 1, batch: 1 << 20}
		switch i % 4 {
		case 0: // it takes everything now and then, at once
			w.capacity, w.period = w.rate*between(20, 500), time.Duration(between(1, 55)*1e9)
		case 1: // or needs a good part of the time for that
			w.capacity, w.period = w.rate*between(2, 20), time.Duration(between(1, 55)*1e9)
		case 2: // it works off an old backlog
			w.capacity = w.rate * between(1.5, 4)
			w.batch = 100
			w.backlog = r.IntN(2000)
		case 3: // the messages come in bursts
			w.capacity = w.rate * between(1.5, 4)
			w.batch = 100
			w.burst = 1 + int(w.rate*between(1, 200))
		}
		if causes, total := w.simulate(r, 0); causes[api.CauseHealthy] != total {
			t.Errorf("%+v: %v", w, causes)
		}
	}
}

// [I-10]
func TestSlowWorkersFallBehind(t *testing.T) {
	r, between := newRand(t)
	for i := range 40 {
		w, from := workload{rate: between(1, 20), burst: 1, batch: 1 + r.IntN(500)}, 25*time.Minute
		w.capacity = w.rate * between(0.15, 0.7)
		switch i % 4 {
		case 1:
			w.backlog = r.IntN(100_000)
		case 2: // it takes a part of the messages at once
			w.period, w.capacity = time.Duration(between(2, 30)*1e9), w.rate*100
			w.batch = 1 + int(w.rate*w.period.Seconds()*between(0.1, 0.5))
		case 3: // it needs seconds for each
			w.capacity, w.batch = between(0.02, 0.5), 1
		}
		if causes, total := w.simulate(r, from); causes[api.CauseFallingBehind] < total*95/100 {
			t.Errorf("%+v: %v", w, causes)
		}
	}
}

func TestOnlyALagThatStillGrowsCounts(t *testing.T) {
	for _, c := range []struct {
		name   string
		lags   []int64 // a sample interval apart, in each of which 100 messages arrive
		waited time.Duration
		want   bool
	}{
		{"a growing lag", []int64{0, 50, 100, 150}, time.Hour, true},
		{"its messages are young", []int64{0, 50, 100, 150}, time.Minute, false},
		{"a lag that is worked off", []int64{0, 90, 180, 270, 250, 230}, time.Hour, false},
		{"one burst", []int64{1, 1, 1, 90}, time.Hour, false},
		{"the worker has stopped", []int64{0, 100, 200, 300}, time.Hour, false},
	} {
		f := Facts{Config: new(api.ConsumerConfig), Waiting: 100, Waited: c.waited}
		p, interval := &f.Progress, SampleInterval(f.Config)
		for i, lag := range c.lags {
			p.Latest = Sample{At: int64(i) * int64(interval), Arrived: 100 * int64(i), Finished: 100*int64(i) - lag}
			p.RecordArrival(p.Latest, interval, false)
		}
		if f.isFallingBehind() != c.want {
			t.Errorf("%s: want %v", c.name, c.want)
		}
	}
}
