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

// The subjects of requests that count subscribers. Users of the system account send to subscribersSubject, and servers
// query each other on serverSubscribersSubject. Both responses are a number in plain text.
const (
	subscribersSubject       = "$SYS.DEBUG.SUBSCRIBERS" // payload: "subject [queue]"
	serverSubscribersSubject = "$SYS.REQ.ACCOUNT.NSUBS" // payload: JSON with account, subject and queue
)

// subscriberCountTimeout is how long this server waits for other servers to report their subscriber counts. A server without
// subscribers might not respond at all.
const subscriberCountTimeout = 500 * time.Millisecond

// subscriberQuery selects the subscribers to count: an account, a subject and optionally a queue group.
type subscriberQuery struct {
	Account string `json:"acc"`
	Subject string `json:"subject"`
	Queue   string `json:"queue,omitempty"`
}

// pendingCountRequests holds the subscriber count requests that are waiting for responses from other servers.
type pendingCountRequests struct {
	mu      sync.Mutex // guards the fields below
	lastID  uint64
	byReply map[string]*pendingCountRequest // keyed by the reply subject sent to the other servers
}

// pendingCountRequest is a subscriber count request that is waiting for responses from other servers.
type pendingCountRequest struct {
	reply                       string // reply subject of the request
	subscribers, pendingServers int    // subscribers counted so far; servers yet to respond
}

// serveSubscriberCounts starts the service that counts the subscribers of a subject across this server and all other
// servers.
func (s *System) serveSubscriberCounts() error {
	inbox := "$SYS._INBOX." + s.ServerNameHash() + ".NSUBS."
	onRequest := func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		f := strings.Fields(string(m.Payload()))
		c := p.Conn()
		if len(m.Reply) == 0 || len(f) == 0 || (c != nil && (c.Kind().IsRoute() || c.Kind().IsGateway())) {
			// Ignore invalid requests. Also ignore a request that arrived over a route or gateway, because the server
			// where it was published handles it.
			return true
		}
		i := subscriberQuery{Account: s.account.Name(), Subject: f[0]}
		if c != nil && c.Account() != nil {
			i.Account = c.Account().Name()
		}
		if len(f) > 1 {
			i.Queue = f[1]
		}
		reply := string(m.Reply)
		return s.jobs.Push(func(p *core.Publisher) { s.countAllSubscribers(p, &i, inbox, reply) })
	}
	onServerRequest := func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		var i subscriberQuery
		reply := string(m.Reply)
		if reply == "" || strings.HasPrefix(reply, inbox) || json.Unmarshal(m.Payload(), &i) != nil {
			return true
		}
		return s.jobs.Push(func(p *core.Publisher) { s.sendSubscriberCount(p, reply, s.countLocalSubscribers(&i)) })
	}
	onResponse := func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		which := string(m.Subject)
		n, err := strconv.Atoi(string(m.Payload()))
		return err != nil || s.jobs.Push(func(p *core.Publisher) {
			if c := s.subscriberCounts.addResponse(which, n); c != nil {
				s.sendSubscriberCount(p, c.reply, c.subscribers)
			}
		})
	}
	for subject, h := range map[string]core.MsgHandler{subscribersSubject: onRequest, serverSubscribersSubject: onServerRequest, inbox + "*": onResponse} {
		sub, err := s.account.AddHandler(subject, "", h)
		if err != nil {
			return fmt.Errorf("system service %q: %w", subject, err)
		}
		s.trackSubscription(s.account, sub)
	}
	return nil
}

// countAllSubscribers counts the local subscribers, requests the counts of the other servers if there are any, and
// sends the sum to the reply subject.
func (s *System) countAllSubscribers(p *core.Publisher, i *subscriberQuery, inbox, reply string) {
	c := &pendingCountRequest{reply: reply, subscribers: s.countLocalSubscribers(i), pendingServers: s.peers.count()}
	payload, err := json.Marshal(i)
	if c.pendingServers == 0 || err != nil {
		s.sendSubscriberCount(p, reply, c.subscribers)
		return
	}
	which := s.subscriberCounts.register(inbox, c)
	p.PublishInternalWithIntent(core.IntentServer, s.account, []byte(serverSubscribersSubject), []byte(which), nil, payload)
	time.AfterFunc(subscriberCountTimeout, func() {
		s.jobs.Push(func(p *core.Publisher) {
			if c := s.subscriberCounts.remove(which); c != nil {
				s.sendSubscriberCount(p, c.reply, c.subscribers)
			}
		})
	})
}

// register registers the pending count c and returns a unique reply subject for the other servers' responses.
func (l *pendingCountRequests) register(inbox string, c *pendingCountRequest) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byReply == nil {
		l.byReply = make(map[string]*pendingCountRequest)
	}
	l.lastID++
	which := inbox + strconv.FormatUint(l.lastID, 10)
	l.byReply[which] = c
	return which
}

// addResponse adds one server's response to a pending count. If no more responses are outstanding, it removes the count and
// returns it; otherwise it returns nil.
func (l *pendingCountRequests) addResponse(reply string, n int) *pendingCountRequest {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.byReply[reply]
	if c == nil {
		return nil
	}
	c.subscribers += max(0, n)
	if c.pendingServers--; c.pendingServers > 0 {
		return nil
	}
	delete(l.byReply, reply)
	return c
}

// remove removes a pending count and returns it. It returns nil if the count has already completed.
func (l *pendingCountRequests) remove(reply string) *pendingCountRequest {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.byReply[reply]
	delete(l.byReply, reply)
	return c
}

func (s *System) sendSubscriberCount(p *core.Publisher, reply string, n int) {
	p.PublishInternal(s.account, []byte(reply), nil, nil, strconv.AppendInt(nil, int64(n), 10))
}

// countLocalSubscribers counts the subscriptions of this server's clients and leafnodes that overlap i.Subject. If i.Queue is
// set, only members of that queue group are counted.
func (s *System) countLocalSubscribers(i *subscriberQuery) (n int) {
	acc := s.broker.LookupAccount(i.Account)
	if acc == nil || !subject.Valid(i.Subject) {
		return 0
	}
	for sub := range acc.Subscriptions() {
		c := sub.Conn()
		if c == nil || (!c.Kind().IsClient() && !c.Kind().IsLeafnode()) || (i.Queue != "" && sub.Queue() != i.Queue) {
			continue
		}
		if subject.Overlaps(sub.Subject(), i.Subject) {
			n++
		}
	}
	return n
}
