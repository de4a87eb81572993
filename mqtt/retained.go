package mqtt

// This file sends retained messages to a new subscription. They are read from the stream page by page, as fast as the
// client takes them; the server keeps none in memory.

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// The size of a page of retained messages.
const (
	pageMessages = 512
	pageBytes    = 1 << 20
)

// retainedReplay is the progress of one subscription through the retained messages.
type retainedReplay struct {
	// Immutable after construction.
	sub       *subscription
	lastWrite *chan struct{} // account.lastRetain at the time of SUBSCRIBE; reading must not overtake that write

	// Owned by the read loop until startReplays, and then by continueReplays.
	nextSeq   uint64
	lastSeq   uint64 // of the stream when reading began; 0 until it is needed
	exhausted bool   // all messages have been read
	noDirect  bool   // the stream does not serve batches
	page      []*storedMsg

	// Guarded by Conn.mu.
	superseded      map[string]struct{} // subjects on which the subscription has received a newer message
	supersededBytes int64
}

// supersedeRetainedLocked keeps the retained message of a subject from following a newer message.
func (c *Conn) supersedeRetainedLocked(r *retainedReplay, subj []byte) {
	if _, ok := r.superseded[string(subj)]; ok {
		return
	}
	if r.superseded == nil {
		r.superseded = make(map[string]struct{})
	}
	r.superseded[string(subj)] = struct{}{}
	const entryBytes = 32
	r.supersededBytes += int64(entryBytes + len(subj))
	c.window.waitingBytes += int64(entryBytes + len(subj))
	c.checkBacklogLocked()
}

// endReplayLocked detaches r from its subscription. r may be nil.
func (c *Conn) endReplayLocked(r *retainedReplay) {
	if r != nil && r.sub.replay == r {
		c.window.waitingBytes -= r.supersededBytes
		r.sub.replay, r.superseded = nil, nil
	}
}

// prefetchRetained reads about one page in total before SUBACK. For most subscriptions that is everything, so that
// their retained messages precede whatever the client does next. continueReplays reads the rest, also after an error.
func (c *Conn) prefetchRetained(replays []*retainedReplay, deadline time.Time) {
	room := pageBytes
	for _, r := range replays {
		for read := 0; !r.exhausted; read = len(r.page) {
			if room <= 0 || time.Now().After(deadline) || c.account.readRetained(r, deadline) != nil {
				return
			}
			for _, m := range r.page[read:] {
				room -= max(len(m.Header)+len(m.Payload), pageBytes/pageMessages)
			}
		}
	}
}

// startReplays sends the prefetched messages, and leaves the rest to a goroutine.
func (c *Conn) startReplays(replays []*retainedReplay) {
	replays = slices.DeleteFunc(replays, c.sendRetainedBatch)
	if len(replays) == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.replays) == 0 {
		c.server.deps.Broker.Go("mqtt retained", func() { c.continueReplays(replays[0]) })
	} else { // drop those that a repeated SUBSCRIBE has replaced
		c.replays = c.replays[:1+len(slices.DeleteFunc(c.replays[1:], func(r *retainedReplay) bool { return r.sub.replay != r }))]
	}
	c.replays = append(c.replays, replays...)
}

// continueReplays works through c.replays, whose first element is r.
func (c *Conn) continueReplays(r *retainedReplay) {
	for pause := time.Millisecond; r != nil; {
		before := len(r.page)
		switch {
		case c.sendRetainedBatch(r):
			c.mu.Lock()
			if r, c.replays = nil, slices.Delete(c.replays, 0, 1); len(c.replays) > 0 {
				r = c.replays[0]
			}
			c.mu.Unlock()
		case len(r.page) < before, len(r.page) == 0 && c.account.readRetained(r, c.account.requestDeadline()) == nil:
			pause = time.Millisecond
		default: // the client or the stream is slow
			c.server.sleepUnlessStopped(pause)
			pause = min(pause+pause/2, time.Second)
		}
	}
}

