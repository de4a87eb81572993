package jetstream

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
)

// ledger is a client's record of one stream: what was acknowledged ("promised"), and the requests without a
// response, which may or may not have taken effect.
type ledger struct {
	rng       *rand.Rand
	bench     *bench
	retention string
	created   bool // the stream's creation was confirmed
	count     int  // number of payloads generated so far

	stored             map[uint64]publishedMsg         // acknowledged messages that have not been removed, by sequence
	ackedPayloads      map[uint64]string               // payload of every message that was ever acknowledged, by sequence
	unacked            map[string]publishedMsg         // messages that were published but not acknowledged, by payload
	batches            [][]string                      // payloads of atomic batches without a response
	removal            func(uint64, publishedMsg) bool // selects the messages of an unconfirmed removal; nil if there is none
	consumers          map[string]*consumerLedger
	responseCollectors []func() error // functions that collect the responses of the current step
}

// publishedMsg is one message as it was published.
type publishedMsg struct{ subject, payload, id string }

// consumerLedger is what is known of one consumer.
type consumerLedger struct {
	promised, unresolved bool // its creation was confirmed; a create or delete has had no response
	fetchedMsgs          []message
	ackConfirmed         map[uint64]bool // sequences whose acknowledgement the server has confirmed
	ackSent              map[uint64]bool // sequences for which an ACK or TERM was sent, confirmed or not
}

func newLedger(rng *rand.Rand, retention string) *ledger {
	l := &ledger{
		rng: rng, retention: retention, stored: map[uint64]publishedMsg{}, ackedPayloads: map[uint64]string{}, unacked: map[string]publishedMsg{},
		consumers: map[string]*consumerLedger{"C1": {}},
	}
	if retention != "workqueue" {
		l.consumers["C2"] = &consumerLedger{}
	}
	return l
}

// step performs a random operation and waits for the responses. It returns errPoweredOff if the power went off
// meanwhile.
func (l *ledger) step() error {
	if err := l.prepare(); err != nil {
		return err
	}
	switch k := l.rng.IntN(100); {
	case k < 40:
		l.burst()
	case k < 48:
		l.batch()
	case k < 56:
		l.remove()
	case k < 60:
		l.rollup()
	case k < 64 && l.retention == "limits":
		return l.replaceConsumer()
	default:
		return l.consume()
	}
	return l.collectResponses()
}

// collectResponses collects the responses. An operation whose response is missing at a power cut stays unresolved.
func (l *ledger) collectResponses() error {
	var off error
	for len(l.responseCollectors) > 0 {
		fn := l.responseCollectors[0]
		l.responseCollectors = l.responseCollectors[1:]
		if err := fn(); errors.Is(err, errPoweredOff) {
			off = err
		} else if err != nil {
			return err
		}
	}
	return off
}

// queueCollector queues a function that collects a response.
func (l *ledger) queueCollector(fn func() error) {
	l.responseCollectors = append(l.responseCollectors, fn)
}

// prepare creates the stream and the consumers, unless they exist.
func (l *ledger) prepare() error {
	if !l.created {
		err := l.bench.createStream(streamConfig{
			"name": "S", "subjects": []string{"s.>"}, "retention": l.retention, "allow_rollup_hdrs": true, "allow_atomic": true, "allow_msg_ttl": true,
		})
		if err != nil {
			return err
		}
		l.created = true
	}
	for _, name := range slices.Sorted(maps.Keys(l.consumers)) {
		c := l.consumers[name]
		if c.promised {
			continue
		}
		c.unresolved = true
		if err := l.bench.createConsumer("S", map[string]any{"durable_name": name, "ack_policy": "explicit", "max_ack_pending": -1}); err != nil {
			return err
		}
		*c = consumerLedger{promised: true, ackConfirmed: map[uint64]bool{}, ackSent: map[uint64]bool{}}
	}
	return nil
}

func (l *ledger) newMessage() publishedMsg {
	l.count++
	return publishedMsg{subject: fmt.Sprintf("s.%d", l.rng.IntN(4)), payload: fmt.Sprintf("m%d%s", l.count, strings.Repeat(".", l.rng.IntN(300)))}
}

// publish sends a message and records the outcome.
func (l *ledger) publish(f publishedMsg, header ...string) {
	if f.id != "" {
		header = append(header, "Nats-Msg-Id", f.id)
	}
	in := l.bench.request(f.subject, headerBlock(header...), []byte(f.payload))
	l.unacked[f.payload] = f
	l.queueCollector(func() error {
		a, err := in.ack()
		if err != nil {
			return err
		}
		return l.recordAcked(f, a.Seq)
	})
}

