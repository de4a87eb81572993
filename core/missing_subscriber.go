package core

// This file says why a consumer's deliver subject or inbox may have no subscriber. [I-10]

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

// DeniedSubscription is a subscription that a client's permissions have refused. It is immutable.
type DeniedSubscription struct {
	Client *ClientIdentity
	Rule   string // its file and line, or ""

	subject string
	at      time.Time
}

// recordDeniedSubscription remembers that the grant g has kept c from subscribing to subj.
func (c *Conn) recordDeniedSubscription(g *Grant, subj string) {
	if !c.Kind().IsClient() || g.Account == nil || len(subj) > maxNoticeSubjectBytes || strings.HasSuffix(subj, ">") {
		return
	}
	d := &DeniedSubscription{Client: c.identify(), subject: subj, at: time.Now()}
	if locate := c.broker.locateRule; locate != nil {
		d.Rule = locate(g, subj, false)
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

// FindDeniedSubscription returns the latest refused subscription of a client of this server that would match subj, or nil.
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

// DescribeHidingRule says which rule of this server's leafnode connections may hide the subscribers of subj, or returns "".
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
