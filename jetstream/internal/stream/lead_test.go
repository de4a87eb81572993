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

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/store"
)

// A stream loses and regains leadership between any two turns: uncommitted turns are rolled back, the
// leader's state is rebuilt from the store, and clients that got no response retry. Clients cannot
// distinguish it from a stream that has led all the time.
func TestLeadLostBetweenTurns(t *testing.T) {
	from, to := testutil.SeedRange(20)
	lost, back := 0, 0
	for seed := from; seed < to; seed++ {
		synctest.Test(t, func(t *testing.T) {
			r := newStreamPair(t, seed)
			defer r.stop()
			if err := r.run(); err != nil {
				t.Fatalf("seed %d, step %d: %v (MIDGE_SEED=%d runs it alone)\n%s", seed, r.steps, err, seed, strings.Join(r.history, "\n"))
			}
			lost, back = lost+r.leadershipLosses, back+r.rolledBack
		})
	}
	t.Logf("leadership was lost %d times, and %d turns were rolled back", lost, back)
}

// The simulation detects state that a new leader fails to rebuild, and a missing rollback.
func TestSimulationDetectsLostLeaderState(t *testing.T) {
	for name, forget := range map[string]func(s *Stream){
		"ids":       func(s *Stream) { s.dedupe.Clear() },
		"schedules": func(s *Stream) { s.clock.StopTimer(&s.scheduler.timer) },
		"expiry":    func(s *Stream) { s.clock.StopTimer(&s.expirer.timer) },
		"consumers": func(s *Stream) {
			for _, c := range s.consumers {
				c.Close()
			}
		},
		"sourcing": func(s *Stream) {
			for _, src := range s.sources {
				src.StopKeepingOriginConsumer()
			}
		},
		"position of the source": func(s *Stream) {
			if len(s.Config().Sources) > 0 {
				s.removeStoredState(source.CursorName(s.Config().Sources[0]))
			}
		},
		"ids of unwanted messages": func(s *Stream) {
			all, last := listMsgIDs(s), string(s.dedupe.Last())
			s.dedupe.Clear()
			s.dedupe.SetLast([]byte(last))
			for _, r := range all {
				if s.Messages.Load(r.Seq, &s.scratch) == nil {
					s.dedupe.Add([]byte(r.ID), r.Seq, r.At)
				}
			}
		},
		"last sequence": func(s *Stream) { s.lastSeq++ },
		"rollback":      nil,
	} {
		found := false
		for seed := uint64(0); seed < 40 && !found; seed++ {
			synctest.Test(t, func(t *testing.T) {
				r := newStreamPair(t, seed)
				defer r.stop()
				r.forget, r.shaky.skipRollback = forget, forget == nil
				found = r.run() != nil
			})
		}
		if !found {
			t.Errorf("the simulation does not detect the loss of: %s", name)
		}
	}
}

// streamPair is two streams that get the same client actions. The steady stream is always the leader. The shaky stream
// is replicated, and loses leadership at random.
type streamPair struct {
	rng           *rand.Rand
	steady, shaky *bench
	uncommitted   []action        // performed, but not yet committed by the shaky stream
	forget        func(s *Stream) // discards some of the shaky leader's state; may be nil

	steps, leadershipLosses, rolledBack int
	history                             []string // the steps so far, for the failure message
}

// action is something that clients do. They repeat it if they get no response.
type action struct {
	name   string
	do     func(b *bench)
	isPull bool // it is a pull request
}

// newStreamPair creates both streams. Clients act at whole seconds, and each kind of timer fires at a
// different fraction of a second, because the order of simultaneous events is unspecified.
func newStreamPair(t *testing.T, seed uint64) *streamPair {
	r := &streamPair{rng: rand.New(rand.NewPCG(seed, 11))}
	cfg := r.streamConfig(t)
	r.steady, r.shaky = newBench(t, cfg), newBench(t, cfg)
	filter := "s.>"
	if cfg.Retention != api.WorkQueueRetention {
		filter = "s.1"
		if cfg.Retention != api.InterestRetention || r.rng.IntN(2) == 0 { // without ALL, some messages have no interested consumer
			r.addConsumer(t, api.ConsumerConfig{Durable: "ALL", AckPolicy: api.AckAll, MaxDeliver: -1})
		}
		r.addConsumer(t, api.ConsumerConfig{
			Durable: "PUSH", AckPolicy: api.AckExplicit, DeliverSubject: "push", FilterSubject: "s.2", AckWait: 3110 * time.Millisecond, MaxDeliver: 2,
		})
	}
	r.addConsumer(t, api.ConsumerConfig{Durable: "EACH", AckPolicy: api.AckExplicit, FilterSubject: filter, AckWait: 4220 * time.Millisecond, MaxDeliver: 3})
	r.shaky.replicate(t)
	return r
}

