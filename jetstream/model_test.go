package jetstream

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// modelStream is the simplest possible model of a stream.
type modelStream struct {
	maxMsgs, perSubject int
	discardNew          bool
	workQueue           bool
	msgs                []modelMsg
	last                uint64
	consumers           map[string]*modelConsumer
}

type modelMsg struct {
	seq     uint64
	subject string
}

// modelConsumer is a pull consumer with explicit acknowledgements that redelivers only after a NAK.
type modelConsumer struct {
	filter       string
	next         uint64   // the next sequence to look at
	delivered    uint64   // consumer sequence
	lastSeq      uint64   // the last stream sequence delivered
	pending      []uint64 // not acknowledged, sorted
	redeliveries []uint64 // to be redelivered, in this order
}

// publish stores a message, or refuses it.
func (m *modelStream) publish(subj string) bool {
	count := 0
	for _, x := range m.msgs {
		if x.subject == subj {
			count++
		}
	}
	replaces := m.perSubject > 0 && count >= m.perSubject
	if m.discardNew && m.maxMsgs > 0 && len(m.msgs) >= m.maxMsgs && !replaces {
		return false
	}
	m.last++
	m.msgs = append(m.msgs, modelMsg{m.last, subj})
	if replaces {
		i := slices.IndexFunc(m.msgs, func(x modelMsg) bool { return x.subject == subj })
		m.msgs = slices.Delete(m.msgs, i, i+1)
	}
	for m.maxMsgs > 0 && len(m.msgs) > m.maxMsgs {
		m.msgs = m.msgs[1:]
	}
	return true
}

// remove removes the messages that which selects, and returns their number. They will not be delivered to any consumer.
func (m *modelStream) remove(which func(modelMsg) bool) int {
	before := len(m.msgs)
	m.msgs = slices.DeleteFunc(m.msgs, which)
	return before - len(m.msgs)
}

func (m *modelStream) has(seq uint64) bool {
	return slices.ContainsFunc(m.msgs, func(x modelMsg) bool { return x.seq == seq })
}

// numPending returns the number of matching messages that have not been delivered to c yet.
func (m *modelStream) numPending(c *modelConsumer) int {
	n := 0
	for _, x := range m.msgs {
		if x.seq >= c.next && subject.Matches(x.subject, c.filter) {
			n++
		}
	}
	return n
}

// pull returns the sequences that a pull of n gets.
func (m *modelStream) pull(c *modelConsumer, n int) (got []uint64) {
	for len(got) < n && len(c.redeliveries) > 0 {
		seq := c.redeliveries[0]
		c.redeliveries = c.redeliveries[1:]
		if m.has(seq) && slices.Contains(c.pending, seq) {
			c.delivered++
			got = append(got, seq)
		} else if i := slices.Index(c.pending, seq); i >= 0 {
			c.pending = slices.Delete(c.pending, i, i+1)
		}
	}
	for _, x := range m.msgs {
		if len(got) == n {
			break
		}
		if x.seq >= c.next && subject.Matches(x.subject, c.filter) {
			c.next, c.lastSeq = x.seq+1, x.seq
			c.delivered++
			c.pending = append(c.pending, x.seq)
			got = append(got, x.seq)
		}
	}
	return got
}

// ack acknowledges a message for consumer c. In a work queue, it also removes the message from the stream.
func (m *modelStream) ack(c *modelConsumer, seq uint64) {
	i := slices.Index(c.pending, seq)
	if i < 0 {
		return
	}
	c.pending = slices.Delete(c.pending, i, i+1)
	if m.workQueue {
		m.remove(func(x modelMsg) bool { return x.seq == seq })
	}
}

// After every step of a random sequence of operations, the stream and its consumers match a naive model.
// [J-13] [J-25] [J-33] [J-36]
func TestModel(t *testing.T) {
	from, to := testutil.SeedRange(60)
	for seed := from; seed < to; seed++ {
		r := &modelRun{t: t, rng: rand.New(rand.NewPCG(seed, 9))}
		if err := r.run(); err != nil {
			t.Fatalf("seed %d, step %d: %v (MIDGE_SEED=%d runs it alone)", seed, r.steps, err, seed)
		}
	}
}

