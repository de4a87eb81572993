package stream

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const rollupHeader = "NATS/1.0\r\nNats-Rollup: sub\r\n\r\n"

// newRemovalBench returns a stream on the subjects s.> that allows rollups and TTLs.
func newRemovalBench(t *testing.T, cfg api.StreamConfig) *bench {
	t.Helper()
	cfg.Name = "S"
	cfg.Subjects = []string{"s.>"}
	cfg.Storage = api.FileStorage
	cfg.AllowRollup = true
	cfg.AllowMsgTTL = true
	if err := cfg.Prepare(&api.StreamEnv{Account: api.Unlimited, MaxPayload: 1 << 20}, false); err != nil {
		t.Fatal(err)
	}
	b := newBench(t, &cfg)
	b.watch = func(*core.Msg) {}
	t.Cleanup(b.stop)
	return b
}

// run runs one turn, in which the stream gets what the client sends in do.
func (b *bench) run(do func()) { b.turn(action{do: func(*bench) { do() }}) }

// fill publishes n messages.
func (b *bench) fill(n int, header string, subject func(i int) string) {
	for from := 0; from < n; from += 500 {
		b.run(func() {
			for i := from; i < min(from+500, n); i++ {
				b.publish(subject(i), "", header, "x")
			}
		})
	}
}

// addPushConsumer adds a consumer that delivers up to maxPending messages, which nobody acknowledges.
func (b *bench) addPushConsumer(t *testing.T, cfg api.ConsumerConfig, maxPending int) *consumer.Consumer {
	t.Helper()
	cfg.AckPolicy = api.AckExplicit
	cfg.DeliverSubject = "push"
	cfg.MaxAckPending = maxPending
	cfg.AckWait = 1000 * time.Hour
	if err := cfg.Prepare(&api.ConsumerEnv{Stream: b.stream.Config()}, false); err != nil {
		t.Fatal(err)
	}
	c, err := b.stream.AddConsumer(cfg.Durable, &cfg)
	if err != nil {
		t.Fatal(err)
	}
	b.deliver()
	return c
}

// readCounter is a store that counts reads and searches.
type readCounter struct {
	store.TimedStream
	reads int
}

func (r *readCounter) Load(seq uint64, into *store.Record) error {
	r.reads++
	return r.TimedStream.Load(seq, into)
}

func (r *readCounter) Next(f *store.Filter, from uint64, into *store.Record) (uint64, error) {
	r.reads++
	return r.TimedStream.Next(f, from, into)
}

func (r *readCounter) NumPending(f *store.Filter, from uint64) uint64 {
	r.reads++
	return r.TimedStream.NumPending(f, from)
}

