package consumer

// This file encodes what a leader knows about a consumer's messages, for a later leader. That one may find the consumer
// further on, and then knows nothing about the messages that were finished in between. [I-91]

import (
	"encoding/binary"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/store"
)

// typicalItemBytes is the approximate size of an encoded range or ending.
const typicalItemBytes = 16

// savedOutcomes is the decoded result of AppendOutcomes.
type savedOutcomes struct {
	// created and exclusiveSeq tell the consumer from one of the same name, and from itself after a reset.
	created      int64
	exclusiveSeq uint64
	delivered    store.SeqPair
	numRemoved   uint64           // see countRemoved
	pending      []store.SeqRange // sorted; the last one may include other messages

	outcomes outcomes
	attempts attemptLog
	evidence []byte // see encodeEvidence
}

// AppendOutcomes appends at most maxBytes that describe what has become of the consumer's messages. It leaves out the
// oldest as needed, and appends nothing if there is nothing to say.
func (c *Consumer) AppendOutcomes(b []byte, maxBytes int) []byte {
	if IsForMirrorOrSource(c.cfg) {
		return b
	}
	seen := c.encodeEvidence()
	if len(seen) > maxBytes/2 {
		seen = nil
	}
	if c.state.State().Delivered.Stream < c.startSeq && seen == nil {
		return b
	}
	for limit := min(maxBytes/typicalItemBytes, maxPassedRanges); limit > 0; limit /= 2 {
		w := outcomeWriter{text: b, epoch: c.created.UnixNano(), limit: limit}
		w.writeConsumer(c)
		w.text = store.AppendText(w.text, seen)
		if len(w.text)-len(b) <= maxBytes {
			return w.text
		}
	}
	return b
}

// recallOutcomes continues with what an earlier leader has known. It follows outcomes.beginTerm.
func (c *Consumer) recallOutcomes() {
	saved, ok := parseOutcomes(c.env.SavedOutcomes[c.name])
	st := c.state.State()
	isSame := ok && saved.created == c.created.UnixNano() && saved.exclusiveSeq == c.exclusiveSeq
	if !isSame || saved.delivered.Stream > st.Delivered.Stream || saved.delivered.Consumer > st.Delivered.Consumer {
		return
	}
	o := &saved.outcomes
	since := store.SeqRange{First: saved.delivered.Stream + 1, Last: st.Delivered.Stream}
	o.addUnknown(st, append(saved.pending, since))
	o.inherited, o.refilteredUpTo = c.outcomes.inherited, c.outcomes.refilteredUpTo
	if saved.numRemoved != c.countRemoved() {
		o.missedUpTo = max(o.missedUpTo, c.outcomes.missedUpTo)
	}
	o.markUnfinished(st)
	c.outcomes, c.attempts = *o, saved.attempts
	c.matchAttemptsToState()
	c.recallEvidence(&saved)
}

// countRemoved returns a number that grows with each message that the stream removes.
func (c *Consumer) countRemoved() uint64 {
	st := c.env.Messages.State()
	return st.LastSeq - st.Messages
}

// outcomeWriter encodes the outcomes of one consumer, as varints.
type outcomeWriter struct {
	text    []byte
	epoch   int64                           // times are relative to this one
	limit   int                             // on the items of each list
	clients map[*core.ClientIdentity]uint64 // the numbers of those that have been written, from 1
}

func (w *outcomeWriter) writeUints(numbers ...uint64) {
	for _, n := range numbers {
		w.text = binary.AppendUvarint(w.text, n)
	}
}

func (w *outcomeWriter) writeTimes(times ...int64) {
	for _, t := range times {
		if t == 0 {
			w.writeUints(0)
		} else {
			w.writeUints(uint64(t-w.epoch)<<1 | 1)
		}
	}
}

// writeClient writes a client's number, and the first time its names. The id of its connection means nothing to another
// process, so it is left out.
func (w *outcomeWriter) writeClient(id *core.ClientIdentity) {
	if n, isWritten := w.clients[id]; isWritten || !isNamed(id) {
		w.writeUints(n)
		return
	}
	if w.clients == nil {
		w.clients = make(map[*core.ClientIdentity]uint64)
	}
	n := uint64(len(w.clients) + 1)
	w.clients[id] = n
	w.writeUints(n)
	w.writeTexts(id.Name, id.User, id.Server)
}

