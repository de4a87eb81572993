package system

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/inbox"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// The subjects of requests that count subscribers. Users of the system account send to subscribersSubject, and servers
// query each other on serverSubscribersSubject. Both responses are a number in plain text.
const (
	subscribersSubject       = "$SYS.DEBUG.SUBSCRIBERS" // payload: "subject [queue]"
	serverSubscribersSubject = "$SYS.REQ.ACCOUNT.NSUBS" // payload: JSON with account, subject and queue
)

// subscriberCountTimeout is how long this server waits for other servers to report their subscriber counts. A server
// without subscribers might not respond at all.
const subscriberCountTimeout = 500 * time.Millisecond

// subscriberQuery selects the subscribers to count: an account, a subject and optionally a queue group.
type subscriberQuery struct {
	Account string `json:"acc"`
	Subject string `json:"subject"`
	Queue   string `json:"queue,omitempty"`
}

// serveSubscriberCounts starts the service that counts the subscribers of a subject across this server and all other
// servers.
func (s *System) serveSubscriberCounts() error {
	prefix := "$SYS._INBOX." + s.ServerNameHash() + ".NSUBS."
	in, err := inbox.Open(inbox.Config{Account: s.account, Prefix: prefix})
	if err != nil {
		return fmt.Errorf("system service %q: %w", prefix+"*", err)
	}
	s.subscriberCounts = in
	onRequest := func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		f := strings.Fields(string(m.Payload()))
		c := p.Conn()
		isForwarded := c != nil && (c.Kind().IsRoute() || c.Kind().IsGateway())
		if len(m.Reply) == 0 || len(f) == 0 || isForwarded {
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
		return s.jobs.Push(func(p *core.Publisher) { s.countAllSubscribers(p, &i, reply) })
	}
	onServerRequest := func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		var i subscriberQuery
		reply := string(m.Reply)
		if reply == "" || strings.HasPrefix(reply, prefix) || json.Unmarshal(m.Payload(), &i) != nil {
			return true
		}
		return s.jobs.Push(func(p *core.Publisher) { s.sendSubscriberCount(p, reply, s.countLocalSubscribers(&i)) })
	}
	for subject, h := range map[string]core.MsgHandler{subscribersSubject: onRequest, serverSubscribersSubject: onServerRequest} {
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
func (s *System) countAllSubscribers(p *core.Publisher, i *subscriberQuery, reply string) {
	// Only jobs use these, and they run on one goroutine.
	subscribers, pendingServers := s.countLocalSubscribers(i), s.peers.count()
	payload, err := json.Marshal(i)
	if pendingServers == 0 || err != nil {
		s.sendSubscriberCount(p, reply, subscribers)
		return
	}
	countsReply, forget := s.subscriberCounts.Expect(func(body []byte) bool {
		n, err := strconv.Atoi(string(body))
		return err != nil || s.jobs.Push(func(p *core.Publisher) {
			subscribers += max(0, n)
			pendingServers--
			if pendingServers == 0 {
				s.sendSubscriberCount(p, reply, subscribers)
			}
		})
	})
	p.PublishInternalWithIntent(core.IntentServer, s.account, []byte(serverSubscribersSubject), countsReply, nil, payload)
	time.AfterFunc(subscriberCountTimeout, func() {
		forget()
		s.jobs.Push(func(p *core.Publisher) {
			if pendingServers > 0 {
				pendingServers = 0 // a response that is still queued must not complete the count again
				s.sendSubscriberCount(p, reply, subscribers)
			}
		})
	})
}

func (s *System) sendSubscriberCount(p *core.Publisher, reply string, n int) {
	p.PublishInternal(s.account, []byte(reply), nil, nil, strconv.AppendInt(nil, int64(n), 10))
}

// countLocalSubscribers counts the subscriptions of this server's clients and leafnodes that overlap i.Subject. If
// i.Queue is set, only members of that queue group are counted.
func (s *System) countLocalSubscribers(i *subscriberQuery) (n int) {
	acc := s.broker.LookupAccount(i.Account)
	if acc == nil || !subject.Valid(i.Subject) {
		return 0
	}
	for sub := range acc.Subscriptions() {
		c := sub.Conn()
		isLocal := c != nil && (c.Kind().IsClient() || c.Kind().IsLeafnode())
		if !isLocal || (i.Queue != "" && sub.Queue() != i.Queue) {
			continue
		}
		if subject.Overlaps(sub.Subject(), i.Subject) {
			n++
		}
	}
	return n
}