// Removals read nothing on behalf of consumers, and allocate no more beside many pending messages or many consumers.
func TestRemovalCostIgnoresPendingMessages(t *testing.T) {
	const removals = 50
	key := func(i int) string { return fmt.Sprint("s.key.", i%5) }
	for name, c := range map[string]struct {
		cfg    api.StreamConfig
		remove func(b *bench)
	}{
		"rollup":            {remove: func(b *bench) { b.fill(removals, rollupHeader, key) }},
		"per-subject limit": {api.StreamConfig{MaxMsgsPerSubject: 1}, func(b *bench) { b.fill(removals, "", key) }},
		"limit":             {api.StreamConfig{MaxMsgs: 600}, func(b *bench) { b.fill(removals, "", key) }},
		"expiry": {remove: func(b *bench) {
			b.fill(removals, "NATS/1.0\r\nNats-TTL: 1\r\n\r\n", key)
			<-time.After(2 * time.Second)
			b.run(func() {})
		}},
		"delete": {remove: func(b *bench) {
			b.fill(1, "", key)
			_ = b.stream.DeleteMsg(b.stream.lastSeq, false) // the test checks that messages are removed
		}},
		"purge": {remove: func(b *bench) {
			b.fill(removals, "", key)
			b.stream.PreparePurge(store.Purge{Filter: key(1)})()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			measure := func(consumers, pendingEach int) (allocs float64, reads int) {
				synctest.Test(t, func(t *testing.T) {
					b := newRemovalBench(t, c.cfg)
					b.fill(200, "", func(i int) string { return fmt.Sprint("s.old.", i) })
					b.fill(400, "", func(i int) string { return fmt.Sprintf("s.job.%d.%d", i%consumers, i) })
					for i := range consumers {
						b.addPushConsumer(t, api.ConsumerConfig{Durable: fmt.Sprint("C", i), FilterSubject: fmt.Sprintf("s.job.%d.*", i)}, pendingEach)
					}
					watcher := b.addPushConsumer(t, api.ConsumerConfig{Durable: "BEHIND", FilterSubject: "s.key.*"}, 1)
					counter := &readCounter{TimedStream: b.stream.Messages}
					b.stream.Messages, b.stream.consumerEnv.Messages = counter, counter
					watcher.Backlog()
					counter.reads = 0
					allocs = testing.AllocsPerRun(2, func() { c.remove(b); watcher.Backlog() })
					if st := counter.State(); st.Messages == st.LastSeq {
						t.Error("no message was removed")
					}
					reads = counter.reads
					if len(b.stream.runnable) > 1 && b.stream.hasManyConsumers() {
						t.Errorf("%d consumers were woken", len(b.stream.runnable))
					}
				})
				return allocs, reads
			}
			few, fewReads := measure(1, 1)
			pending, pendingReads := measure(1, 400)
			many, manyReads := measure(200, 2)
			if max(fewReads, pendingReads, manyReads) > removals { // a few are examples for the statistics of drops
				t.Errorf("%d reads, %d beside 400 pending messages, and %d beside 200 consumers", fewReads, pendingReads, manyReads)
			}
			// The lookup among many consumers allocates for each message. The race detector empties pools at random.
			const noise = 50
			if pending > few+noise || many > few+noise+3*removals {
				t.Errorf("%.0f allocations, but %.0f beside 400 pending messages, and %.0f beside 200 consumers", few, pending, many)
			}
		})
	}
}

// Whatever removes messages, each consumer's counts are those that a new count gives, and nothing removed stays
// pending.
func TestConsumersFollowRemovals(t *testing.T) {
	from, to := testutil.SeedRange(20)
	for seed := from; seed < to; seed++ {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 49))
			b := newRemovalBench(t, api.StreamConfig{
				MaxMsgs: int64(20 + rng.IntN(60)), MaxMsgsPerSubject: int64(rng.IntN(5)), SubjectDeleteMarkerTTL: time.Duration(rng.IntN(2)) * time.Second,
			})
			subj := func(int) string { return fmt.Sprintf("s.%d.%d", rng.IntN(3), rng.IntN(4)) }
			filters := [][]string{{"s.>"}, {"s.0.*"}, {"s.1.1"}, {"s.*.2"}, {"s.2.*", "s.1.3"}}
			b.fill(30, "", subj)
			for i := range []int{6, 140}[seed%2] {
				cfg := api.ConsumerConfig{Durable: fmt.Sprint("C", i), FilterSubjects: filters[i%len(filters)]}
				if i%3 == 2 {
					cfg.DeliverPolicy = api.DeliverLastPerSubject
				}
				b.addPushConsumer(t, cfg, 1+rng.IntN(8))
			}
			for step := range 60 {
				s := b.stream
				switch rng.IntN(8) {
				case 0:
					b.fill(1+rng.IntN(3), rollupHeader, subj)
				case 1:
					b.fill(1+rng.IntN(5), "NATS/1.0\r\nNats-TTL: 2\r\n\r\n", subj)
				case 2:
					_ = s.DeleteMsg(s.lastSeq-uint64(rng.IntN(20)), false) // the message may be gone already
				case 3:
					s.PreparePurge(store.Purge{Filter: []string{"", "s.0.*", subj(0)}[rng.IntN(3)], Keep: uint64(rng.IntN(3) * 5)})()
				case 4:
					c := s.Consumer(fmt.Sprint("C", rng.IntN(2)))
					next := *c.Config()
					next.FilterSubjects = filters[rng.IntN(len(filters))]
					if err := s.UpdateConsumer(c, &next); err != nil {
						t.Fatal(err)
					}
				default:
					b.fill(1+rng.IntN(15), "", subj)
				}
				<-time.After(time.Second)
				b.run(func() {})
				if err := checkConsumerCounts(s); err != nil {
					t.Fatalf("seed %d, step %d: %v", seed, step, err)
				}
				b.deliver()
			}
		})
	}
}