type modelRun struct {
	t           *testing.T
	rng         *rand.Rand
	bench       *bench
	model       modelStream
	steps       int
	ackSubjects map[string]map[uint64]string // consumer -> sequence -> ack subject
}

func (r *modelRun) run() error {
	b, err := newBench(vfs.NewMem(), nil)
	if err != nil {
		return err
	}
	defer b.stop()
	r.bench, r.ackSubjects = b, map[string]map[uint64]string{}
	m := &r.model
	m.consumers = map[string]*modelConsumer{}
	cfg := streamConfig{"name": "S", "subjects": []string{"s.>"}, "storage": []string{"file", "memory"}[r.rng.IntN(2)]}
	if r.rng.IntN(2) == 0 {
		m.maxMsgs = 5 + r.rng.IntN(20)
		cfg["max_msgs"] = m.maxMsgs
	}
	if r.rng.IntN(2) == 0 {
		m.perSubject = 1 + r.rng.IntN(3)
		cfg["max_msgs_per_subject"] = m.perSubject
	}
	if r.rng.IntN(3) == 0 {
		m.discardNew, cfg["discard"] = true, "new"
	}
	if r.rng.IntN(3) == 0 {
		m.workQueue, cfg["retention"] = true, "workqueue"
	}
	if err := b.createStream(cfg); err != nil {
		return err
	}
	for r.steps = range 80 {
		if err := r.step(); err != nil {
			return err
		}
		if err := r.compare(); err != nil {
			return err
		}
	}
	return nil
}

func (r *modelRun) step() error {
	m, b := &r.model, r.bench
	switch k := r.rng.IntN(20); {
	case k < 9:
		for range 1 + r.rng.IntN(4) {
			subj := fmt.Sprintf("s.%d.%d", r.rng.IntN(2), r.rng.IntN(4))
			a, err := b.put(subj, "x")
			if stored := m.publish(subj); stored != (err == nil) || (stored && a.Seq != m.last) {
				return fmt.Errorf("publish to %s: %+v, %v; the model has %v, %d", subj, a, err, stored, m.last)
			}
		}
	case k < 10:
		return r.purge()
	case k < 11 && len(m.msgs) > 0:
		seq := m.msgs[r.rng.IntN(len(m.msgs))].seq
		m.remove(func(x modelMsg) bool { return x.seq == seq })
		r.dropFromPending(func(at uint64) bool { return at == seq })
		return b.requestAPI("STREAM.MSG.DELETE.S", map[string]any{"seq": seq}, nil)
	case k < 12:
		return r.createConsumer()
	case k < 13:
		for name := range m.consumers {
			delete(m.consumers, name)
			return b.requestAPI("CONSUMER.DELETE.S."+name, nil, nil)
		}
	default:
		return r.consume()
	}
	return nil
}

func (r *modelRun) purge() error {
	m := &r.model
	filter := []string{"", "s.0.*", "s.1.1"}[r.rng.IntN(3)]
	body := map[string]any{"filter": filter}
	below := m.last + 1
	if r.rng.IntN(2) == 0 && m.last > 0 {
		below = 1 + r.rng.Uint64N(m.last)
		body["seq"] = below
	}
	n := m.remove(func(x modelMsg) bool { return x.seq < below && (filter == "" || subject.Matches(x.subject, filter)) })
	if n > 0 { // a purge also makes consumers notice earlier removals
		r.dropFromPending(func(at uint64) bool { return !m.has(at) })
	}
	var resp api.PurgeResponse
	if err := r.bench.requestAPI("STREAM.PURGE.S", body, &resp); err != nil || resp.Purged != uint64(n) {
		return fmt.Errorf("purge %v: %d, %v; the model has %d", body, resp.Purged, err, n)
	}
	return nil
}

// dropFromPending drops removed messages from the consumers' pending lists.
func (r *modelRun) dropFromPending(which func(seq uint64) bool) {
	for _, c := range r.model.consumers {
		c.pending = slices.DeleteFunc(c.pending, which)
	}
}

