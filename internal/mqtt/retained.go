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

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

// The size of a page of retained messages.
const (
	pageMessages = 512
	pageBytes    = 1 << 20
)

// A request with a wildcard filter makes the stream find and count all matches, so reading many pages that way takes
// quadratic time. A replay with many matches therefore scans the stream: it reads all messages, and applies the filter
// itself.
const (
	minScanPages = 16 // this many filtered requests take about as long as a scan
	maxScanRatio = 16 // messages that a scan may read for each match; they may have to cross a slow link
)

// retainedReplay tracks the progress of sending retained messages to one new subscription.
type retainedReplay struct {
	// Immutable after construction.
	sub       *subscription
	lastWrite *chan struct{} // account.lastRetain at the time of SUBSCRIBE; reading must not overtake that write

	// Owned by the read loop until startReplays, and then by continueReplays.
	nextSeq     uint64
	lastSeq     uint64 // the stream's last sequence when reading began; 0 until it is needed
	numStored   uint64 // the number of messages in the stream at that time
	exhausted   bool   // all messages have been read
	scansAll    bool   // the requests have no filter; see isScanCheaper
	singleReads int    // how many messages to read one by one, because a batch has failed
	page        []*storedMsg

	replayOrder // guarded by Conn.mu
}

// prefetchRetained reads about one page of retained messages, for all replays together, before SUBACK is sent. Usually
// there are no more, so the client gets them all before its next packet is processed. continueReplays reads any that
// remain, even if the prefetch failed.
func (c *Conn) prefetchRetained(replays []*retainedReplay, deadline time.Time) {
	space := pageBytes
	for _, r := range replays {
		for read := 0; !r.exhausted; read = len(r.page) {
			if space <= 0 || time.Now().After(deadline) || c.account.readRetained(r, deadline) != nil {
				return
			}
			for _, m := range r.page[read:] {
				space -= max(len(m.Header)+len(m.Payload), pageBytes/pageMessages)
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

// continueReplays sends the remaining retained messages for each element of c.replays, starting with the first, r.
func (c *Conn) continueReplays(r *retainedReplay) {
	for pause := time.Millisecond; r != nil; {
		before := len(r.page)
		switch {
		case c.sendRetainedBatch(r):
			c.extendHold()
			c.mu.Lock()
			r, c.replays = nil, slices.Delete(c.replays, 0, 1)
			if len(c.replays) > 0 {
				r = c.replays[0]
			}
			c.mu.Unlock()
		case len(r.page) < before, len(r.page) == 0 && c.account.readRetained(r, c.account.requestDeadline()) == nil:
			c.extendHold()
			pause = time.Millisecond
		default: // the client or the stream is slow
			if before > 0 {
				c.extendHold()
			}
			c.server.sleepUnlessStopped(pause)
			pause = min(pause+pause/2, time.Second)
		}
	}
}

// sendRetainedBatch sends the messages of r.page for which the client has space. It reports whether the replay has
// ended.
func (c *Conn) sendRetainedBatch(r *retainedReplay) (ended bool) {
	a, most := c.account, min(c.server.settings.Load().pacedPending()/4, pageBytes)
	var obsolete []uint64
	ended = true
	c.withLockIfOpen(func(p *core.Publisher) {
		w := &c.window
		r.mayPromote = false
		for ; r.sub.replay == r && len(r.page) > 0; r.page = r.page[1:] {
			if w.retainedBytes > most || c.conn.Stats().Pending > most {
				break
			}
			m, ok := a.decodeRetained(r.page[0])
			d := &delivery{message: m, sub: r.sub, isRetained: true}
			if !ok {
				a.warnf("skipped a retained message that cannot be read")
				continue
			}
			if !a.mayReadCopy(m.subject) {
				continue
			}
			switch {
			case m.isExpired():
				c.dropDelivery(d, drops.Expired)
				fallthrough
			case len(m.payload) == 0:
				obsolete = append(obsolete, r.page[0].Seq)
			case !r.isSuperseded(m.subject) && c.applySubscriptionOptionsLocked(d) == "":
				c.enqueueRetainedLocked(p, r, d)
			}
		}
		if r.exhausted && len(r.page) == 0 {
			c.addReplacementsLocked(r)
			c.endReplayLocked(r)
		}
		if w.numReplays == 0 {
			w.endHold()
		}
		c.sendWaitingLocked(p)
		ended = r.sub.replay != r
	})
	for _, seq := range obsolete {
		c.server.withPublisher(func(p *core.Publisher) { a.deleteRetained(p, seq) })
	}
	return ended
}

// decodeRetained decodes a message from the stream of retained messages. If the stored message only marks the removal
// of a retained message, the result has no payload.
func (a *account) decodeRetained(stored *storedMsg) (m message, ok bool) {
	subj := []byte(strings.TrimPrefix(stored.Subject, a.retained.prefix))
	text := protocol.HeaderValue(stored.Header, retainedFlagsHeader)
	if text == nil {
		var old legacyRetained
		ok = json.Unmarshal(stored.Payload, &old) == nil && old.Subject != ""
		return message{subject: subj, payload: old.Payload, qos: min(old.Flags>>1&3, 2)}, ok
	}
	flags, err := strconv.ParseInt(string(text), 16, 8)
	return decodeStoredMessage(nil, subj, stored.Header, stored.Payload, min(byte(flags)>>1&3, 2)), err == nil
}

// readRetained appends the next retained messages to r.page. It reads the first message from the stream's leader,
// because a lagging replica could miss an acknowledged message. It then fetches a batch of further messages with a
// direct get.
func (a *account) readRetained(r *retainedReplay, deadline time.Time) error {
	if r.lastWrite != nil && !a.server.await(*r.lastWrite, time.Until(deadline)) {
		return errTimeout
	}
	s := a.retained
	wanted := s.prefix + r.sub.subject
	pattern := wanted
	if r.scansAll {
		pattern = ">"
	}
	isFirst, hasWildcard := r.nextSeq == 1, subject.HasWildcard(pattern)
	m, isLast, err := s.loadNextMsg(deadline, pattern, r.nextSeq, isFirst && hasWildcard)
	if err != nil && !isNoJetStream(err) {
		return err
	}
	r.exhausted = m == nil
	if r.exhausted {
		return nil
	}
	r.addMatching(wanted, m)
	// Many filters match one topic. If the leader has not said so, a second request shows that for less than it costs
	// to begin a batch.
	r.exhausted = isLast || !hasWildcard
	if r.exhausted || isFirst {
		return nil
	}
	if r.lastSeq == 0 {
		info, err := s.requestAPI(deadline, "STREAM.INFO", nil)
		if err != nil {
			return err
		}
		r.lastSeq, r.numStored = info.State.LastSeq, info.State.Messages
	}
	if r.singleReads > 0 {
		r.singleReads--
	} else if r.nextSeq <= r.lastSeq {
		if batch, err := s.loadBatch(pattern, r.nextSeq); len(batch) > 0 {
			r.addMatching(wanted, batch...)
			r.scansAll = r.scansAll || isScanCheaper(batch, r.numStored)
		} else if err != nil {
			r.singleReads = pageMessages
		}
	}
	r.exhausted = r.nextSeq > r.lastSeq
	return nil
}

// addMatching advances r past msgs, and adds to r.page those that match pattern and were stored before reading began.
func (r *retainedReplay) addMatching(pattern string, msgs ...*storedMsg) {
	for _, m := range msgs {
		r.nextSeq = m.Seq + 1
		if (r.lastSeq == 0 || m.Seq <= r.lastSeq) && subject.Matches(m.Subject, pattern) {
			r.page = append(r.page, m)
		}
	}
}

// isScanCheaper reports whether the matches that follow a filtered batch are better found by reading the whole stream.
func isScanCheaper(batch []*storedMsg, numStored uint64) bool {
	text := protocol.HeaderValue(batch[len(batch)-1].Header, "Nats-Num-Pending")
	pending, _ := strconv.ParseUint(string(text), 10, 64) // 0 on error
	return pending >= minScanPages*uint64(len(batch)) && pending*maxScanRatio >= numStored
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
		batch = append(batch, &storedMsg{Subject: value("Nats-Subject"), Seq: seq, Header: bytes.Clone(m.Header()), Payload: bufpool.Intern(m.Payload())})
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
