package system

import (
	"errors"
	"fmt"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/monitor/explain"
)

// maxConcurrentExplains limits the EXPLAIN requests that may be reading MQTT sessions at the same time.
const maxConcurrentExplains = 16

// serveExplain handles an EXPLAIN request. Reading MQTT sessions waits for JetStream, so a server with MQTT responds from
// another goroutine.
func (s *System) serveExplain(r *request) (any, error) {
	q, err := decodeOptions[explain.Question](r)
	switch {
	case err != nil:
		return nil, err
	case s.monitor.Options().MQTT.Port == 0:
		return s.Explain(q)
	case s.numExplaining.Load() >= maxConcurrentExplains:
		return nil, errors.New("too many explanations are in progress; try again in a moment")
	}
	s.numExplaining.Add(1)
	s.broker.Go("explain", func() {
		defer s.numExplaining.Add(-1)
		var answer *explain.Answer
		var err error
		if failed := s.broker.NewPublisher(core.KindSystem).RunWithRecovery("system request", r.subject, func() { answer, err = s.Explain(q) }); failed != nil {
			err = failed
		}
		s.jobs.Push(func(p *core.Publisher) {
			s.sendResponse(p, r, false, func(*request) (any, error) { return answer, err })
		})
	})
	return nil, errNoResponse
}

// Explain reports whether and to whom this server would deliver the message that q describes.
func (s *System) Explain(q explain.Question) (*explain.Answer, error) {
	o := s.monitor.Options()
	var running []*conf.Account
	for acc := range s.broker.Accounts() {
		running = append(running, toConfAccount(acc))
	}
	model := explain.New(o, running, brokerInterest{s.broker})
	model.FindMQTTSessions = s.server.FindMQTTSessions
	return model.Ask(q)
}

// toConfAccount converts the trace view, limits, mappings, service exports and service imports of a running account to
// a conf.Account. It is needed for accounts and rules that are not in the configuration.
func toConfAccount(acc *core.Account) *conf.Account {
	a := &conf.Account{Name: acc.Name(), TraceView: acc.DefaultTraceView()}
	l := acc.Limits()
	a.Limits = &conf.AccountLimits{MaxConn: l.Connections, MaxLeafs: l.Leafnodes, MaxSubs: l.Subscriptions, MaxPayload: l.PayloadBytes}
	for _, m := range acc.Mappings().List() {
		c := &conf.Mapping{Source: m.Source}
		for _, d := range m.Dests {
			c.Destinations = append(c.Destinations, conf.MapDest{Subject: d.Subject, Weight: uint8(d.Percent), Cluster: d.Cluster})
		}
		a.Mappings = append(a.Mappings, c)
	}
	for _, e := range acc.Exports() {
		if e.IsService {
			a.Exports = append(a.Exports, &conf.Export{Service: e.Subject, Accounts: e.ApprovedAccounts})
		}
	}
	for _, im := range acc.ServiceImports() {
		a.Imports = append(a.Imports, &conf.Import{Service: im.Subject, Account: im.From.Name(), To: im.Local})
	}
	return a
}

// brokerInterest implements explain.Interest with this server's subscriptions.
type brokerInterest struct{ broker *core.Broker }

// maxPatterns is the maximum number of subjects that Patterns returns. It bounds the search for similar subjects.
const maxPatterns = 100_000

// Receivers returns the subscribers that match a subject in an account, including other servers that have announced
// interest.
func (b brokerInterest) Receivers(account, subject string) (list []explain.Receiver) {
	acc := b.broker.LookupAccount(account)
	if acc == nil {
		return nil
	}
	r := acc.Sublist().Match([]byte(subject))
	if strings.HasPrefix(subject, "$JS.API.") && acc.IsSystemAPI([]byte(subject)) {
		// Only servers receive these requests, even if clients of the system account subscribe to them.
		for _, sub := range r.Plain {
			if c := sub.Conn(); explain.IsJetStreamRequest(subject) && !sub.Private() && (c == nil || c.Kind().IsLink()) {
				return []explain.Receiver{{Account: account, Subject: sub.Subject(), Who: explain.JetStreamAPI}}
			}
		}
		if remote := acc.GatewaySubscriptions([]byte(subject)); len(remote) > 0 && explain.IsJetStreamRequest(subject) {
			return []explain.Receiver{{Account: account, Subject: remote[0].Subject, Who: explain.JetStreamAPI}}
		}
		return nil
	}
	for _, sub := range r.Plain {
		if !sub.Private() {
			list = append(list, describeReceiver(sub, subject))
		}
	}
	for _, g := range r.Queues {
		for _, sub := range g.Members {
			list = append(list, describeReceiver(sub, subject))
		}
	}
	return appendGatewayReceivers(list, acc, subject)
}

