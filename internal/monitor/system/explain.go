package system

import (
	"fmt"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/monitor/explain"
)

// Explain explains the delivery of a message on this server.
func (s *System) Explain(q explain.Question) (*explain.Answer, error) {
	o := s.monitor.Options()
	var more []*conf.Account
	for acc := range s.broker.Accounts() {
		if acc.Name() != core.GlobalAccount {
			more = append(more, rulesOf(acc)) // replaced by the configured account, which has places
		}
	}
	return explain.New(o, more, subscribed{s.broker}).Ask(q)
}

// rulesOf returns the rules of an account that is not in the configuration, in the form of
// a configured one.
func rulesOf(acc *core.Account) *conf.Account {
	a := &conf.Account{Name: acc.Name()}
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
		if e.Service {
			a.Exports = append(a.Exports, &conf.Export{Service: e.Subject, Accounts: e.Approved})
		}
	}
	for _, im := range acc.ServiceImports() {
		a.Imports = append(a.Imports, &conf.Import{Service: im.Subject, Account: im.From.Name(), To: im.Local})
	}
	return a
}

// subscribed implements explain.Interest with this server's subscriptions.
type subscribed struct{ broker *core.Broker }

// maxPatterns bounds the subjects that are compared with the one asked about.
const maxPatterns = 100_000

// Receivers lists who subscribes, the servers that links lead to included.
func (b subscribed) Receivers(account, subject string) (list []explain.Receiver) {
	acc := b.broker.LookupAccount(account)
	if acc == nil {
		return nil
	}
	r := acc.Index().Match([]byte(subject))
	for _, sub := range r.Plain {
		if !sub.Private() {
			list = append(list, receiver(sub, subject))
		}
	}
	for _, g := range r.Queues {
		for _, sub := range g.Members {
			list = append(list, receiver(sub, subject))
		}
	}
	return list
}

func receiver(sub *core.Subscription, subject string) explain.Receiver {
	r := explain.Receiver{Account: sub.Account().Name(), Subject: sub.Subject(), Queue: sub.Queue(), Who: "this server itself"}
	c := sub.Conn()
	if c == nil {
		return r
	}
	r.Who = fmt.Sprintf("%s %d", c.Kind(), c.ID())
	if name := c.Name(); name != "" {
		r.Who += fmt.Sprintf(" %q", name)
	}
	g := c.Grant()
	if g == nil || !c.Kind().IsClient() {
		return r
	}
	if g.User != "" {
		r.Who += " of user " + g.User
		r.User = g.User
	}
	r.Account = g.Account.Name() // another one's, if it imports the stream
	if r.Account == sub.Account().Name() && !g.Permissions.MaySubscribe(subject, sub.Queue()) {
		r.Refused = explain.MayNotReceive
	}
	return r
}

// Stream names the cluster's stream that has a subject.
func (b subscribed) Stream(account, subject string) string {
	acc := b.broker.LookupAccount(account)
	if acc == nil {
		return ""
	}
	return b.broker.FindStream(acc, []byte(subject))
}

// Patterns lists what clients and other servers subscribe to.
func (b subscribed) Patterns(account string) (list []string) {
	acc := b.broker.LookupAccount(account)
	if acc == nil {
		return nil
	}
	for sub := range acc.Subscriptions() {
		if sub.Conn() != nil && len(list) < maxPatterns {
			list = append(list, sub.Subject())
		}
	}
	return list
}