func (w *outcomeWriter) writeTexts(texts ...string) {
	for _, text := range texts {
		w.text = store.AppendText(w.text, text)
	}
}

func (w *outcomeWriter) writeConsumer(c *Consumer) {
	st, o := c.state.State(), &c.outcomes
	w.writeUints(uint64(w.epoch), c.exclusiveSeq, st.Delivered.Stream, st.Delivered.Consumer)
	w.writeUints(c.countRemoved(), o.skippedUpTo, o.missedUpTo)
	w.writePending(st)
	for _, s := range [...]*seqRanges{&o.unknown, &o.passed, &o.abandoned} {
		w.writeRanges(s)
	}
	w.writeEndings(o)
	w.writeFirstTries(&c.attempts)
	w.writeAttemptLists(c)
}

func (w *outcomeWriter) writePending(st *store.ConsumerState) {
	var list []store.SeqRange
	for p := range st.EachPending {
		n := len(list)
		if n == w.limit {
			list[n-1].Last = st.Delivered.Stream
			break
		}
		if n > 0 && list[n-1].Last+1 == p.StreamSeq {
			list[n-1].Last++
		} else {
			list = append(list, store.SeqRange{First: p.StreamSeq, Last: p.StreamSeq})
		}
	}
	w.writeUints(uint64(len(list)))
	for _, r := range list {
		w.writeUints(r.First, r.Last-r.First)
	}
}

func (w *outcomeWriter) writeRanges(s *seqRanges) {
	first, forgottenUpTo := max(len(s.ranges)-w.limit, 0), s.forgottenUpTo
	for _, r := range s.ranges[:first] {
		forgottenUpTo = max(forgottenUpTo, r.Last)
	}
	w.writeUints(forgottenUpTo, uint64(len(s.ranges)-first))
	for _, r := range s.ranges[first:] {
		w.text = store.AppendSpan(w.text, r)
	}
}

func (w *outcomeWriter) writeEndings(o *outcomes) {
	n, forgottenUpTo := len(o.endings), o.forgottenUpTo
	w.writeUints(uint64(min(n, w.limit)))
	for i := range n {
		e := &o.endings[(o.nextEnding+i)%n]
		if i < n-w.limit {
			forgottenUpTo = max(forgottenUpTo, e.seq)
			continue
		}
		w.writeUints(e.seq, e.deliveries, uint64(e.kind), uint64(e.failure))
		w.writeTimes(e.at)
		w.writeClient(e.holder)
		w.text = store.AppendText(w.text, e.reason)
	}
	w.writeUints(forgottenUpTo)
}

func (w *outcomeWriter) writeFirstTries(g *attemptLog) {
	g.orderFirstTries()
	tries := g.firstTries[max(len(g.firstTries)-w.limit, 0):]
	w.writeUints(uint64(len(tries)))
	for _, t := range tries {
		w.writeUints(t.seq)
		w.writeTimes(t.start, t.ended)
		w.writeClient(t.client)
	}
}

// writeAttemptLists writes the latest lists. If there is room, it adds the first attempts that are still open.
func (w *outcomeWriter) writeAttemptLists(c *Consumer) {
	g, limit := &c.attempts, min(w.limit, c.attemptListLimit())
	first, forgottenUpTo := max(len(g.lists)-limit, 0), g.forgottenUpTo
	for _, l := range g.lists[:first] {
		forgottenUpTo = max(forgottenUpTo, l.seq)
	}
	var lists []*attemptList
	room := min(limit-len(g.lists), maxFirstTries)
	for p := range c.state.State().EachPending {
		if len(lists) >= room {
			break
		}
		if g.bySeq[p.StreamSeq] != nil {
			continue
		}
		a := c.currentAttempt(p)
		if a.start == 0 { // nothing is known, not even that it has not been refused
			a.end = attemptUnknown
		}
		lists = append(lists, &attemptList{p.StreamSeq, []attempt{a}})
	}
	lists = append(lists, g.lists[first:]...)
	w.writeUints(forgottenUpTo, uint64(len(lists)))
	for _, l := range lists {
		w.writeUints(l.seq, uint64(len(l.attempts)))
		for _, a := range l.attempts {
			w.writeUints(a.delivery, uint64(a.end))
			w.writeTimes(a.start, a.ended, a.lateAck)
			w.writeClient(a.client)
		}
	}
}