func (r *streamPair) streamConfig(t *testing.T) *api.StreamConfig {
	cfg := &api.StreamConfig{
		Name: "S", Subjects: []string{"s.>"}, Storage: api.FileStorage, Duplicates: 10 * time.Second, AllowRollup: true, AllowMsgTTL: true,
		AllowAtomicPublish: true, AllowBatchPublish: true,
		Retention: []api.Retention{api.LimitsRetention, api.InterestRetention, api.WorkQueueRetention}[r.rng.IntN(3)],
	}
	from := &api.StreamSource{Name: "FROM"}
	switch r.rng.IntN(8) { // a stream cannot have both schedules and a mirror or sources
	case 0:
		cfg.Mirror = from
		cfg.Subjects = nil
		cfg.AllowAtomicPublish = false
		cfg.AllowBatchPublish = false
	case 1, 2:
		cfg.Sources = []*api.StreamSource{from}
	default:
		cfg.AllowMsgSchedules = true
	}
	if r.rng.IntN(2) == 0 {
		cfg.MaxMsgs = int64(5 + r.rng.IntN(20))
	}
	if r.rng.IntN(2) == 0 {
		cfg.MaxMsgsPerSubject = int64(1 + r.rng.IntN(4))
	}
	if r.rng.IntN(2) == 0 {
		cfg.MaxAge = time.Duration(10+r.rng.IntN(20))*time.Second + 50*time.Millisecond
	}
	if err := cfg.Prepare(&api.StreamEnv{Account: api.Unlimited, MaxPayload: 1 << 20, Origin: func(string) *api.StreamConfig { return nil }},
		false); err != nil {
		t.Fatal(err)
	}
	return cfg
}

func (r *streamPair) addConsumer(t *testing.T, cfg api.ConsumerConfig) {
	if err := cfg.Prepare(&api.ConsumerEnv{Stream: r.steady.stream.Config()}, false); err != nil {
		t.Fatal(err)
	}
	for _, b := range []*bench{r.steady, r.shaky} {
		own := cfg
		if _, err := b.stream.AddConsumer(cfg.Durable, &own); err != nil {
			t.Fatal(err)
		}
		if err := b.commit(); err != nil {
			t.Fatal(err)
		}
	}
}

func (r *streamPair) stop() {
	r.steady.stop()
	r.shaky.stop()
}

func (r *streamPair) run() error {
	for r.steps = range 150 {
		if len(r.steady.stream.sources) > 0 && r.rng.IntN(8) == 0 {
			if err := r.sourceMessages(); err != nil {
				return err
			}
		}
		a := r.randomAction()
		r.history = append(r.history, a.name)
		if a.isPull {
			if err := r.commitAndCompare(); err != nil {
				return err
			}
		}
		r.steady.turn(a)
		r.shaky.turn(a)
		r.uncommitted = append(r.uncommitted, a)
		if !a.isPull && r.rng.IntN(2) == 0 {
			r.shaky.deliver() // must deliver nothing new, because the turn is not committed
		}
		if r.rng.IntN(4) == 0 {
			r.rolledBack += len(r.uncommitted)
			if err := r.loseLead(); err != nil {
				return err
			}
			for _, a := range r.uncommitted {
				r.shaky.turn(a)
			}
		}
		if a.isPull || r.rng.IntN(3) == 0 {
			if err := r.commitAndCompare(); err != nil {
				return err
			}
		}
	}
	return nil
}

