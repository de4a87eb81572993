package drain

import (
	"bytes"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// maxLatePulls limits the pulls of one client that are ended on its next server.
const maxLatePulls = 8192

// latePulls are the pulls that a client sends after step 3. Publishing them would be wrong for a client that pulls again after a
// reconnect, so they are ended on its next server.
type latePulls struct {
	mu      sync.Mutex           // guards the fields below
	removed []*core.Subscription // inboxes that this server has removed, and that the client may still use
	pulls   []latePull
}

type latePull struct {
	inbox *core.Subscription
	reply []byte
}

func (l *latePulls) rememberInbox(s *core.Subscription) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.removed = append(l.removed, s)
}

func (l *latePulls) add(c *core.Conn, reply []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	inbox := c.FindInbox(reply)
	i := slices.IndexFunc(l.removed, func(s *core.Subscription) bool { return subject.Matches(reply, s.Subject()) })
	if i >= 0 {
		inbox = l.removed[i]
	}
	if inbox != nil && len(l.pulls) < maxLatePulls {
		l.pulls = append(l.pulls, latePull{inbox, bytes.Clone(reply)})
	}
}

// end ends the pulls whose inboxes are on another server, and reports whether nothing more is worth waiting for.
func (l *latePulls) end(d *Drainer, sinceClose time.Duration) (isDone bool) {
	p := d.opt.Broker.BorrowPublisher()
	defer d.opt.Broker.ReturnPublisher(p)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pulls = slices.DeleteFunc(l.pulls, func(pull latePull) bool {
		if !d.isOnOtherServer(pull.inbox) {
			return false
		}
		// Nothing counts as undelivered, or a client that has pulled again already would ask for too much.
		p.PublishForStream(core.IntentUserSubject, pull.inbox.Account(), pull.reply, nil, nil, expiryStatus(pullSize{}), nil)
		return true
	})
	return len(l.pulls) == 0 || sinceClose > reconnectTimeout || (sinceClose > lateTimeout && !d.HasClusterPeer())
}

func newTag() string { return "-" + rand.Text()[:8] }

// literalPrefixLen returns the length of the tokens of pattern that precede its first wildcard.
func literalPrefixLen(pattern string) (n int) {
	for token := range subject.Tokens(pattern) {
		if token == "*" || token == ">" {
			break
		}
		n += len(token) + len(".")
	}
	return max(n-len("."), 0)
}
