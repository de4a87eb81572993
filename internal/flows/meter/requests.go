package meter

import (
	"iter"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

const (
	// freeBuckets is the size up to which a table grows for any request, and without the budget.
	freeBuckets = 16
	maxBuckets  = 1024

	// A server does not know how long a client waits. A request is overdue after minPatience, or after twice the time
	// of its flow's slowest response, up to maxPatience.
	minPatience = 5 * time.Second
	maxPatience = time.Minute
	// minWait is how long a client that leaves has to have waited for a response, for its lack to be an error.
	// Libraries send some requests just before they close, such as the one that deletes a consumer.
	minWait = 250 * time.Millisecond
	// maxRequestAge is how long a reply subject is remembered, so that a late response is still known as one.
	maxRequestAge = 2 * time.Minute
)

// Direction says whether a client has sent or received a request.
type Direction uint64

// The directions.
const (
	Sent Direction = iota
	Received
)

// Requests has the recent requests on a client's connection, in both directions. It keeps only a hash of each reply
// subject, in a bucket that the hash selects. The zero value is empty.
type Requests struct {
	// lengths has a bit for the length of each reply subject, modulo 64. It rules out most other messages.
	lengths [2]atomic.Uint64
	buckets []bucket // a power of 2, or none
	payer   *Account // of the buckets, if they are more than freeBuckets

	// numOpen is at least the number of open requests in the buckets, by direction.
	numOpen   [2]uint64
	untimed   [2]untimed
	tracksAll bool
}

// TrackAll puts each further request into the table, however busy the connection is.
func (r *Requests) TrackAll() { r.tracksAll = true }

// request stands for the open requests with one reply subject.
type request struct {
	at        mono.Time
	flow      *Flow // nil if it is not counted
	count     uint32
	isShared  bool // several were open at once, so it is not known which one a response is for
	isOverdue bool // it has been counted as an error
}

// MayHave reports whether subject may be the reply subject of a request. It needs no lock.
func (r *Requests) MayHave(subject []byte, d Direction) bool {
	return r.lengths[d&1].Load()>>(uint(len(subject))%64)&1 != 0
}

// Add records a request of the flow f in the meter m. f is nil if the request is not counted.
func (r *Requests) Add(reply []byte, d Direction, m *Meter, f *Flow, now mono.Time) {
	u := &r.untimed[d&1]
	u.extendRow(f, now)
	if u.hasRoom() && isInbox(reply) && r.MayHave(reply, d) && !r.tracksAll {
		u.add(now)
		return
	}
	r.track(reply, d, m, f, now)
}

// track puts a request into the table.
func (r *Requests) track(reply []byte, d Direction, m *Meter, f *Flow, now mono.Time) {
	if !r.MayHave(reply, d) {
		r.lengths[d].Or(1 << (len(reply) % 64))
		if len(r.buckets) == 0 {
			r.buckets = make([]bucket, 1)
		}
	}
	r.numOpen[d&1]++
	key := keyOf(reply, d)
	b := bucketOf(r.buckets, key)
	i := b.find(key)
	switch {
	case i >= 0 && b.isOpen(i) && !b.requests[i].isOverdue:
		b.requests[i].repeat(d, f)
		return
	case i >= 0:
	case !b.isFull():
		i = b.nextSlot()
	default:
		b, i = r.makeRoom(key, m, f, now)
		if i < 0 {
			return
		}
	}
	b.put(i, key, request{at: now, flow: f, count: 1})
}

// repeat adds a request with the same reply subject.
func (q *request) repeat(d Direction, f *Flow) {
	if d == Sent || q.flow == f {
		q.count++
		q.flow, q.isShared = f, true
	} else if !q.flow.mayRespond() { // one request has reached two subscriptions
		q.flow = f
	}
}

// makeRoom returns a slot for a key whose bucket is full, or -1 if all are taken by requests that are counted.
func (r *Requests) makeRoom(key uint64, m *Meter, f *Flow, now mono.Time) (*bucket, int) {
	b := bucketOf(r.buckets, key)
	for ; b.isFull(); b = bucketOf(r.buckets, key) {
		size := 2 * len(r.buckets)
		if size <= freeBuckets {
			r.resize(size, nil)
			continue
		}
		if i := b.findVictim(now); i >= 0 || f == nil {
			return b, i
		}
		if size > maxBuckets || !m.account.hasRoomForBuckets(size/2) {
			f.counts.Sampled = true
			return b, -1
		}
		r.resize(size, m.account)
	}
	return b, b.nextSlot()
}

// findVictim returns the slot of an old request in a full bucket that no figure waits for, or -1.
func (b *bucket) findVictim(now mono.Time) int {
	for range bucketSize {
		i := b.advance()
		q := &b.requests[i]
		q.checkPatience(now)
		if !q.flow.IsLive() || q.flow.isListener || q.isOverdue {
			return i
		}
	}
	return -1
}

// resize moves the open requests to a table of the given size, unless one of its buckets would overflow.
func (r *Requests) resize(size int, payer *Account) {
	buckets := make([]bucket, size)
	for key, q := range r.open {
		b := bucketOf(buckets, key)
		if b.isFull() {
			return
		}
		b.put(b.nextSlot(), key, *q)
	}
	r.setBuckets(buckets, payer)
}

func (r *Requests) setBuckets(buckets []bucket, payer *Account) {
	if r.payer != nil {
		r.payer.buckets.add(-bucketBytes * len(r.buckets))
	}
	r.buckets, r.payer = buckets, nil
	if len(buckets) > freeBuckets {
		r.payer = payer
		payer.buckets.add(bucketBytes * len(buckets))
	}
}

// open yields the requests that have had no response.
func (r *Requests) open(yield func(uint64, *request) bool) {
	for n := range r.buckets {
		b := &r.buckets[n]
		for i, key := range b.keys {
			if b.isOpen(i) && !yield(key, &b.requests[i]) {
				return
			}
		}
	}
}

// Outcome is what a response says of its request; see flows.Failures.
type Outcome uint8

// The outcomes.
const (
	Success Outcome = iota
	Duplicate
	NoResponders
	Rejected
	Failed
)

// Response describes messages that may be responses.
type Response struct {
	Count     int
	Outcome   Outcome
	Code      uint16 // of the error, or 0
	IsRequest bool   // it has a reply subject of its own, so only the table can show that it is a response
	Stream    []byte // that has stored the request, or nil
}

// Answer records the messages x on subject as responses. It reports whether subject is a reply subject, and whether its
// request was still open.
func (r *Requests) Answer(subject []byte, d Direction, x *Response, now mono.Time) (isReply, wasOpen bool) {
	if u := &r.untimed[d&1]; r.numOpen[d&1] == 0 && u.mayHave(subject) && !x.IsRequest {
		u.settle(x)
		return true, true
	}
	return r.lookUpAndAnswer(subject, d, x, now)
}

func (r *Requests) lookUpAndAnswer(subject []byte, d Direction, x *Response, now mono.Time) (isReply, wasOpen bool) {
	u := &r.untimed[d&1]
	b, i := r.find(subject, d)
	if i < 0 {
		mayBeUntimed := u.mayHave(subject) && !x.IsRequest
		if mayBeUntimed {
			u.settle(x)
		}
		return mayBeUntimed, mayBeUntimed
	}
	if !b.isOpen(i) {
		u.numInRow = 0 // only the table tells a further part from the next response
		return true, false
	}
	r.numOpen[d&1]--
	q := &b.requests[i]
	if f := q.flow; f.IsLive() {
		f.hasResponded, f.isListener = true, false
		if !q.isShared {
			f.countTime(now.Sub(q.at))
		}
		if x.Outcome != Success && !q.isOverdue {
			f.countFailure(x)
		}
		if x.Stream != nil {
			f.CountStream(x.Stream)
		}
	}
	q.at = now
	b.settle(i, x.Count)
	return true, true
}

// find returns the slot of a reply subject, or -1.
func (r *Requests) find(reply []byte, d Direction) (*bucket, int) {
	if len(r.buckets) == 0 {
		return nil, -1
	}
	key := keyOf(reply, d)
	b := bucketOf(r.buckets, key)
	return b, b.find(key)
}

// Forget removes a request that the client has sent, without counting anything.
func (r *Requests) Forget(reply []byte) {
	if b, i := r.find(reply, Sent); i >= 0 && b.isOpen(i) {
		b.settle(i, 1)
		r.numOpen[Sent]--
	} else if u := &r.untimed[Sent]; u.mayHave(reply) {
		u.settle(&Response{Count: 1})
	}
}

// Awaits reports whether the client may have sent a request with this reply subject, and has had no response.
func (r *Requests) Awaits(reply []byte) bool {
	b, i := r.find(reply, Sent)
	return (i >= 0 && b.isOpen(i)) || r.untimed[Sent].mayHave(reply)
}

// IsAskedFor reports whether the client has received a request with this reply subject.
func (r *Requests) IsAskedFor(reply []byte) bool {
	_, i := r.find(reply, Received)
	return i >= 0
}

// Open yields the direction and the time of each request that has had no response. The latest of the untimed
// requests stands for them all.
func (r *Requests) Open() iter.Seq2[Direction, mono.Time] {
	return func(yield func(Direction, mono.Time) bool) {
		for d := range r.untimed {
			if u := &r.untimed[d]; u.count > 0 && !yield(Direction(d), u.at) {
				return
			}
		}
		for key, q := range r.open {
			if !yield(Direction(key&1), q.at) {
				return
			}
		}
	}
}

// mayRespond reports whether the subscription with the flow f, which may be nil, looks like that of a service.
func (f *Flow) mayRespond() bool { return f != nil && (f.hasQueue || f.hasResponded) }

func (q *request) checkPatience(now mono.Time) {
	if f := q.flow; f != nil && now.Sub(q.at) >= min(max(minPatience, 2*f.slowest, 2*f.lastTime), maxPatience) {
		q.giveUp()
	}
}

func (q *request) giveUp() {
	f := q.flow
	if q.isOverdue || !f.IsLive() {
		return
	}
	q.isOverdue = true
	if f.isSent || f.hasResponded {
		f.counts.Errors += uint64(q.count)
		f.counts.TimedOut += uint64(q.count)
	} else {
		f.counts.Ignored += uint64(q.count)
		f.isListener = true
	}
}

// Expire counts the requests that are overdue as errors, forgets the old ones, and gives up spare memory. It reports
// whether a later call has more to do.
func (r *Requests) Expire(now mono.Time) (isPending bool) {
	r.untimed[Sent].expire(now)
	r.untimed[Received].expire(now)
	r.numOpen = [2]uint64{}
	numOpen, numKept := 0, 0
	for n := range r.buckets {
		b := &r.buckets[n]
		for i, key := range b.keys {
			q := &b.requests[i]
			q.checkPatience(now)
			if key == 0 || now.Sub(q.at) > maxRequestAge {
				b.free(i)
				continue
			}
			numKept++
			if b.isOpen(i) {
				numOpen++
				r.numOpen[key&1] += uint64(q.count)
			}
		}
	}
	if numKept == 0 {
		r.clear()
	} else if len(r.buckets) > freeBuckets && numOpen < len(r.buckets)/4 {
		r.resize(len(r.buckets)/2, r.payer)
	}
	return numOpen > 0 || r.payer != nil || r.untimed[Sent].count+r.untimed[Received].count > 0
}

// GiveUp counts the open requests of a client that has left as errors, except its own that it has not waited for.
func (r *Requests) GiveUp(now mono.Time) {
	for d := range r.untimed {
		r.untimed[d].leave(now)
	}
	for _, q := range r.open {
		q.leave(now)
	}
}

func (q *request) leave(now mono.Time) {
	if f := q.flow; f != nil && (!f.isSent || now.Sub(q.at) >= minWait) {
		q.giveUp()
	}
}

// Shrink forgets all requests if they take memory from the account's budget.
func (r *Requests) Shrink() {
	if r.payer != nil {
		r.clear()
	}
}

func (r *Requests) clear() {
	r.setBuckets(nil, nil)
	r.numOpen, r.untimed = [2]uint64{}, [2]untimed{}
	r.lengths[Sent].Store(0)
	r.lengths[Received].Store(0)
}