func checkConsumerCounts(s *Stream) (err error) {
	for _, c := range s.consumers {
		c.State().EachPending(func(p store.Pending) bool {
			if missing := s.Messages.Load(p.StreamSeq, &s.scratch); missing != nil {
				err = fmt.Errorf("%s waits for message %d: %w", c.Name(), p.StreamSeq, missing)
			}
			return true
		})
		kept := c.Info().NumPending
		if c.Config().DeliverPolicy == api.DeliverLastPerSubject {
			continue // a new list could have older messages in the place of removed ones
		}
		if want := s.Messages.NumPending(store.NewFilter(c.Filters()...), c.NextSeq()); kept != want {
			err = fmt.Errorf("%s has num_pending %d, want %d", c.Name(), kept, want)
		}
	}
	return err
}

// longRemovalCase is a removal from a stream whose messages alternate between s.a.N and s.b.N, for N up to 9.
type longRemovalCase struct {
	cfg   api.StreamConfig
	start func(t *testing.T, s *Stream) *PurgeResult
	want  uint64 // the number of messages that are left
	size  int    // the number of messages before, if not longRemovalSize
}

const longRemovalSize = 6 * stepMessages

func purgeCase(p store.Purge, want uint64, size int) longRemovalCase {
	return longRemovalCase{start: func(_ *testing.T, s *Stream) *PurgeResult { return s.PreparePurge(p)() }, want: want, size: size}
}

