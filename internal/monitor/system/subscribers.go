package system

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// The subjects of requests that count subscribers. Users of the system account send to the first, and servers send to
// the second. Both responses are a number in plain text.
const (
	subscribersSubject = "$SYS.DEBUG.SUBSCRIBERS" // payload: "subject [queue]"
	ownSubscribers     = "$SYS.REQ.ACCOUNT.NSUBS" // payload: JSON with account, subject and queue
)

// countTimeout is how long a subscriber count waits for the responses of other servers. A server without subscribers
// might not respond at all.
const countTimeout = 500 * time.Millisecond

// interestOf selects the subscribers to count: an account, a subject and optionally a queue group.
type interestOf struct {
	Account string `json:"acc"`
	Subject string `json:"subject"`
	Queue   string `json:"queue,omitempty"`
}

// counts holds the subscriber count requests that are waiting for responses from other servers.
type counts struct {
	mu   sync.Mutex // guards the fields below
	last uint64
	open map[string]*count // keyed by the reply subject sent to the other servers
}

// count is a subscriber count request that is waiting for responses from other servers.
type count struct {
	reply     string // reply subject of the request
	sum, left int    // subscribers so far, servers that have not responded
}

// countSubscribers starts the service that counts the subscribers of a subject across this server and all other
// servers.
func (s *System) countSubscribers() error {
	inbox := "$SYS._INBOX." + s.ShortName() + ".NSUBS."
	asked := func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		f := strings.Fields(string(m.Payload()))
		c := p.Conn()
		if len(m.Reply) == 0 || len(f) == 0 || c != nil && (c.Kind().IsRoute() || c.Kind().IsGateway()) {
			// Ignore invalid requests. A request that arrived over a route or gateway is handled by the server where
			// it was published.
			return true
		}
		i := interestOf{Account: s.account.Name(), Subject: f[0]}
		if c != nil && c.Account() != nil {
			i.Account = c.Account().Name()
		}
		if len(f) > 1 {
			i.Queue = f[1]
		}
		reply := string(m.Reply)
		return s.jobs.Push(func(p *core.Publisher) { s.countAll(p, &i, inbox, reply) })
	}
	askedByServer := func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		var i interestOf
		reply := string(m.Reply)
		if reply == "" || strings.HasPrefix(reply, inbox) || json.Unmarshal(m.Payload(), &i) != nil {
			return true
		}
		return s.jobs.Push(func(p *core.Publisher) { s.sendCount(p, reply, s.subscribers(&i)) })
	}
	answered := func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		which := string(m.Subject)
		n, err := strconv.Atoi(string(m.Payload()))
		return err != nil || s.jobs.Push(func(p *core.Publisher) {
			if c := s.counts.add(which, n); c != nil {
				s.sendCount(p, c.reply, c.sum)
			}
		})
	}
	for subject, h := range map[string]core.MsgHandler{subscribersSubject: asked, ownSubscribers: askedByServer, inbox + "*": answered} {
		sub, err := s.account.Handle(subject, "", h)
		if err != nil {
			return fmt.Errorf("system service %q: %w", subject, err)
		}
		s.keepSubscription(s.account, sub)
	}
	return nil
}

// countAll counts the local subscribers, requests the counts of the other servers if there are any, and sends the sum
// to reply.
func (s *System) countAll(p *core.Publisher, i *interestOf, inbox, reply string) {
	c := &count{reply: reply, sum: s.subscribers(i), left: s.peers.count()}
	question, err := json.Marshal(i)
	if c.left == 0 || err != nil {
		s.sendCount(p, reply, c.sum)
		return
	}
	which := s.counts.begin(inbox, c)
	p.PublishInternalFor(core.IntentServer, s.account, []byte(ownSubscribers), []byte(which), nil, question)
	time.AfterFunc(countTimeout, func() {
		s.jobs.Push(func(p *core.Publisher) {
			if c := s.counts.end(which); c != nil {
				s.sendCount(p, c.reply, c.sum)
			}
		})
	})
}

// begin registers the pending count c and returns a unique reply subject for the other servers' responses.
func (l *counts) begin(inbox string, c *count) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil {
		l.open = make(map[string]*count)
	}
	l.last++
	which := inbox + strconv.FormatUint(l.last, 10)
	l.open[which] = c
	return which
}

// add adds one server's response to a pending count. If no more responses are outstanding, it removes the count and
// returns it; otherwise it returns nil.
func (l *counts) add(which string, n int) *count {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.open[which]
	if c == nil {
		return nil
	}
	c.sum += max(0, n)
	if c.left--; c.left > 0 {
		return nil
	}
	delete(l.open, which)
	return c
}

// end removes a pending count and returns it. It returns nil if the count has already completed.
func (l *counts) end(which string) *count {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.open[which]
	delete(l.open, which)
	return c
}

func (s *System) sendCount(p *core.Publisher, reply string, n int) {
	p.PublishInternal(s.account, []byte(reply), nil, nil, strconv.AppendInt(nil, int64(n), 10))
}

// subscribers counts the subscriptions of this server's clients and leafnodes that overlap i.Subject. If i.Queue is
// set, only members of that queue group are counted.
func (s *System) subscribers(i *interestOf) (n int) {
	acc := s.broker.LookupAccount(i.Account)
	if acc == nil || !subject.Valid(i.Subject) {
		return 0
	}
	for sub := range acc.Subscriptions() {
		c := sub.Conn()
		if c == nil || !c.Kind().IsClient() && !c.Kind().IsLeafnode() || i.Queue != "" && sub.Queue() != i.Queue {
			continue
		}
		if subject.Overlaps(sub.Subject(), i.Subject) {
			n++
		}
	}
	return n
}
