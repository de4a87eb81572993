package drops

// Hot path: Admit runs for dropped messages. It refuses a record without a lock and without an allocation, except
// about once a second; see noteRefusal.

import (
	"bytes"
	"hash/maphash"
	"sync"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// Each rate is a bucket that holds the records of burstWindow. The constants give what one record takes of that time.
// [I-31]
const (
	burstWindow = 5 * time.Second

	// A subject has one bucket for messages with headers, whose ids may differ, and one for the others, which all look
	// alike.
	headerCost = time.Second / 1000
	plainCost  = time.Second / 4

	// A subject without a bucket is new, and has to fit three others. Each is wider than the one before, so a flood of
	// new subjects that fills one leaves room for other first tokens, and for other senders.
	familyCost     = time.Second / 500 // one sender's subjects with the same first token
	senderCost     = time.Second / 1000
	newSubjectCost = time.Second / 5000 // all senders of an account

	// A full bucket of an account or of the server refuses nothing, because that would hit the quiet too. Instead, a
	// record costs its own buckets overloadCost, which only the busy cannot afford.
	accountCost  = time.Second / 2000
	serverCost   = time.Second / 10_000
	overloadCost = time.Second / 2
)

// fullUntil returns the time at which b has room again, or 0 if it has room now. b may be nil.
func fullUntil(b *rate.Bucket, now mono.Time) int64 {
	if b == nil {
		return 0
	}
	if excess := b.Level(now) - burstWindow; excess >= 0 {
		return int64(now.Add(excess + 1))
	}
	return 0
}

// The size of the limiter's table, which takes 96 KiB.
const (
	limiterSets = 1024
	limiterWays = 8
)

// limiter holds the buckets of subjects and senders in a set-associative table. A new key replaces the emptiest bucket
// of its set, so those of a flood stay.
type limiter struct {
	mu     sync.Mutex // held to change a tag or a bucket; reading needs no lock
	server rate.Bucket
	sets   [limiterSets]struct {
		tags    [limiterWays]atomic.Uint32
		buckets [limiterWays]rate.Bucket
	}
}

func tagOf(key uint64) uint32 { return uint32(key>>32) | 1 }

// find returns the bucket of a key, or nil.
func (t *limiter) find(key uint64) *rate.Bucket {
	set, tag := &t.sets[key%limiterSets], tagOf(key)
	for i := range set.tags {
		if set.tags[i].Load() == tag {
			return &set.buckets[i]
		}
	}
	return nil
}

// addLocked puts a record into the bucket of a key, which it creates if necessary.
func (t *limiter) addLocked(key uint64, now mono.Time, cost time.Duration) {
	b := t.find(key)
	if b == nil {
		set, emptiest := &t.sets[key%limiterSets], 0
		for i := range set.buckets {
			if set.buckets[i].EmptyAt() < set.buckets[emptiest].EmptyAt() {
				emptiest = i
			}
		}
		b = &set.buckets[emptiest]
		b.Reset()
		set.tags[emptiest].Store(tagOf(key))
	}
	b.Add(now, cost)
}

// Candidate is what the rate limits need to know of a dropped message.
type Candidate struct {
	Reason    Reason
	Subject   []byte // nil if it is not known
	HasHeader bool   // the message may have an id or a trace id
	Sender    uint64 // the id of the sender's connection, or 0
}

var (
	seed      = maphash.MakeSeed()
	inboxHash = maphash.String(seed, inboxes)
)

// spread is an odd number with mixed bits. Multiplying by it turns small numbers into keys that differ everywhere.
const spread = 0x9e3779b97f4a7c15

// Refusal says for which further candidates of the same reason, sender and kind of message a caller need not ask. The
// zero Refusal stands for none.
type Refusal struct {
	Until int64 // on the clock that Admit is given
	// PrefixBytes, if not 0, extends the refusal from the candidate's subject to those that begin with as many of its
	// bytes.
	PrefixBytes int
}

// Admit reports whether the rate limits allow a record of c at the given time, in nanoseconds of the monotonic clock.
// If so, the caller passes the record to Keep.
func (l *Ledger) Admit(c Candidate, nanos int64) (ok bool, _ Refusal) {
	ok, refusal := l.admit(&c, mono.Time(nanos))
	if !ok {
		l.noteRefusal(&c, refusal, mono.Time(nanos))
	}
	return ok, refusal
}

func (l *Ledger) admit(c *Candidate, now mono.Time) (ok bool, _ Refusal) {
	t := l.history.ensureLimiter()
	lane := uint64(c.Reason) << 1
	cost := plainCost
	if c.HasHeader {
		lane, cost = lane|1, headerCost
	}
	salt := l.salt + lane*spread
	key, prefixBytes := inboxHash^salt, 0
	if hasInboxPrefix(c.Subject) {
		prefixBytes = bytes.IndexByte(c.Subject, '.') + 1
	} else {
		key = maphash.Bytes(seed, c.Subject) ^ salt
	}
	b := t.find(key)
	if b == nil && hasInboxToken(c.Subject) {
		key = inboxHash ^ salt
		b = t.find(key)
	}
	if b == nil {
		return l.admitNewSubject(t, c, key, cost, now)
	}
	if until := fullUntil(b, now); until != 0 {
		return false, Refusal{until, prefixBytes}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	accountFloor, serverFloor := l.addToSharedLocked(t, now)
	t.addLocked(key, now, max(cost, accountFloor, serverFloor))
	return true, Refusal{}
}

// admitNewSubject is Admit for a subject that has no bucket yet.
func (l *Ledger) admitNewSubject(t *limiter, c *Candidate, key uint64, cost time.Duration, now mono.Time) (ok bool, _ Refusal) {
	sender := (l.salt ^ (c.Sender<<8 | uint64(c.Reason))) * spread
	firstToken := c.Subject[:bytes.IndexByte(c.Subject, '.')+1] // empty for all subjects of one token
	family := maphash.Bytes(seed, firstToken) ^ sender
	if until := fullUntil(t.find(family), now); until != 0 {
		return false, Refusal{until, len(firstToken)}
	}
	if until := max(fullUntil(t.find(sender), now), fullUntil(&l.newSubjects, now)); until != 0 {
		return false, Refusal{Until: until}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	accountFloor, serverFloor := l.addToSharedLocked(t, now)
	t.addLocked(key, now, cost)
	t.addLocked(family, now, familyCost)
	t.addLocked(sender, now, max(senderCost, accountFloor))
	l.newSubjects.Add(now, max(newSubjectCost, serverFloor))
	return true, Refusal{}
}

// addToSharedLocked puts a record into the buckets of the account and of the server. Each result is overloadCost if
// that bucket is full, and otherwise 0.
func (l *Ledger) addToSharedLocked(t *limiter, now mono.Time) (accountFloor, serverFloor time.Duration) {
	if l.records.Level(now) >= burstWindow {
		return overloadCost, 0
	}
	l.records.Add(now, accountCost)
	if t.server.Level(now) >= burstWindow {
		return 0, overloadCost
	}
	t.server.Add(now, serverCost)
	return 0, 0
}

// inboxes stands for all inboxes, which count as one subject. [I-31]
const inboxes = "_INBOX.>"

// groupOf returns the subject as which s counts.
func groupOf(s string) string {
	if b := []byte(s); hasInboxPrefix(b) || hasInboxToken(b) {
		return inboxes
	}
	return s
}

// hasInboxPrefix reports whether s begins like a reply subject of a client, an import or a gateway. The customary inbox
// prefix of a single user, such as _INBOX_alice, is among them.
func hasInboxPrefix(s []byte) bool {
	return len(s) > 0 && (s[0] == '_' || s[0] == '$') &&
		(subject.HasPrefix(s, "_INBOX") || subject.HasPrefix(s, "_R_.") || subject.HasPrefix(s, "_GR_.") || subject.HasPrefix(s, "$GR."))
}

// nuidBytes is the length of the random token that client libraries append to an inbox prefix.
const nuidBytes = 22

// hasInboxToken reports whether s looks like an inbox with another prefix: its last token, or the one before, is a
// NUID.
func hasInboxToken(s []byte) bool {
	return len(s) > nuidBytes+1 && (endsInNUID(s) || endsInNUID(s[:max(bytes.LastIndexByte(s, '.'), 0)]))
}

func endsInNUID(s []byte) bool {
	dot := len(s) - nuidBytes - 1
	if dot < 1 || s[dot] != '.' {
		return false
	}
	upper := 0
	for _, c := range s[dot+1:] {
		switch {
		case 'A' <= c && c <= 'Z':
			upper++
		case ('a' > c || c > 'z') && ('0' > c || c > '9'):
			return false
		}
	}
	return upper > 3 // a NUID has nine on average, and a name in camel case seldom more than three
}