// appendGatewayReceivers takes the list of a message's receivers in this cluster, and appends the other clusters that
// would get the message. A queue group gets the message only in the nearest cluster where a member may receive it. [G-23]
func appendGatewayReceivers(list []explain.Receiver, acc *core.Account, subject string) []explain.Receiver {
	served := make(map[string]bool) // by queue group
	for _, r := range list {
		served[r.Queue] = served[r.Queue] || r.Refused == ""
	}
	for _, s := range acc.GatewaySubscriptions([]byte(subject)) {
		if s.Queue == "" || !served[s.Queue] {
			served[s.Queue] = true
			list = append(list, explain.Receiver{Account: acc.Name(), Subject: s.Subject, Queue: s.Queue, Who: fmt.Sprintf("Gateway %q", s.Cluster)})
		}
	}
	return list
}

func describeReceiver(sub *core.Subscription, subject string) explain.Receiver {
	r := explain.Receiver{Account: sub.Account().Name(), Subject: sub.Subject(), Queue: sub.Queue(), Who: "this server itself"}
	c := sub.Conn()
	if c == nil {
		if acc, name := sub.Stream(); name != "" {
			r.Account, r.Stream, r.Who = acc.Name(), name, fmt.Sprintf("stream %q", name)
		}
		return r
	}
	r.Who = fmt.Sprintf("%s %d", c.Kind(), c.ID())
	if name := c.Name(); name != "" {
		r.Who += fmt.Sprintf(" %q", name)
	}
	if peer := c.MQTT(); peer != nil {
		r.Who, r.MQTT = fmt.Sprintf("MQTT client %.256q", c.Name()), &explain.MQTTReceiver{ClientID: c.Name()}
		r.MQTT.Filter, r.MQTT.QoS = peer.DescribeSubscription(sub)
		if !sub.IsImported() { // an import may change the subject
			r.Refused = explain.MQTTNonDeliveryReason(sub.Subject(), subject)
		}
	}
	g := c.Grant()
	if g == nil || !c.Kind().IsClient() {
		return r
	}
	if g.User != "" {
		r.Who += " of user " + g.User
		r.User = g.User
	}
	// With a stream import, the client's account differs from the subscription's account.
	r.Account = g.Account.Name()
	if r.Account == sub.Account().Name() && !g.Permissions.MaySubscribe(subject, sub.Queue()) {
		r.Refused = explain.MayNotReceive
	}
	return r
}

// FindStream returns the name of the clustered stream that listens on a subject, or "" if there is none.
func (b brokerInterest) FindStream(account, subject string) string {
	acc := b.broker.LookupAccount(account)
	if acc == nil {
		return ""
	}
	return b.broker.FindStream(acc, []byte(subject))
}

// SubscribedSubjects returns the subjects that clients and other servers subscribe to in an account.
func (b brokerInterest) SubscribedSubjects(account string) (list []string) {
	acc := b.broker.LookupAccount(account)
	if acc == nil {
		return nil
	}
	for sub := range acc.Subscriptions() {
		if sub.Conn() != nil && len(list) < maxPatterns {
			list = append(list, sub.Subject())
		}
	}
	for _, sub := range acc.GatewaySubscriptions(nil) {
		if len(list) < maxPatterns {
			list = append(list, sub.Subject)
		}
	}
	return list
}

// ConnectedUser implements explain.Interest. One key can have several JWTs, so it uses the user's newest connection.
func (b brokerInterest) ConnectedUser(account, name string) *explain.ConnectedUser {
	var newest *core.Grant
	var newestID uint64
	b.broker.EachConn(func(c *core.Conn) bool {
		if g := c.Grant(); g != nil && g.User == name && (account == "" || account == g.Account.Name()) && c.ID() >= newestID {
			newest, newestID = g, c.ID()
		}
		return true
	})
	if newest == nil {
		return nil
	}
	u := &explain.ConnectedUser{Account: newest.Account.Name(), MaxPayload: newest.Limits.PayloadBytes}
	if newest.Permissions != nil {
		r := newest.Permissions.Rules()
		u.Permissions = &conf.Permissions{Publish: &conf.SubjectPermission{Allow: r.PublishAllow, Deny: r.PublishDeny}}
		if r.Responses != nil {
			u.Permissions.Response = &conf.ResponsePermission{MaxMsgs: r.Responses.Max, Expires: r.Responses.Expires}
		}
	}
	return u
}