// outcomeReader decodes what an outcomeWriter has written.
type outcomeReader struct {
	store.Varints
	epoch   int64
	latest  int64 // of the times that have been read
	clients []*core.ClientIdentity
}

// parseOutcomes decodes the result of AppendOutcomes.
func parseOutcomes(text []byte) (s savedOutcomes, ok bool) {
	r := outcomeReader{Varints: store.Varints{Rest: text}}
	r.epoch = int64(r.Uint())
	s.created, s.exclusiveSeq = r.epoch, r.Uint()
	s.delivered = store.SeqPair{Stream: r.Uint(), Consumer: r.Uint()}
	s.numRemoved = r.Uint()
	o := &s.outcomes
	o.skippedUpTo, o.missedUpTo = r.Uint(), r.Uint()
	for range r.readBelow(maxPassedRanges + 1) {
		first := r.Uint()
		s.pending = append(s.pending, store.SeqRange{First: first, Last: first + r.Uint()})
	}
	for _, ranges := range [...]*seqRanges{&o.unknown, &o.passed, &o.abandoned} {
		ranges.forgottenUpTo = r.Uint()
		for range r.readBelow(maxPassedRanges + 1) {
			ranges.ranges = append(ranges.ranges, r.Span())
		}
	}
	for range r.readBelow(maxEndings + 1) {
		o.endings = append(o.endings, ending{
			seq: r.Uint(), deliveries: r.Uint(), kind: endingKind(r.readBelow(int(endedThenRepeated) + 1)),
			failure: failure(r.readBelow(int(failedByTimeout) + 1)), at: r.readTime(), holder: r.readClient(), reason: r.Text(),
		})
	}
	o.forgottenUpTo = r.Uint()
	r.readAttempts(&s.attempts)
	s.evidence = r.Bytes(r.Count(1))
	return s, !r.Bad && len(r.Rest) == 0
}

func (r *outcomeReader) readAttempts(g *attemptLog) {
	for range r.readBelow(maxFirstTries + 1) {
		g.addFirstTry(firstTry{seq: r.Uint(), start: r.readTime(), ended: r.readTime(), client: r.readClient()})
	}
	g.forgottenUpTo = r.Uint()
	for range r.readBelow(maxAttemptLists + 1) {
		l := &attemptList{seq: r.Uint()}
		for range r.readBelow(maxAttemptsPerList + 1) {
			l.attempts = append(l.attempts, attempt{
				delivery: r.Uint(), end: attemptEnd(r.readBelow(int(numAttemptEnds))),
				start: r.readTime(), ended: r.readTime(), lateAck: r.readTime(), client: r.readClient(),
			})
		}
		if len(l.attempts) == 0 || g.bySeq[l.seq] != nil {
			r.Bad = true
			return
		}
		g.addList(l, maxAttemptLists)
	}
}

// readBelow reads a number that must be below limit.
func (r *outcomeReader) readBelow(limit int) int {
	n := r.Uint()
	if n >= uint64(limit) {
		r.Bad = true
		return 0
	}
	return int(n)
}

func (r *outcomeReader) readTime() int64 {
	n := r.Uint()
	if n == 0 {
		return 0
	}
	t := r.epoch + int64(n)>>1
	r.latest = max(r.latest, t)
	return t
}

func (r *outcomeReader) readClient() *core.ClientIdentity {
	n := r.readBelow(len(r.clients) + 2)
	if n == 0 {
		return nil
	}
	if n > len(r.clients) {
		r.clients = append(r.clients, &core.ClientIdentity{Name: r.Text(), User: r.Text(), Server: r.Text()})
	}
	return r.clients[n-1]
}