func limitCase(change func(c *api.StreamConfig), want uint64) longRemovalCase {
	return longRemovalCase{want: want, start: func(t *testing.T, s *Stream) *PurgeResult {
		next := *s.Config()
		change(&next)
		if !s.isReplicated() {
			if err := s.SaveConfig(&next); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.Reconfigure(&next); err != nil {
			t.Fatal(err)
		}
		return nil
	}}
}

func rollupCase(subj string, want uint64, size int) longRemovalCase {
	return longRemovalCase{want: want, size: size, start: func(_ *testing.T, s *Stream) *PurgeResult {
		s.ingester.processPublish(&inboxItem{kind: itemPublish, subject: []byte(subj), header: []byte(rollupHeader)})
		return nil
	}}
}

var longRemovalCases = map[string]longRemovalCase{
	"filter":            purgeCase(store.Purge{Filter: "s.a.*"}, longRemovalSize/2, 0),
	"filter and keep":   purgeCase(store.Purge{Filter: "s.a.*", Keep: 7}, longRemovalSize/2+7, 0),
	"seq":               purgeCase(store.Purge{Seq: 18*stepMessages - 99}, 100, 18*stepMessages),
	"rollup":            rollupCase("s.a.0", 19*(stepMessages+100)+1, 20*(stepMessages+100)),
	"wildcard rollup":   rollupCase("s.a.*", longRemovalSize/2+1, 0),
	"max_msgs":          limitCase(func(c *api.StreamConfig) { c.MaxMsgs = 100 }, 100),
	"max_bytes":         limitCase(func(c *api.StreamConfig) { c.MaxBytes = 100 * int64(store.FileMsgBytes(5, 0, 1)) }, 100),
	"per-subject limit": limitCase(func(c *api.StreamConfig) { c.MaxMsgsPerSubject = 3 }, 60),
	"interest": {cfg: api.StreamConfig{Retention: api.InterestRetention}, want: longRemovalSize / 2, start: func(t *testing.T, s *Stream) *PurgeResult {
		if err := s.DeleteConsumer(s.Consumer("A")); err != nil {
			t.Fatal(err)
		}
		return nil
	}},
}

func alternatingSubject(i int) string { return fmt.Sprintf("s.%c.%d", 'a'+i%2, i/2%10) }

// newFilledBench returns the stream of a longRemovalCase. Its consumers A and B have one pending message each.
func newFilledBench(t *testing.T, c longRemovalCase) *bench {
	t.Helper()
	b := newRemovalBench(t, c.cfg)
	b.addPushConsumer(t, api.ConsumerConfig{Durable: "A", FilterSubject: "s.a.*"}, 1)
	b.addPushConsumer(t, api.ConsumerConfig{Durable: "B", FilterSubject: "s.b.*"}, 1)
	b.fill(max(c.size, longRemovalSize), "", alternatingSubject)
	b.deliver()
	return b
}

// finishSteps runs the remaining steps of the long removals, and checks their size and the result.
func (b *bench) finishSteps(t *testing.T, want uint64) {
	t.Helper()
	s := b.stream
	for s.hasRemovalWork() {
		before := s.Messages.State().Messages
		s.continueRemovals()
		if n := before - s.Messages.State().Messages; n > 8*stepMessages || (n > stepMessages && s.lastSeq <= longRemovalSize+2) {
			t.Fatalf("one step has removed %d messages", n)
		}
	}
	if err := errors.Join(b.commit(), checkConsumerCounts(s)); err != nil {
		t.Fatal(err)
	}
	for _, replica := range append(b.replicas[:], s) {
		if replica == nil {
			continue
		}
		if got := replica.Messages.State().Messages; got != want {
			t.Errorf("%d messages are left, want %d", got, want)
		}
		if names := replica.Messages.Consumers(); slices.ContainsFunc(names, store.IsSourceCursor) {
			t.Errorf("the store still has %q", names)
		}
	}
}

// A long removal serves publishes between its steps, and a request sees the stream only after the last step.
func TestLongRemovalGoesInSteps(t *testing.T) {
	for name, c := range longRemovalCases {
		t.Run(name, func(t *testing.T) {
			b := newFilledBench(t, c)
			s, want := b.stream, c.want
			var result *PurgeResult
			b.run(func() { b.call(func() { result = c.start(t, s) }) })
			var recorded uint64 // with the request, for a later leader's response
			if result != nil {
				recorded = result.NumPurged()
			}
			s.continueRemovals()
			acks, seen := 0, uint64(0)
			b.watch = func(m *core.Msg) {
				if strings.Contains(string(m.Payload()), `"seq"`) {
					acks++
				}
			}
			b.run(func() {
				b.call(func() { seen = s.Messages.State().Messages })
				b.publish("s.b.1", "_INBOX.1", "", "x")
			})
			if acks != 1 || seen != 0 || len(s.remover.longRemovals) == 0 || s.isStoreCommitted() {
				t.Fatalf("during %d removals, %d publishes were acknowledged and a request saw %d messages", len(s.remover.longRemovals), acks, seen)
			}
			if s.Config().MaxMsgs <= 0 && s.Config().MaxBytes <= 0 && s.Config().MaxMsgsPerSubject <= 0 {
				want++
			}
			b.finishSteps(t, want)
			if seen != want {
				t.Errorf("the request saw %d messages, want %d", seen, want)
			}
			if result == nil {
				return
			}
			if n, err := result.Wait(); err != nil || n != s.lastSeq-want || recorded != n {
				t.Errorf("purged %d, recorded %d, %v; want %d", n, recorded, err, s.lastSeq-want)
			}
		})
	}
}

// A long removal that has begun is finished after a crash, and by another leader.
func TestLongRemovalIsResumed(t *testing.T) {
	for name, c := range longRemovalCases {
		begin := func(t *testing.T, b *bench) {
			b.run(func() { b.call(func() { c.start(t, b.stream) }) })
			b.stream.continueRemovals()
			if err := b.commit(); err != nil || len(b.stream.remover.longRemovals) == 0 {
				t.Fatalf("%d removals are unfinished, %v", len(b.stream.remover.longRemovals), err)
			}
		}
		t.Run(name+"/crash", func(t *testing.T) {
			b := newFilledBench(t, c)
			begin(t, b)
			b.stream.Sync()
			after := newBenchOn(t, b.disk.FS.(*vfs.Mem).Crash(rand.New(rand.NewPCG(1, 2))), b.stream.Config())
			defer after.stop()
			if err := after.stream.RecoverConsumers(); err != nil {
				t.Fatal(err)
			}
			after.stream.ResumeAfterRecovery()
			after.finishSteps(t, c.want)
		})
		t.Run(name+"/leader", func(t *testing.T) {
			b := newFilledBench(t, c)
			b.replicate(t)
			begin(t, b)
			b.stream.continueRemovals() // this step is rolled back
			if err := b.stepDownAndElect(true); err != nil {
				t.Fatal(err)
			}
			b.finishSteps(t, c.want)
		})
	}
}

// To a publish between its steps, a purge has already happened.
func TestPublishDuringPurge(t *testing.T) {
	b := newFilledBench(t, longRemovalCase{cfg: api.StreamConfig{MaxMsgs: longRemovalSize}})
	s := b.stream
	b.run(func() { b.call(func() { s.PreparePurge(store.Purge{Filter: "s.a.*"})() }) })
	b.fill(1, "", alternatingSubject) // the full stream must not make room by removing the first message on s.b.0
	b.fill(1, "NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: 0\r\n\r\n", func(int) string { return "s.a.9" })
	delivered := s.Consumer("A").State().Delivered
	b.deliver()
	if len(s.remover.longRemovals) == 0 || s.Consumer("A").State().Delivered != delivered {
		t.Errorf("during %d removals, the consumer went from %v to %v", len(s.remover.longRemovals), delivered, s.Consumer("A").State().Delivered)
	}
	b.finishSteps(t, longRemovalSize/2+2)
	b.deliver()
	if s.Consumer("A").State().Delivered.Stream != longRemovalSize+1 || s.Messages.State().FirstSeq != 2 {
		t.Errorf("the consumer is at %v, and the stream begins at %d", s.Consumer("A").State().Delivered, s.Messages.State().FirstSeq)
	}
}

// A purge that a full disk interrupts fails, holds nothing back, and is finished once the disk has space.
func TestFullDiskDuringPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFilledBench(t, longRemovalCase{})
		s := b.stream
		var result *PurgeResult
		b.run(func() { b.call(func() { result = s.PreparePurge(store.Purge{Filter: "s.a.*"})() }) })
		s.continueRemovals()
		b.setDiskFull(true)
		b.send("s.b.0", "", "refused")
		if _, err := result.Wait(); !errors.Is(err, store.ErrFull) || s.hasRemovalWork() {
			t.Fatalf("the purge has ended with %v, and %d removals are unfinished", err, len(s.remover.longRemovals))
		}
		b.setDiskFull(false)
		<-time.After(2 * removalRetryDelay)
		b.run(func() {})
		b.finishSteps(t, longRemovalSize/2)
	})
}

