package notice

// This file records why a consumer's deliver subject or inbox may have no subscriber, and checks whether a denial still
// holds. [I-10]

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

const (
	// maxDeniedSubscriptions is how many an account remembers on each server.
	maxDeniedSubscriptions = 16
	// deniedSubscriptionMemory is how long one counts if its client has left.
	deniedSubscriptionMemory = time.Minute
)

// DeniedSubscription is a subscription that a client's permissions or its limit on subscriptions have refused, or the
// limit of a leafnode connection. It is immutable.
type DeniedSubscription struct {
	Client *core.ClientIdentity
	Rule   string // its file and line or its JWT, or ""
	// Limit is the number of subscriptions that the client may have, or 0 if its permissions have refused this one.
	Limit int
	// LimitOwner is whose limit that is: "user", "account" or "server".
	LimitOwner string
	// IsLeafnode is set if Client is a leafnode connection. Its name is then that of the other server.
	IsLeafnode bool
	// IsLifted is set if the permissions that have refused it allow it now. HasLeft is set if the client has
	// disconnected, so that this is unknown.
	IsLifted, HasLeft bool

	subject, queue string
	at             time.Time
}

// NoteDeniedSubscription implements core.Witness.
func (Witness) NoteDeniedSubscription(c *core.Conn, subj, queue string, limit int) {
	g := c.Grant()
	isLeafnode := c.Kind().IsLeafnode() && limit > 0
	if !c.Kind().IsClient() && !isLeafnode {
		return
	}
	if g.Account == nil || max(len(subj), len(queue)) > core.MaxConsumerSubjectBytes {
		return
	}
	d := &DeniedSubscription{Client: c.Identify(), Limit: limit, IsLeafnode: isLeafnode, subject: subj, queue: queue, at: time.Now()}
	switch {
	case limit == 0:
		d.Rule = c.Broker().LocateRule(g, subj, false)
	case limit == g.Limits.Subscriptions:
		d.LimitOwner = "user"
	case limit == g.Account.Limits().Subscriptions:
		d.LimitOwner = "account"
	default:
		d.LimitOwner = "server"
	}
	n := stateOf(g.Account)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.denials = slices.DeleteFunc(n.denials, func(old *DeniedSubscription) bool { return old.subject == subj })
	n.denials = recent.Append(n.denials, d, maxDeniedSubscriptions)
}

// ForgetDeniedInterest is called when the leafnode connection c has subscribed to subj. Such a connection outlives its
// subscribers.
func ForgetDeniedInterest(c *core.Conn, subj string) {
	n := stateOf(c.Account())
	n.mu.Lock()
	defer n.mu.Unlock()
	n.denials = slices.DeleteFunc(n.denials, func(d *DeniedSubscription) bool { return d.Client.ConnID == c.ID() && d.subject == subj })
}

// FindDeniedSubscription returns the latest subscription that this server has refused and that would match subj, or
// nil.
func FindDeniedSubscription(a *core.Account, subj string) *DeniedSubscription {
	stateOf(a).mu.Lock()
	denials := slices.Clone(stateOf(a).denials)
	stateOf(a).mu.Unlock()
	for _, d := range slices.Backward(denials) {
		isListener := d.subject == ">" || (d.Limit == 0 && strings.HasSuffix(d.subject, ">"))
		if !isListener && subject.Matches(subj, d.subject) && (time.Since(d.at) < deniedSubscriptionMemory || !a.HasLeft(d.Client)) {
			return d.recheck(a.Broker())
		}
	}
	return nil
}

// ListMissingSubscriptions returns a fact for each refused subscription whose client is still connected without it. A
// client subscribes again only when it reconnects, so it does not help that the permissions allow it by now.
func ListMissingSubscriptions(a *core.Account) (list []flows.Fact) {
	n := stateOf(a)
	n.mu.Lock()
	denials := slices.Clone(n.denials)
	n.mu.Unlock()
	for _, d := range denials {
		c := a.Broker().Conn(d.Client.ConnID)
		if c == nil || slices.ContainsFunc(c.Subscriptions(), func(s *core.Subscription) bool { return s.Subject() == d.subject }) {
			continue
		}
		key := flows.FactKey{Kind: flows.FactDeniedSubscribe, Account: a.Name(), Client: d.Client.Name, User: d.Client.User}
		key.Subject = flows.FoldSubject(d.subject)
		if d.Limit > 0 {
			key.Kind = flows.FactMaxSubscribe
		}
		list = append(list, flows.Fact{FactKey: key, First: d.at})
	}
	return list
}

// recheck returns a copy of d that agrees with the client's present permissions, which a reload may have changed.
func (d *DeniedSubscription) recheck(b *core.Broker) *DeniedSubscription {
	now, c := *d, b.Conn(d.Client.ConnID)
	switch {
	case c == nil:
		now.HasLeft = true
	case d.Limit > 0:
	case c.Grant().Permissions.MaySubscribe(d.subject, d.queue):
		now.IsLifted, now.Rule = true, ""
	default:
		now.Rule = b.LocateRule(c.Grant(), d.subject, false)
	}
	return &now
}

// RecheckDenial reports whether the client that was denied an acknowledgement or a pull request may publish it now.
// Only the client's own server knows that, while it is connected.
func (n *Notice) RecheckDenial(a *core.Account) (isLifted, isKnown bool) {
	if n.Kind == DeliveryDropped || n.Reason != drops.PublishDenied.String() || n.IsAtLink || n.IsForeign || n.Client == nil {
		return false, false
	}
	b, id := a.Broker(), n.Client
	if id.ConnID == 0 && id.Server == b.ServerName() { // the notice is from an earlier term
		id = cmp.Or(findConnectedNamesake(a, id), id)
	}
	c := b.Conn(id.ConnID)
	if c == nil {
		return false, false
	}
	hasChanged, p := c.Identify() != n.Client, c.Grant().Permissions
	return hasChanged && (p == nil || p.MayPublish([]byte(n.Subject))), true
}
