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

// The subjects for counting subscribers: for users of the system account, and between servers. Both respond in
// plain text.
const (
	subscribersSubject = "$SYS.DEBUG.SUBSCRIBERS" // "subject [queue]"
	ownSubscribers     = "$SYS.REQ.ACCOUNT.NSUBS" // JSON of interestOf
)

// countTimeout is how long to wait for other servers. Those without subscribers may not respond.
const countTimeout = 500 * time.Millisecond

// interestOf is what is counted.
type interestOf struct {
	Account string `json:"acc"`
	Subject string `json:"subject"`
	Queue   string `json:"queue,omitempty"`
}

// counts are the requests that wait for other servers.
type counts struct {
	mu   sync.Mutex // guards the fields below
	last uint64
	open map[string]*count // by the subject of the servers' responses
}

// count is one of them.
type count struct {
	reply     string // reply subject of the request
	sum, left int    // subscribers so far, servers that have not responded
}

// countSubscribers subscribes to the requests that count the subscribers of a subject, here
// and on all other servers.
func (s *System) countSubscribers() error {
	inbox := "$SYS._INBOX." + s.ShortName() + ".NSUBS."
	asked := func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		f := strings.Fields(string(m.Payload()))
		c := p.Conn()
		if len(m.Reply) == 0 || len(f) == 0 || c != nil && (c.Kind().IsRoute() || c.Kind().IsGateway()) {
			return true // or it is for the server that it came from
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

// countAll counts the subscribers here and asks the other servers, if there are any.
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

// begin adds a count and returns the subject for the servers' responses.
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

// add adds one server's response and returns the count if that was the last.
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

// end stops waiting for a count and returns it, nil if nobody waits for it.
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

// subscribers counts the subscriptions of this server's clients and leafnodes that overlap
// a subject, or the members of a queue group there.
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