// killAndOpen returns the stream as a restart with the given configuration finds it after the process was killed.
func (b *bench) killAndOpen(t *testing.T, cfg *api.StreamConfig) *bench {
	t.Helper()
	after := newBenchOn(t, b.disk.FS.(*vfs.Mem).Kill(), cfg)
	t.Cleanup(after.stop)
	after.watch = func(*core.Msg) {}
	if err := after.stream.RecoverConsumers(); err != nil {
		t.Fatal(err)
	}
	after.stream.ResumeAfterRecovery()
	return after
}

// The server crashes when a lowered limit is saved but not yet enforced. The store then enforces it before there are
// consumers. They do not keep waiting for the acknowledgements of the removed messages. [J-42]
func TestCrashBeforeALoweredLimitIsEnforced(t *testing.T) {
	for name, lower := range map[string]func(*api.StreamConfig){
		"max_msgs":             func(c *api.StreamConfig) { c.MaxMsgs = 5 },
		"max_msgs_per_subject": func(c *api.StreamConfig) { c.MaxMsgsPerSubject = 5 },
	} {
		t.Run(name, func(t *testing.T) {
			b := newRemovalBench(t, api.StreamConfig{})
			b.fill(1, "", func(int) string { return "s.first" })
			b.fill(100, "", func(int) string { return "s.a" })
			b.addPushConsumer(t, api.ConsumerConfig{Durable: "C", FilterSubject: "s.a"}, 10)
			b.callAndFinish(func() {}) // commits the consumer
			cfg := *b.stream.Config()
			lower(&cfg)
			after := b.killAndOpen(t, &cfg)
			after.deliver()
			var unacked []uint64
			for p := range after.stream.Consumer("C").State().EachPending {
				unacked = append(unacked, p.StreamSeq)
			}
			if slices.ContainsFunc(unacked, func(seq uint64) bool { return seq < 97 }) || after.stream.Consumer("C").Backlog() != 5 {
				t.Errorf("the consumer waits for %v, and has a backlog of %d", unacked, after.stream.Consumer("C").Backlog())
			}
		})
	}
}