// sendRetainedBatch sends the messages of r.page for which the client has room. It reports whether the replay has
// ended.
func (c *Conn) sendRetainedBatch(r *retainedReplay) (ended bool) {
	a, most := c.account, min(c.server.settings.Load().MaxPending/4, pageBytes)
	var obsolete []uint64
	ended = true
	c.withLockIfOpen(func(p *core.Publisher) {
		for ; r.sub.replay == r && len(r.page) > 0; r.page = r.page[1:] {
			if w := &c.window; w.waitingRetained > 0 && w.waitingBytes > most || c.conn.Stats().Pending > most {
				break
			}
			m, ok := a.decodeRetained(r.page[0])
			d := &delivery{message: m, sub: r.sub, isRetained: true}
			switch _, superseded := r.superseded[string(m.subject)]; {
			case !ok:
				a.warnf("skipped the retained message %q, which cannot be read", r.page[0].Subject)
			case m.isExpired():
				c.dropDelivery(d, drops.Expired)
				fallthrough
			case len(m.payload) == 0:
				obsolete = append(obsolete, r.page[0].Seq)
			case !superseded && c.applySubscriptionOptionsLocked(d) == "":
				c.enqueueLocked(p, d)
			}
		}
		if r.exhausted && len(r.page) == 0 {
			c.endReplayLocked(r)
		}
		ended = r.sub.replay != r
	})
	for _, seq := range obsolete {
		c.server.withPublisher(func(p *core.Publisher) { a.deleteRetained(p, seq) })
	}
	return ended
}

// decodeRetained returns the message that the stream holds as stored. A removal marker has no payload.
func (a *account) decodeRetained(stored *storedMsg) (m message, ok bool) {
	subj := []byte(strings.TrimPrefix(stored.Subject, a.retained.prefix))
	text := protocol.HeaderValue(stored.Header, retainedFlagsHeader)
	if text == nil {
		var old legacyRetained
		ok = json.Unmarshal(stored.Payload, &old) == nil && old.Subject != ""
		return message{subject: subj, payload: old.Payload, qos: min(old.Flags>>1&3, 2)}, ok
	}
	flags, err := strconv.ParseInt(string(text), 16, 8)
	return restoreMessage(subj, stored.Header, stored.Payload, min(byte(flags)>>1&3, 2)), err == nil
}

// readRetained appends the next retained messages to r.page. The leader decides whether there are any, so that no
// acknowledged message is missed. A direct get then fetches a batch of those that follow.
func (a *account) readRetained(r *retainedReplay, deadline time.Time) error {
	if r.lastWrite != nil && !a.server.await(*r.lastWrite, time.Until(deadline)) {
		return errTimeout
	}
	s := a.retained
	pattern := s.prefix + r.sub.subject
	m, err := s.loadMsg(deadline, object{"seq": r.nextSeq, "next_by_subj": pattern})
	if err != nil && !isNoJetStream(err) {
		return err
	}
	if r.exhausted = m == nil || r.lastSeq != 0 && m.Seq > r.lastSeq; r.exhausted {
		return nil
	}
	r.page, r.nextSeq = append(r.page, m), m.Seq+1
	if r.exhausted = !subject.HasWildcard(pattern); r.exhausted {
		return nil
	}
	if r.lastSeq == 0 {
		info, err := s.callAPI(deadline, "STREAM.INFO", nil)
		if err != nil {
			return err
		}
		r.lastSeq = info.State.LastSeq
	}
	if !r.noDirect && r.nextSeq <= r.lastSeq {
		batch, err := s.loadBatch(pattern, r.nextSeq)
		r.noDirect = err != nil && len(batch) == 0
		for _, m := range batch {
			if r.nextSeq = m.Seq + 1; m.Seq <= r.lastSeq {
				r.page = append(r.page, m)
			}
		}
	}
	r.exhausted = r.nextSeq > r.lastSeq
	return nil
}

// loadBatch returns consecutive messages that match pattern, starting at the sequence from. It may return some even on
// error.
func (s *stream) loadBatch(pattern string, from uint64) ([]*storedMsg, error) {
	query, err := json.Marshal(object{"seq": from, "next_by_subj": pattern, "batch": pageMessages, "max_bytes": pageBytes})
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex // a message may arrive during the timeout
	var batch []*storedMsg
	previous := "0"
	collect := func(m *core.Msg) (isFinal bool) {
		mu.Lock()
		defer mu.Unlock()
		value := func(name string) string { return string(protocol.HeaderValue(m.Header(), name)) }
		seq, err := strconv.ParseUint(value("Nats-Sequence"), 10, 64)
		if err != nil || seq < from || value("Nats-Last-Sequence") != previous { // the end, or a gap
			return true
		}
		previous = value("Nats-Sequence")
		batch = append(batch, &storedMsg{Subject: value("Nats-Subject"), Seq: seq, Header: bytes.Clone(m.Header()), Payload: bytes.Clone(m.Payload())})
		return false
	}
	a := s.account
	_, err = a.roundTrip(&request{
		subject: a.apiSubject("DIRECT.GET." + s.name), payload: query, deadline: a.requestDeadline(), leaderOf: s.name, isFinal: collect,
	}, firstAttemptTimeout)
	mu.Lock()
	defer mu.Unlock()
	return batch, err
}
