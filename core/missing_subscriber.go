package core

// This file records why a consumer's deliver subject or inbox may have no subscriber. [I-10]

import (
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

const (
	// maxDeniedSubscriptions is how many an account remembers on each server.
	maxDeniedSubscriptions = 16
	// deniedSubscriptionMemory is how long one counts if its client has left.
	deniedSubscriptionMemory = time.Minute
)

// DeniedSubscription is a subscription that a client's permissions or its limit on subscriptions have refused, or the limit of a
// leafnode connection. It is immutable.
type DeniedSubscription struct {
	Client *ClientIdentity
	Rule   string // its file and line or its JWT, or ""
	// Limit is the number of subscriptions that the client may have, or 0 if its permissions have refused this one.
	Limit int
	// LimitOwner is whose limit that is: "user", "account" or "server".
	LimitOwner string
	// IsLeafnode is set if Client is a leafnode connection. Its name is then that of the other server.
	IsLeafnode bool

	subject string
	at      time.Time
}

// recordDeniedSubscription remembers that limit, or the permissions of g if it is 0, have kept c from subscribing to subj.
func (c *Conn) recordDeniedSubscription(g *Grant, subj string, limit int) {
	isLeafnode := c.Kind().IsLeafnode() && limit > 0
	if !c.Kind().IsClient() && !isLeafnode {
		return
	}
	if g.Account == nil || len(subj) > maxNoticeSubjectBytes || subj == ">" || (limit == 0 && strings.HasSuffix(subj, ">")) {
		return
	}
	d := &DeniedSubscription{Client: c.identify(), Limit: limit, IsLeafnode: isLeafnode, subject: subj, at: time.Now()}
	switch {
	case limit == 0:
		if locate := c.broker.locateRule; locate != nil {
			d.Rule = locate(g, subj, false)
		}
	case limit == g.Limits.Subscriptions:
		d.LimitOwner = "user"
	case limit == g.Account.Limits().Subscriptions:
		d.LimitOwner = "account"
	default:
		d.LimitOwner = "server"
	}
	n := &g.Account.notices
	n.mu.Lock()
	defer n.mu.Unlock()
	n.denials = slices.DeleteFunc(n.denials, func(old *DeniedSubscription) bool { return old.subject == subj })
	if len(n.denials) == maxDeniedSubscriptions {
		n.denials = slices.Delete(n.denials, 0, 1)
	}
	n.denials = append(n.denials, d)
}

// RecordDeniedInterest remembers that limit has kept the leafnode connection c from subscribing to subj.
func (c *Conn) RecordDeniedInterest(subj string, limit int) {
	c.recordDeniedSubscription(c.Grant(), subj, limit)
}

// ForgetDeniedInterest is called when the leafnode connection c has subscribed to subj. Such a connection outlives its subscribers.
func (c *Conn) ForgetDeniedInterest(subj string) {
	n := &c.Account().notices
	n.mu.Lock()
	defer n.mu.Unlock()
	n.denials = slices.DeleteFunc(n.denials, func(d *DeniedSubscription) bool { return d.Client.ConnID == c.id && d.subject == subj })
}

// FindDeniedSubscription returns the latest subscription that this server has refused and that would match subj, or nil.
func (a *Account) FindDeniedSubscription(subj string) *DeniedSubscription {
	a.notices.mu.Lock()
	denials := slices.Clone(a.notices.denials)
	a.notices.mu.Unlock()
	for _, d := range slices.Backward(denials) {
		if subject.Matches(subj, d.subject) && (time.Since(d.at) < deniedSubscriptionMemory || !a.HasLeft(d.Client)) {
			return d
		}
	}
	return nil
}

// DescribeHidingRule returns the rule of this server's leafnode connections that may hide the subscribers of subj, or "".
func (a *Account) DescribeHidingRule(subj string) string {
	return a.describeHidingRule([]byte(subj), nil)
}

// ListQueueGroups returns the sorted names of the queue groups that subscribe to exactly subj, other than those behind gateways.
func (a *Account) ListQueueGroups(subj string) (names []string) {
	for _, g := range a.subs.Match([]byte(subj)).Queues {
		if slices.ContainsFunc(g.Members, func(s *Subscription) bool { return s.subject == subj }) {
			names = append(names, g.Name)
		}
	}
	slices.Sort(names)
	return names
}