// recordAcked records that the server has acknowledged message f with sequence seq.
func (l *ledger) recordAcked(f publishedMsg, seq uint64) error {
	delete(l.unacked, f.payload)
	if other, ok := l.ackedPayloads[seq]; ok && other != f.payload {
		return fmt.Errorf("sequence %d was given to %q and then to %q", seq, other, f.payload)
	}
	l.ackedPayloads[seq] = f.payload
	l.stored[seq] = f
	return nil
}

// burst publishes several messages without waiting for the responses in between.
func (l *ledger) burst() {
	for range 1 + l.rng.IntN(12) {
		f := l.newMessage()
		switch l.rng.IntN(8) {
		case 0, 1, 2:
			f.id = fmt.Sprintf("id%d", l.count)
			l.publish(f)
		case 3:
			l.publish(f, "Nats-TTL", "1h")
		case 4:
			l.publishExpectingRefusal(f, "Nats-Expected-Last-Sequence", "999999")
		case 5:
			l.publishDuplicates(1)
		default:
			l.publish(f)
		}
	}
}

// publishExpectingRefusal publishes a message that the stream must refuse.
func (l *ledger) publishExpectingRefusal(f publishedMsg, header ...string) {
	in := l.bench.request(f.subject, headerBlock(header...), []byte(f.payload))
	l.queueCollector(func() error {
		_, err := in.ack()
		if err == nil {
			return fmt.Errorf("message %q is stored against its expectation", f.payload)
		}
		if errors.Is(err, errPoweredOff) || isAPIError(err) {
			return nil
		}
		return err
	})
}

func isAPIError(err error) bool {
	var e *api.Error
	return errors.As(err, &e)
}

// publishDuplicates republishes stored messages that have an ID, and expects duplicates.
func (l *ledger) publishDuplicates(limit int) {
	for _, seq := range slices.Sorted(maps.Keys(l.stored)) {
		f := l.stored[seq]
		if f.id == "" || l.rng.IntN(4) == 0 {
			continue
		}
		in := l.bench.request(f.subject, headerBlock("Nats-Msg-Id", f.id), []byte(f.payload))
		l.queueCollector(func() error {
			a, err := in.ack()
			if err == nil && (!a.Duplicate || a.Seq != seq) {
				err = fmt.Errorf("message %q, stored as %d, was stored once more: %+v", f.payload, seq, a)
			}
			return err
		})
		limit--
		if limit == 0 {
			return
		}
	}
}

// batch publishes an atomic batch.
func (l *ledger) batch() {
	n := 1 + l.rng.IntN(5)
	id := fmt.Sprintf("b%d", l.count)
	var all []publishedMsg
	var payloads []string
	var in *inbox
	for i := range n {
		f := l.newMessage()
		h := []string{"Nats-Batch-Id", id, "Nats-Batch-Sequence", fmt.Sprint(i + 1)}
		if i == n-1 {
			h = append(h, "Nats-Batch-Commit", "1")
			in = l.bench.request(f.subject, headerBlock(h...), []byte(f.payload))
		} else {
			l.bench.send(f.subject, "", headerBlock(h...), []byte(f.payload))
		}
		l.unacked[f.payload] = f
		all, payloads = append(all, f), append(payloads, f.payload)
	}
	l.batches = append(l.batches, payloads)
	l.queueCollector(func() error {
		a, err := in.ack()
		if err != nil {
			return err
		}
		l.batches = nil
		for i, f := range all {
			if err := l.recordAcked(f, a.Seq-uint64(n-1-i)); err != nil {
				return err
			}
		}
		return nil
	})
}

// remove sends a random message delete or purge request.
func (l *ledger) remove() {
	seqs := slices.Sorted(maps.Keys(l.stored))
	if len(seqs) == 0 {
		return
	}
	at := seqs[l.rng.IntN(len(seqs))]
	subj := l.stored[at].subject
	switch k := l.rng.IntN(5); {
	case k == 0 && l.retention == "limits":
		keep := l.rng.IntN(5) + 1
		var of []uint64
		for _, seq := range seqs {
			if l.stored[seq].subject == subj {
				of = append(of, seq)
			}
		}
		of = of[:max(len(of)-keep, 0)]
		l.requestRemoval("STREAM.PURGE.S",
			map[string]any{"filter": subj, "keep": keep}, func(seq uint64, _ publishedMsg) bool { return slices.Contains(of, seq) })
	case k == 1:
		l.requestRemoval("STREAM.PURGE.S", map[string]any{"seq": at}, func(seq uint64, _ publishedMsg) bool { return seq < at })
	default:
		if l.mayBeGone(at, false) {
			return
		}
		l.requestRemoval("STREAM.MSG.DELETE.S",
			map[string]any{"seq": at, "no_erase": l.rng.IntN(2) == 0}, func(seq uint64, _ publishedMsg) bool { return seq == at })
	}
}