func (r *modelRun) createConsumer() error {
	m := &r.model
	name := fmt.Sprintf("C%d", r.rng.IntN(3))
	filter := []string{"s.>", "s.0.*", "s.*.1"}[r.rng.IntN(3)]
	if m.consumers[name] != nil || (m.workQueue && len(m.consumers) > 0) {
		return nil
	}
	first := m.last + 1
	if len(m.msgs) > 0 {
		first = m.msgs[0].seq
	}
	m.consumers[name] = &modelConsumer{filter: filter, next: first, lastSeq: first - 1}
	r.ackSubjects[name] = map[uint64]string{}
	return r.bench.createConsumer("S", map[string]any{"durable_name": name, "ack_policy": "explicit", "filter_subject": filter, "max_ack_pending": -1})
}

// consume pulls, and acknowledges some of what has been delivered.
func (r *modelRun) consume() error {
	for name, c := range r.model.consumers {
		n := 1 + r.rng.IntN(6)
		got, err := r.bench.fetch("S", name, n)
		if err != nil {
			return err
		}
		want := r.model.pull(c, n)
		seqs := []uint64{}
		for i := range got {
			seqs = append(seqs, got[i].seq())
			r.ackSubjects[name][got[i].seq()] = got[i].reply
		}
		if !slices.Equal(seqs, want) {
			return fmt.Errorf("%s: a pull of %d gave %d, the model %d", name, n, seqs, want)
		}
		for range r.rng.IntN(5) {
			if len(c.pending) == 0 {
				break
			}
			seq := c.pending[r.rng.IntN(len(c.pending))]
			what := "+ACK"
			switch r.rng.IntN(4) {
			case 0:
				what = "-NAK"
				if !slices.Contains(c.redeliveries, seq) {
					c.redeliveries = append(c.redeliveries, seq)
				}
			case 1:
				what = "+TERM"
				r.model.ack(c, seq)
			default:
				r.model.ack(c, seq)
			}
			if _, err := r.bench.request(r.ackSubjects[name][seq], "", []byte(what)).ack(); err != nil {
				return err
			}
		}
	}
	return nil
}

// compare checks the stream and consumer infos against the model.
func (r *modelRun) compare() error {
	m := &r.model
	info, err := r.bench.streamInfo("S")
	if err != nil {
		return err
	}
	if st := info.State; st.Messages != uint64(len(m.msgs)) || st.LastSeq != m.last {
		return fmt.Errorf("%d messages, last %d; the model has %d, %d", st.Messages, st.LastSeq, len(m.msgs), m.last)
	} else if len(m.msgs) > 0 && st.FirstSeq != m.msgs[0].seq {
		return fmt.Errorf("the first sequence is %d, the model's %d", st.FirstSeq, m.msgs[0].seq)
	}
	for name, c := range m.consumers {
		i, err := r.bench.consumerInfo("S", name)
		if err != nil {
			return err
		}
		want := m.numPending(c)
		if i.NumPending != uint64(want) || i.Delivered.Consumer != c.delivered {
			return fmt.Errorf("%s: %d pending, %d delivered; the model has %d, %d", name, i.NumPending, i.Delivered.Consumer, want, c.delivered)
		}
		// A consumer may notice that a limit has removed a pending message only when that message is due for
		// redelivery. So NumAckPending may or may not include such messages.
		live := 0
		for _, seq := range c.pending {
			if m.has(seq) {
				live++
			}
		}
		if i.NumAckPending < live || i.NumAckPending > len(c.pending) {
			return fmt.Errorf("%s: %d wait for acknowledgement, the model has %d to %d: %d", name, i.NumAckPending, live, len(c.pending), c.pending)
		}
		if i.NumAckPending == 0 && i.AckFloor.Stream != i.Delivered.Stream {
			return fmt.Errorf("%s: nothing is pending, the floor is %d, delivered is %d", name, i.AckFloor.Stream, i.Delivered.Stream)
		}
		if len(c.pending) > 0 && i.AckFloor.Stream >= c.pending[0] && live == len(c.pending) {
			return fmt.Errorf("%s: the floor is %d, %d is pending", name, i.AckFloor.Stream, c.pending[0])
		}
	}
	return nil
}