// sourceMessages lets both streams mirror or source some messages. Nothing else happens meanwhile, because the
// order in which the messages would be stored is unspecified.
func (r *streamPair) sourceMessages() error {
	if err := r.commitAndCompare(); err != nil {
		return err
	}
	n := 1 + r.rng.Uint64N(4)
	r.history = append(r.history, fmt.Sprint("sources ", n))
	both := []*bench{r.steady, r.shaky}
	for _, b := range both {
		b.origin.messages += n
	}
	for range 100 {
		for _, b := range both {
			b.deliverFromOrigin()
			b.turn(action{do: func(*bench) {}})
		}
		if r.rng.IntN(4) == 0 {
			if err := r.loseLead(); err != nil {
				return err
			}
		}
		if r.rng.IntN(2) == 0 {
			if err := r.commit(); err != nil {
				return err
			}
		}
		if !slices.ContainsFunc(both, func(b *bench) bool { return b.numSourced() < b.origin.messages }) {
			return r.commitAndCompare()
		}
	}
	return errors.New("sourcing makes no progress")
}

// loseLead makes the shaky stream lose leadership and regain it.
func (r *streamPair) loseLead() error {
	r.leadershipLosses++
	another := r.rng.IntN(2) == 0
	r.history = append(r.history, fmt.Sprint("  loses leadership, to another replica ", another))
	if err := r.shaky.stepDownAndElect(another); err != nil {
		return err
	}
	if r.forget != nil {
		r.forget(r.shaky.stream)
	}
	return nil
}

// commitAndCompare commits and delivers everything, and compares the two streams.
func (r *streamPair) commitAndCompare() error {
	asks := slices.ContainsFunc(r.uncommitted, func(a action) bool { return a.isPull })
	if !asks { // a pull request has changed nothing yet; the client repeats it after a leader change
		if err := r.commit(); err != nil {
			return err
		}
	}
	r.steady.deliver()
	r.shaky.deliver()
	if r.rng.IntN(4) == 0 { // lose leadership before the deliveries are committed
		if err := r.loseLead(); err != nil {
			return err
		}
		for _, a := range r.uncommitted {
			if a.isPull {
				r.shaky.turn(a)
			}
		}
		r.shaky.deliver()
	}
	err := r.commit()
	r.uncommitted = nil
	if err == nil && r.rng.IntN(3) == 0 {
		err = r.advanceTime(time.Duration(1+r.rng.IntN(5)) * time.Second)
	}
	if err != nil {
		return err
	}
	return r.compare()
}

func (r *streamPair) commit() error { return errors.Join(r.steady.commit(), r.shaky.commit()) }