// requestRemoval sends a request that removes messages.
func (l *ledger) requestRemoval(subj string, body any, which func(uint64, publishedMsg) bool) {
	l.removal = which
	l.queueCollector(func() error {
		if err := l.bench.requestAPI(subj, body, nil); err != nil {
			return err
		}
		l.confirmRemoval()
		return nil
	})
}

// confirmRemoval records that the requested removal has happened.
func (l *ledger) confirmRemoval() {
	maps.DeleteFunc(l.stored, l.removal)
	l.removal = nil
}

// rollup publishes a message that replaces those of its subject.
func (l *ledger) rollup() {
	f := l.newMessage()
	l.publish(f, "Nats-Rollup", "sub")
	l.removal = func(_ uint64, old publishedMsg) bool { return old.subject == f.subject && old.payload != f.payload }
	l.queueCollector(func() error {
		if _, open := l.unacked[f.payload]; !open {
			l.confirmRemoval()
		}
		return nil
	})
}

// replaceConsumer deletes a consumer; the next step recreates it.
func (l *ledger) replaceConsumer() error {
	c := l.consumers["C2"]
	c.unresolved = true
	if err := l.bench.requestAPI("CONSUMER.DELETE.S.C2", nil, nil); err != nil {
		return err
	}
	*c = consumerLedger{}
	return nil
}

// consume fetches messages and acknowledges some of them.
func (l *ledger) consume() error {
	names := slices.Sorted(maps.Keys(l.consumers))
	name := names[l.rng.IntN(len(names))]
	c := l.consumers[name]
	got, err := l.bench.fetch("S", name, 1+l.rng.IntN(8))
	for i := range got {
		m := &got[i]
		if c.ackConfirmed[m.seq()] {
			return fmt.Errorf("consumer %s: message %d is delivered again after its acknowledgement was confirmed", name, m.seq())
		}
		if f, ok := l.stored[m.seq()]; ok && f.payload != m.payload {
			return fmt.Errorf("consumer %s: message %d is %q, %q was stored", name, m.seq(), m.payload, f.payload)
		}
	}
	c.fetchedMsgs = append(c.fetchedMsgs, got...)
	if err != nil {
		return err
	}
	for len(c.fetchedMsgs) > 0 && l.rng.IntN(4) > 0 {
		i := l.rng.IntN(len(c.fetchedMsgs))
		m := c.fetchedMsgs[i]
		c.fetchedMsgs = slices.Delete(c.fetchedMsgs, i, i+1)
		l.acknowledge(c, &m)
	}
	return l.collectResponses()
}

// acknowledge sends a random kind of acknowledgement for a message.
func (l *ledger) acknowledge(c *consumerLedger, m *message) {
	switch l.rng.IntN(8) {
	case 0:
		l.bench.send(m.reply, "", "", []byte("-NAK"))
	case 1:
		c.ackSent[m.seq()] = true
		l.bench.send(m.reply, "", "", []byte("+TERM"))
	case 2:
		c.ackSent[m.seq()] = true
		l.bench.send(m.reply, "", "", nil)
	default:
		c.ackSent[m.seq()] = true
		in := l.bench.request(m.reply, "", []byte("+ACK"))
		l.queueCollector(func() error {
			_, err := in.ack()
			if err == nil {
				c.ackConfirmed[m.seq()] = true
			}
			return err
		})
	}
}

// recoveredMsgs is the stream's messages after a restart, by sequence.
type recoveredMsgs map[uint64]store.Record

// read reads the stream, and the consumers' states.
func (l *ledger) read(s *stream.Stream) (recoveredMsgs, map[string]store.ConsumerState, uint64, error) {
	all := recoveredMsgs{}
	states := map[string]store.ConsumerState{}
	last := uint64(0)
	var failed error
	err := s.Call(func() {
		last = s.Messages.State().LastSeq
		for seq := uint64(1); seq <= last; seq++ {
			var r store.Record
			seq, failed = s.Messages.Next(nil, seq, &r)
			if failed != nil {
				break
			}
			all[seq] = r
		}
		for _, c := range s.SortedConsumers() {
			states[c.Name()] = c.State().Clone()
		}
	})
	if errors.Is(failed, store.ErrNotFound) {
		failed = nil
	}
	return all, states, last, errors.Join(err, failed)
}

// audit compares the recovered state with what was promised, and makes it the ledger's new baseline.
func (l *ledger) audit() error {
	if problems := l.bench.engine.Health("", "", ""); len(problems) > 0 {
		return fmt.Errorf("not healthy: %v", problems)
	}
	s := l.bench.engine.account("APP").stream("S")
	if s == nil {
		if l.created {
			return errors.New("the stream is gone")
		}
		return nil
	}
	l.created = true
	all, states, last, err := l.read(s)
	if err != nil {
		return err
	}
	if most := slices.Max(append(slices.Collect(maps.Keys(l.ackedPayloads)), 0)); last < most {
		return fmt.Errorf("the last sequence is %d, %d was acknowledged", last, most)
	}
	if err := l.auditMessages(all); err != nil {
		return err
	}
	if err := l.auditConsumers(all, states); err != nil {
		return err
	}
	return l.retryUnacked()
}

