package core

// Hot path.

import (
	"bytes"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/token"
	"github.com/midge-nats/midge/trace"
)

// responseTable holds the responses that an exporting account is waiting for. The token that identifies a
// response also gives its index: its number modulo the size of the table. The rest of the token is random, so
// that nobody can guess one from others. When the table doubles, each entry moves to one of two indexes that
// no other can have.
//
// A map took twice the time: a request and its response are mostly handled by different processors, so what
// matters is how much memory both touch. Places are used in sequence, so that the next one is near.
type responseTable struct {
	// Immutable after construction.
	account       *Account
	prefix        []byte // "_R_.XXXXXX."
	lookupSubject []byte // stands for all responses when their receivers are looked up
	began         time.Time

	mu        sync.Mutex // guards the fields below
	places    []response // 0, or a power of two
	nextPlace int        // the place to try first
	pending   int
	timer     *time.Timer
	timerDue  time.Duration // since began; 0 when the timer is not set
}

// response is one entry: it waits for the responses to a request, or for the traces of the servers behind an
// import. It takes two cache lines.
type response struct {
	id      token.Token     // 0 for a free place
	expires time.Duration   // since the table began
	im      *ServiceImport  // by which the request came
	extras  *responseExtras // nil for nearly all
	length  uint8
	reply   [95]byte // the requester's reply subject
}

// responseExtras is what only few responses need.
type responseExtras struct {
	reply       []byte         // a subject too long for response.reply
	measurement *Measurement   // nil unless the request is measured
	returns     *trace.Returns // counts the traces that come back; nil if it waits for responses
}

// subject returns the requester's reply subject.
func (r *response) subject() []byte {
	if r.extras != nil && r.extras.reply != nil {
		return r.extras.reply
	}
	return r.reply[:r.length]
}

// minPlaces is the size of the smallest table.
const minPlaces = 16

// expect adds an entry for responses that go to a reply subject in the importing account, and returns their
// token. more may be nil.
func (t *responseTable) expect(p *Publisher, im *ServiceImport, reply []byte, more *responseExtras) token.Token {
	now := p.now().Sub(t.began)
	expires := now + im.Export.threshold()
	t.mu.Lock()
	defer t.mu.Unlock()
	if 2*t.pending >= len(t.places) {
		t.growLocked()
	}
	mask := len(t.places) - 1
	for t.places[t.nextPlace&mask].id != 0 {
		t.nextPlace++
	}
	at := t.nextPlace & mask
	t.nextPlace = at + 1
	r := &t.places[at]
	r.id, r.expires = token.New(at, len(t.places)), expires
	if r.im != im {
		r.im = im
	}
	if len(reply) > len(r.reply) {
		if more == nil {
			more = new(responseExtras)
		}
		more.reply = append([]byte(nil), reply...)
	}
	if more != nil {
		r.extras = more
		if ms := more.measurement; ms != nil && ms.replyInterest {
			im.importer.measuredReplies.Add(reply)
		}
	}
	r.length = uint8(copy(r.reply[:], reply))
	t.pending++
	if t.timerDue == 0 || expires < t.timerDue {
		t.armLocked(now, expires)
	}
	return r.id
}

func (t *responseTable) growLocked() {
	old := t.places
	t.places = make([]response, max(2*len(old), minPlaces))
	for i := range old {
		if id := old[i].id; id != 0 {
			t.places[id.Place(len(t.places))] = old[i]
		}
	}
}

// findLocked returns the response of a token, nil if there is none.
func (t *responseTable) findLocked(id token.Token) *response {
	if id == 0 || len(t.places) == 0 {
		return nil
	}
	if r := &t.places[id.Place(len(t.places))]; r.id == id {
		return r
	}
	return nil
}

func (t *responseTable) removeLocked(r *response) {
	r.id = 0
	if r.extras != nil {
		if ms := r.extras.measurement; ms != nil && ms.replyInterest {
			r.im.importer.measuredReplies.Remove(r.subject())
		}
		r.extras = nil
	}
	t.pending--
}

// remove removes an entry if it is still there, and returns its measurement, if any.
func (t *responseTable) remove(id token.Token) (measured *Measurement) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.findLocked(id)
	if r == nil {
		return nil
	}
	if r.extras != nil {
		measured = r.extras.measurement
	}
	t.removeLocked(r)
	return measured
}

// measuredFor returns the reply subjects of an account's measured requests that had a
// subscriber.
func (t *responseTable) measuredFor(requester *Account) map[token.Token][]byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	found := make(map[token.Token][]byte)
	for i := range t.places {
		r := &t.places[i]
		if r.id != 0 && r.im.importer == requester && r.extras != nil && r.extras.measurement != nil && r.extras.measurement.replyInterest {
			found[r.id] = bytes.Clone(r.subject())
		}
	}
	return found
}

// lookup returns the import that a request came through, and the requester's reply subject appended to dst. It
// removes the entry after the last response: the only one, or an empty message without headers at the end of a
// stream.
func (t *responseTable) lookup(p *Publisher, id token.Token, m *Msg, dst []byte) (im *ServiceImport, reply []byte, more *responseExtras) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.findLocked(id)
	if r == nil {
		return nil, dst, nil
	}
	im, more = r.im, r.extras
	reply = append(dst, r.subject()...)
	switch {
	case more != nil && more.returns != nil:
	case im.Export.Response == ResponseSingle || m.Size() == 0:
		if m.Trace == nil || !m.Trace.Only() {
			t.removeLocked(r)
		}
	default:
		r.expires = p.now().Sub(t.began) + im.Export.threshold()
	}
	return im, reply, more
}

// armLocked sets the timer to when an entry expires. Nearly every response arrives long before that, so it is
// cheaper to let the timer find nothing than to reset it for each.
func (t *responseTable) armLocked(now, expires time.Duration) {
	if t.timer == nil {
		t.timer = time.AfterFunc(expires-now, t.expire)
	} else {
		t.timer.Reset(expires - now)
	}
	t.timerDue = expires
}

// stop stops the timer, which would keep the account in memory until the last response
// expires.
func (t *responseTable) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer != nil {
		t.timer.Stop()
	}
}

// sweepPausePerPlace is the least time between two sweeps, for each place of the table: about
// a hundred times as long as it takes to check the place.
const sweepPausePerPlace = 200 * time.Nanosecond

// expire removes expired entries and reports their measurements.
func (t *responseTable) expire() {
	for _, ms := range t.removeExpired() {
		ms.finish(t.account.broker, LatencyServiceTimeout)
	}
}

// removeExpired removes expired entries and returns their measurements. It frees the table
// if no entry is left.
func (t *responseTable) removeExpired() (measured []*Measurement) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Since(t.began)
	t.timerDue = 0
	next := time.Duration(0)
	for i := range t.places {
		r := &t.places[i]
		switch {
		case r.id == 0:
		case r.expires <= now:
			if r.extras != nil && r.extras.measurement != nil {
				measured = append(measured, r.extras.measurement)
			}
			t.removeLocked(r)
		case next == 0 || r.expires < next:
			next = r.expires
		}
	}
	if t.pending == 0 {
		t.places = nil
		return measured
	}
	t.armLocked(now, max(next, now+sweepPausePerPlace*time.Duration(len(t.places))))
	return measured
}