// The ids of removed messages survive a crash, although they were never saved. [J-23]
func TestIDsOfRemovedMessagesSurviveACrash(t *testing.T) {
	const n = 9
	for name, c := range map[string]struct {
		cfg     api.StreamConfig
		deleted []uint64
		erased  uint64 // leaves only a digest
	}{
		"max_msgs":             {cfg: api.StreamConfig{MaxMsgs: 1}},
		"max_msgs_per_subject": {cfg: api.StreamConfig{MaxMsgsPerSubject: 1}},
		"gaps":                 {deleted: []uint64{2, 3, 6, n}, erased: 3},
		"emptied":              {deleted: []uint64{1, 2, 3, 4, 5, 6, 7, 8, n}},
	} {
		t.Run(name, func(t *testing.T) {
			b := newRemovalBench(t, c.cfg)
			for i := 1; i <= n; i++ {
				b.fill(1, fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: id%d\r\n\r\n", i), func(int) string { return alternate(i) })
			}
			for _, seq := range c.deleted {
				b.callAndFinish(func() { _ = b.stream.DeleteMsg(seq, seq == c.erased) })
			}
			if got := b.stream.Messages.State().Messages; got > 5 {
				t.Fatalf("%d messages are left", got)
			}
			s := b.killAndOpen(t, b.stream.Config()).stream
			for i := uint64(1); i <= n; i++ {
				if seq, _ := s.dedupe.Find(fmt.Append(nil, "id", i), s.clock.Now()); seq != i {
					t.Errorf("id%d has sequence %d", i, seq)
				}
			}
			if string(s.dedupe.Last()) != fmt.Sprint("id", n) {
				t.Errorf("the last id is %q", s.dedupe.Last())
			}
		})
	}
}

// A removal follows the present limit, not the one with which it began.
func TestPerSubjectLimitIsRaisedDuringItsRemoval(t *testing.T) {
	lower, raise := longRemovalCases["per-subject limit"], limitCase(func(c *api.StreamConfig) { c.MaxMsgsPerSubject = 50 }, 20*50)
	b := newFilledBench(t, lower)
	b.run(func() { b.call(func() { lower.start(t, b.stream) }) })
	if !b.stream.hasRemovalWork() {
		t.Fatal("the removal took one step")
	}
	raise.start(t, b.stream)
	b.finishSteps(t, raise.want)
}

// With discard_new_per_subject, a lowered limit goes in steps too, and refuses publishes from the first step on.
func TestLoweredLimitWithDiscardNewPerSubject(t *testing.T) {
	c := limitCase(func(c *api.StreamConfig) { c.MaxMsgsPerSubject = 3 }, 20*3+3)
	c.cfg = api.StreamConfig{MaxMsgsPerSubject: longRemovalSize, Discard: api.DiscardNew, DiscardNewPerSubject: true}
	b := newFilledBench(t, c)
	b.run(func() { b.call(func() { c.start(t, b.stream) }) })
	numRefused := 0
	b.watch = func(m *core.Msg) {
		if strings.Contains(string(m.Payload()), store.ErrMaxMsgsPerSubject.Error()) {
			numRefused++
		}
	}
	b.run(func() {
		for _, subj := range []string{"s.b.9", "s.c", "s.c", "s.c", "s.c"} {
			b.publish(subj, "_INBOX.1", "", "x")
		}
	})
	if numRefused != 2 || !b.stream.IsRemoving() {
		t.Fatalf("%d publishes were refused; the removal goes on: %t", numRefused, b.stream.IsRemoving())
	}
	b.finishSteps(t, c.want)
	if st := b.stream.Messages.SubjectState("s.b.9"); st.Messages != 3 || st.Last > longRemovalSize {
		t.Errorf("the full subject has %+v", st)
	}
}

// A request that follows a lowered max_age sees none of the messages that were too old for it, also on the next leader.
// [J-12]
func TestLoweredMaxAgeHoldsRequestsBack(t *testing.T) {
	lower := limitCase(func(c *api.StreamConfig) { c.MaxAge, c.Duplicates = time.Minute, time.Second }, 1)
	withSubjectLimit := limitCase(func(c *api.StreamConfig) { c.MaxAge, c.MaxMsgsPerSubject = time.Minute, 500 }, 1)
	for _, c := range []longRemovalCase{lower, withSubjectLimit} {
		for _, changesLeader := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				b := newFilledBench(t, c)
				b.replicate(t)
				<-time.After(time.Hour)
				b.fill(1, "", alternatingSubject)
				b.run(func() { b.call(func() { c.start(t, b.stream) }) })
				if changesLeader {
					if err := errors.Join(b.commit(), b.stepDownAndElect(true)); err != nil {
						t.Fatal(err)
					}
				}
				seen := uint64(0)
				b.run(func() { b.call(func() { seen = b.stream.Messages.State().Messages }) })
				b.finishSteps(t, c.want)
				if seen != c.want {
					t.Errorf("the request saw %d messages, want %d", seen, c.want)
				}
			})
		}
	}
}

// A stream that discards new messages refuses none for which an update is making room. [J-25]
func TestPublishWaitsForRoomOfLoweredLimit(t *testing.T) {
	const size = 2 * stepMessages
	for name, lower := range map[string]func(*api.StreamConfig){
		"per-subject limit and max_msgs":  func(c *api.StreamConfig) { c.MaxMsgsPerSubject, c.MaxMsgs = 3, size },
		"per-subject limit and max_bytes": func(c *api.StreamConfig) { c.MaxMsgsPerSubject, c.MaxBytes = 3, 30*size },
		"max_age and max_msgs":            func(c *api.StreamConfig) { c.MaxAge, c.MaxMsgs = time.Minute, size },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := limitCase(lower, 0)
				c.cfg = api.StreamConfig{Discard: api.DiscardNew}
				b := newFilledBench(t, c)
				<-time.After(time.Hour)
				b.run(func() { b.call(func() { c.start(t, b.stream) }) })
				b.fill(1, "", func(int) string { return "s.new" })
				if b.stream.Messages.SubjectState("s.new").Messages != 1 {
					t.Error("the publish was refused")
				}
			})
		})
	}
}