// auditMessages checks the messages.
func (l *ledger) auditMessages(all recoveredMsgs) error {
	present := map[string]bool{}
	covered, kept := 0, 0
	for seq, f := range l.stored {
		if l.removal != nil && l.removal(seq, f) {
			covered++
			if _, ok := all[seq]; ok {
				kept++
			}
			continue
		}
		_, ok := all[seq]
		if !ok && !l.mayBeGone(seq, false) {
			return fmt.Errorf("message %d %q was acknowledged and is gone", seq, f.payload)
		}
		if ok && l.retention != "limits" && l.mayBeGone(seq, true) {
			return fmt.Errorf("message %d %q is back, which all consumers have acknowledged", seq, f.payload)
		}
	}
	if kept > 0 && kept < covered && l.retention == "limits" {
		return fmt.Errorf("of %d messages that were to be removed at once %d are left", covered, kept)
	}
	stored := map[uint64]publishedMsg{}
	for seq, r := range all {
		f, ok := l.stored[seq]
		if !ok {
			f, ok = l.unacked[string(r.Payload)]
			if !ok {
				return fmt.Errorf("message %d %q was never published, or was removed", seq, r.Payload)
			}
		}
		if f.payload != string(r.Payload) || f.subject != string(r.Subject) {
			return fmt.Errorf("message %d is %q, not %q", seq, r.Payload, f.payload)
		}
		if present[f.payload] {
			return fmt.Errorf("message %q is there twice", f.payload)
		}
		present[f.payload] = true
		if other, ok := l.ackedPayloads[seq]; ok && other != f.payload {
			return fmt.Errorf("sequence %d was given to %q and then to %q", seq, other, f.payload)
		}
		l.ackedPayloads[seq] = f.payload
		stored[seq] = f
	}
	for _, payloads := range l.batches {
		n := 0
		for _, p := range payloads {
			if present[p] {
				n++
			}
		}
		if n > 0 && n < len(payloads) {
			return fmt.Errorf("of a batch of %d messages %d are stored", len(payloads), n)
		}
	}
	l.stored = stored
	l.removal = nil
	l.batches = nil
	for p := range present {
		delete(l.unacked, p)
	}
	return nil
}

// mayBeGone reports whether the retention policy may have removed a message. If surely is set, it reports whether the
// policy must have removed the message.
func (l *ledger) mayBeGone(seq uint64, surely bool) bool {
	if l.retention == "limits" {
		return false
	}
	for _, c := range l.consumers {
		if !c.promised || (!c.ackConfirmed[seq] && (surely || !c.ackSent[seq])) {
			return false
		}
	}
	return true
}

// auditConsumers checks that consumers have neither lost nor skipped anything.
func (l *ledger) auditConsumers(all recoveredMsgs, states map[string]store.ConsumerState) error {
	for name, c := range l.consumers {
		st, ok := states[name]
		if !ok {
			if c.promised && !c.unresolved {
				return fmt.Errorf("consumer %s is gone", name)
			}
			*c = consumerLedger{}
			continue
		}
		if !c.promised || c.unresolved {
			// The consumer exists, although its create or delete request had no response. Accept that outcome.
			c.unresolved = false
			if !c.promised {
				*c = consumerLedger{promised: true, ackConfirmed: map[uint64]bool{}, ackSent: map[uint64]bool{}}
				continue
			}
		}
		done := map[uint64]bool{}
		for seq := range all {
			_, pending := st.GetPending(seq)
			over := seq <= st.Delivered.Stream && !pending
			if c.ackConfirmed[seq] && !over {
				return fmt.Errorf("consumer %s has forgotten the confirmed acknowledgement of %d: %+v", name, seq, st)
			}
			if over && !c.ackConfirmed[seq] && !c.ackSent[seq] {
				return fmt.Errorf("consumer %s has skipped message %d: %+v", name, seq, st)
			}
			done[seq] = over
		}
		maps.DeleteFunc(done, func(_ uint64, v bool) bool { return !v })
		c.ackConfirmed = done
		c.ackSent = map[uint64]bool{}
		c.fetchedMsgs = nil
	}
	return nil
}

// retryUnacked republishes the messages that have an ID and had no response: those that were stored anyway must not
// be stored twice. [J-23]
func (l *ledger) retryUnacked() error {
	for _, payload := range slices.Sorted(maps.Keys(l.unacked)) {
		if f := l.unacked[payload]; f.id != "" {
			l.publish(f)
		}
	}
	l.publishDuplicates(10)
	clear(l.unacked) // those without an ID were not stored, and nobody retries them
	return l.collectResponses()
}