// advanceTime lets time pass. Each timer that fires meanwhile gets its own turn.
func (r *streamPair) advanceTime(pause time.Duration) error {
	r.history = append(r.history, fmt.Sprint("  waits ", pause))
	for end := time.Now().Add(pause).UnixNano(); time.Now().UnixNano() < end; {
		next := end
		for _, b := range []*bench{r.steady, r.shaky} {
			if at := b.stream.clock.NextDeadline(); at > 0 {
				next = min(next, at)
			}
		}
		<-time.After(time.Duration(next - time.Now().UnixNano()))
		for _, b := range []*bench{r.steady, r.shaky} {
			b.turn(action{do: func(*bench) {}})
			err := b.commit()
			b.deliver()
			err = errors.Join(err, b.commit())
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// compare checks that both streams have sent and stored the same.
func (r *streamPair) compare() error {
	a, b := r.steady, r.shaky
	if len(b.uncommittedDeliveries) > 0 {
		return fmt.Errorf("deliveries were not committed: %q", b.uncommittedDeliveries)
	}
	slices.Sort(a.received)
	slices.Sort(b.received)
	if !slices.Equal(a.received, b.received) {
		return fmt.Errorf("clients heard\n%s\nwhere it led all the time, and now\n%s", strings.Join(a.received, "\n"), strings.Join(b.received, "\n"))
	}
	a.received = nil
	b.received = nil
	b.numCommitted = 0
	if len(a.stream.consumers) != len(b.stream.consumers) || a.stream.Config().Description != b.stream.Config().Description {
		return fmt.Errorf("there are %d consumers, and now %d, of a stream that is %q, and now %q",
			len(a.stream.consumers), len(b.stream.consumers), a.stream.Config().Description, b.stream.Config().Description)
	}
	for name := range a.stream.consumers { // skips the delivered stream sequence: scanning past non-matching messages is not stored
		i, k := a.stream.Consumer(name).Info(), b.stream.Consumer(name).Info()
		if i.NumPending != k.NumPending || i.NumAckPending != k.NumAckPending || i.NumRedelivered != k.NumRedelivered ||
			i.Delivered.Consumer != k.Delivered.Consumer || k.NumWaiting != 0 {
			return fmt.Errorf("consumer %s is %+v, and now %+v", name, i, k)
		}
	}
	var x, y store.Record
	for seq := uint64(1); ; seq = x.Seq + 1 {
		_, err := a.stream.Messages.Next(nil, seq, &x)
		_, other := b.stream.Messages.Next(nil, seq, &y)
		if err != nil || other != nil {
			if !errors.Is(err, store.ErrNotFound) || !errors.Is(other, store.ErrNotFound) {
				return fmt.Errorf("message %d: %v, and now %v", seq, err, other)
			}
			break
		}
		if what := fmt.Sprintf("%d %d %v %s %q %q", x.Seq, x.Time, x.TTL, x.Subject, x.Header,
			x.Payload); what != fmt.Sprintf("%d %d %v %s %q %q", y.Seq, y.Time, y.TTL, y.Subject, y.Header, y.Payload) {
			return fmt.Errorf("message %s, and now %d %d %v %s %q %q", what, y.Seq, y.Time, y.TTL, y.Subject, y.Header, y.Payload)
		}
	}
	if i, k := a.stream.Messages.State(), b.stream.Messages.State(); i.LastSeq != k.LastSeq || i.Messages != k.Messages || i.Bytes != k.Bytes {
		return fmt.Errorf("the stream is %+v, and now %+v", i, k)
	}
	return nil
}

// randomAction returns what clients do next.
func (r *streamPair) randomAction() action {
	inbox := fmt.Sprint("_INBOX.", r.steps)
	switch k := r.rng.IntN(20); {
	case k < 8:
		subj := fmt.Sprint("s.", r.rng.IntN(4))
		header := r.randomHeader()
		payload := fmt.Sprint("text ", r.steps)
		return action{name: fmt.Sprintf("publish %s %q", subj, header), do: func(b *bench) { b.publish(subj, inbox, header, payload) }}
	case k < 9:
		return r.batchAction(inbox)
	case k < 10:
		return r.scheduleAction(inbox)
	case k < 11:
		return r.removeAction()
	case k < 12:
		return r.reconfigureAction()
	case k < 15:
		name := []string{"EACH", "ALL"}[r.rng.IntN(2)]
		return action{name: "pull " + name, isPull: true, do: func(b *bench) {
			b.publish(api.Prefix+api.PullPrefix+"S."+name, inbox, "", `{"batch":100,"no_wait":true}`)
		}}
	}
	return r.ackAction(inbox)
}

// randomHeader makes the header block of a message.
func (r *streamPair) randomHeader() string {
	h := ""
	if r.rng.IntN(2) == 0 {
		h += fmt.Sprintf("Nats-Msg-Id: %d\r\n", r.rng.IntN(12))
	}
	switch r.rng.IntN(12) {
	case 0:
		h += fmt.Sprintf("Nats-TTL: %d.6s\r\n", 1+r.rng.IntN(9))
	case 1:
		h += "Nats-Rollup: sub\r\n"
	case 2:
		h += fmt.Sprintf("Nats-Expected-Last-Sequence: %d\r\n", r.steady.stream.lastSeq)
	case 3:
		h += fmt.Sprintf("Nats-Expected-Last-Msg-Id: %s\r\n", r.steady.stream.dedupe.Last())
	}
	if h == "" {
		return ""
	}
	return api.HeaderVersion + "\r\n" + h + "\r\n"
}

// batchAction returns an action that publishes an atomic batch. Some batches are left without a commit.
func (r *streamPair) batchAction(inbox string) action {
	id := r.steps
	n := 1 + r.rng.IntN(4)
	end := r.rng.IntN(3) > 0
	return action{name: fmt.Sprintf("batch of %d, committed %v", n, end), do: func(b *bench) {
		for i := 1; i <= n; i++ {
			h := fmt.Sprintf("%s\r\nNats-Batch-Id: %d\r\nNats-Batch-Sequence: %d\r\n", api.HeaderVersion, id, i)
			if i == n && end {
				h += "Nats-Batch-Commit: 1\r\n"
			}
			b.publish(fmt.Sprint("s.", i%3), inbox, h+"\r\n", fmt.Sprint("of batch ", id))
		}
	}}
}

// scheduleAction returns an action that publishes a message schedule. All schedules use one subject, so that only one
// exists at a time and no two fire simultaneously; see newStreamPair.
func (r *streamPair) scheduleAction(inbox string) action {
	when := fmt.Sprintf("@every %ds", 1+r.rng.IntN(5))
	if r.rng.IntN(2) == 0 {
		when = "@at " + time.Now().Add(time.Duration(1+r.rng.IntN(9))*time.Second).UTC().Format(time.RFC3339Nano)
	}
	h := fmt.Sprintf("%s\r\nNats-Schedule: %s\r\nNats-Schedule-Target: s.%d\r\n\r\n", api.HeaderVersion, when, r.rng.IntN(3))
	return action{name: "schedule " + when, do: func(b *bench) { b.publish("s.plan", inbox, h, "planned") }}
}

// reconfigureAction returns an action that creates or deletes a consumer, or changes the configuration of the stream.
func (r *streamPair) reconfigureAction() action {
	if r.rng.IntN(2) == 0 {
		text := fmt.Sprint("changed in step ", r.steps)
		return action{name: "configure: " + text, do: func(b *bench) {
			b.call(func() {
				c := *b.stream.Config()
				c.Description = text
				if err := b.stream.Reconfigure(&c); err != nil {
					panic(err)
				}
			})
		}}
	}
	if r.steady.stream.Consumer("MORE") != nil {
		return action{name: "delete a consumer", do: func(b *bench) {
			b.call(func() { b.stream.DeleteConsumer(b.stream.Consumer("MORE")) })
		}}
	}
	cfg := api.ConsumerConfig{Durable: "MORE", AckPolicy: api.AckExplicit, FilterSubject: "s.3", MaxDeliver: 2}
	if r.steady.stream.Config().Retention == api.WorkQueueRetention {
		return action{name: "nothing", do: func(*bench) {}}
	}
	if err := cfg.Prepare(&api.ConsumerEnv{Stream: r.steady.stream.Config()}, false); err != nil {
		panic(err)
	}
	return action{name: "make a consumer", do: func(b *bench) {
		b.call(func() {
			own := cfg
			if _, err := b.stream.AddConsumer("MORE", &own); err != nil {
				panic(err)
			}
		})
	}}
}

// removeAction returns a purge, or the deletion of one message.
func (r *streamPair) removeAction() action {
	if r.rng.IntN(3) == 0 {
		p := store.Purge{Filter: []string{"", "s.1", "s.2"}[r.rng.IntN(3)], Keep: r.rng.Uint64N(3)}
		return action{name: fmt.Sprintf("purge %+v", p), do: func(b *bench) {
			b.call(func() { _, _ = b.stream.Purge(p) })
		}}
	}
	seq, erase := r.steady.stream.lastSeq-min(r.rng.Uint64N(6), r.steady.stream.lastSeq), r.rng.IntN(2) == 0
	return action{name: fmt.Sprintf("delete %d, erased %v", seq, erase), do: func(b *bench) {
		b.call(func() { _ = b.stream.DeleteMsg(seq, erase) })
	}}
}

// ackAction returns an action that sends an ACK, NAK or TERM for a delivered message.
func (r *streamPair) ackAction(inbox string) action {
	list := r.steady.delivered()
	if len(list) == 0 {
		return action{name: "nothing", do: func(*bench) {}}
	}
	which := list[len(list)-1-r.rng.IntN(min(len(list), 12))]
	what := []string{"", "+ACK", "+ACK", `-NAK {"delay":2400000000}`, "+TERM"}[r.rng.IntN(5)]
	if r.rng.IntN(2) == 0 {
		inbox = ""
	}
	return action{name: fmt.Sprintf("acknowledge %s: %q", which, what), do: func(b *bench) { b.publish(b.ackSubjects[which], inbox, "", what) }}
}
