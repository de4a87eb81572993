package sandbox

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

const (
	// maxLostReplies limits the number of reply subjects in lostReplies. At the limit, the older half is forgotten.
	maxLostReplies = 100_000
	// furtherReplyWindow is how long additional replies to a request are dropped after its first reply was dropped.
	furtherReplyWindow = 5 * time.Second
)

// lostReplies holds the reply subjects of the requests that a DropReply fault has hit. The replies are discarded just
// before they would reach the requester, so the responder sees an unchanged request and a successful reply.
type lostReplies struct {
	mu       sync.Mutex // guards the fields below
	subjects map[replyKey]*lostReply
	requests int // number of requests that were hit
}

type replyKey struct{ account, subject string }

// lostReply is the state of one reply subject. Some clients use the same subject for many requests.
type lostReply struct {
	requester  *core.Conn // nil if the requester does not subscribe to the subject; all subscribers then lose the reply
	request    int        // the value of lostReplies.requests after the last hit
	unanswered int        // number of hit requests whose first reply has yet to be dropped
	reused     bool       // a later request with this reply subject was not hit, so its reply must arrive
	lostAt     time.Time  // when unanswered last decreased
}

// trackRequest records whether the replies to the request m from client c must be dropped. It is called for every
// request; hit is true if a DropReply fault applies to it.
func (l *lostReplies) trackRequest(c *core.Conn, m *core.Msg, hit bool) {
	// Ignore the fault if nobody receives the request. No reply will come, so the entry would remain, and would drop
	// the reply to a later request with the same reply subject.
	hit = hit && m.Account.HasInterest(m.Subject)
	if hit && !slices.ContainsFunc(m.Account.Sublist().Match(m.Reply).Plain, func(s *core.Subscription) bool { return s.Conn() == c }) {
		c = nil
	}
	key := replyKey{m.Account.Name(), string(m.Reply)}
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.subjects[key]
	if !hit {
		if r != nil {
			r.reused = true
		}
		return
	}
	if r == nil {
		r = l.addLocked(key)
	}
	l.requests++
	r.requester = c
	r.request = l.requests
	r.reused = false
	r.unanswered++
}

func (l *lostReplies) addLocked(key replyKey) *lostReply {
	if l.subjects == nil {
		l.subjects = make(map[replyKey]*lostReply)
	}
	if len(l.subjects) >= maxLostReplies {
		maps.DeleteFunc(l.subjects, func(_ replyKey, r *lostReply) bool { return r.request <= l.requests-maxLostReplies/2 })
	}
	r := new(lostReply)
	l.subjects[key] = r
	return r
}

// claimReply reports whether a message with the given subject is a reply that must not reach the client c. If so,
// it counts the reply as lost.
func (l *lostReplies) claimReply(c *core.Conn, subject []byte) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.subjects) == 0 {
		return false
	}
	key := replyKey{c.Account().Name(), string(subject)}
	switch r := l.subjects[key]; {
	case r == nil || (r.requester != nil && r.requester != c):
		return false
	case r.unanswered > 0:
		r.unanswered--
		r.lostAt = time.Now()
	case r.reused || time.Since(r.lostAt) > furtherReplyWindow:
		delete(l.subjects, key)
		return false
	}
	return true
}

func (l *lostReplies) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.subjects = nil
}
