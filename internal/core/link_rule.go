package core

// This file names the rule that keeps a message from crossing a link. [I-1]

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// RuledLink is the [Peer] of a link that has permissions.
type RuledLink interface {
	// LinkRules returns the settings behind the link's permissions, or nil during the handshake.
	LinkRules() *access.LinkRules
}

// LeafnodeLink is the [Peer] of a leafnode connection. Its methods may be called once [Conn.LinkRules] is not nil.
type LeafnodeLink interface {
	// PeerCluster returns the other server's cluster, which becomes the Origin of its messages.
	PeerCluster() string
	// PeerAccount returns the connection's account on the other server, or "" if that server has not named it.
	PeerAccount() string
	// WouldAdmit reports whether a message from the other server may have the subject, as sent or as the result of a
	// mapping.
	WouldAdmit(subject string, isMapped bool) bool
	// RemoteConfig returns the options of the remote that this server has dialed, if it has.
	RemoteConfig() (config any, dialed bool)
}

// LinkRules returns the settings behind the permissions of a route or leafnode connection. It returns nil during the
// handshake, and for other connections.
func (c *Conn) LinkRules() *access.LinkRules {
	if l, ok := c.peer.(RuledLink); ok {
		return l.LinkRules()
	}
	return nil
}

// PeerServerID returns the id of the server at the other end of a link, or "" during the handshake.
func (c *Conn) PeerServerID() string {
	if p := c.tracePeer.Load(); p != nil {
		return p.ServerID
	}
	return ""
}

// keepsInDomain reports whether c is a leafnode connection that does not carry subj because it names no JetStream
// domain. Hot path. [L-23]
func (c *Conn) keepsInDomain(subj []byte) bool {
	if !c.Kind().IsLeafnode() || !access.StaysInJetStreamDomain(subj) {
		return false
	}
	rules := c.LinkRules()
	return rules != nil && slices.ContainsFunc(rules.Send, func(r access.LinkRule) bool { return r.Option == access.JetStreamDomain && len(r.Deny) > 0 })
}

// dropIfKeptByLeafnode is called for a message without a receiver. If a leafnode connection has refused to carry it
// out of the JetStream domain, it counts the drop and returns true. Otherwise a leafnode's rule may be hiding
// subscribers, and it adds that rule to the message's trace.
func (p *Publisher) dropIfKeptByLeafnode(m *Msg) bool {
	if c := p.findDomainBorder(m); c != nil {
		p.RecordDrop(m, drops.JetStreamDomain, c)
		return true
	}
	if m.Trace != nil && !m.crossedAccount {
		m.Trace.SetLinkRule(0, m.Account.describeHidingRule(m.Subject, p.conn), false)
	}
	return false
}

// traceSendRule names, in the trace of m, the rule for which the link c has just refused it.
func (m *Msg) traceSendRule(c *Conn) {
	m.Trace.SetLinkRule(c.id, c.DescribeSendRule(m.Account, m.Subject), c.keepsInDomain(m.Subject))
}

// describeLinkRule returns the detail for the record of a drop: the rule of a link or user that has caused it, or "".
func (p *Publisher) describeLinkRule(d *droppedMsg) string {
	if d.account == nil {
		return ""
	}
	isDenied := d.reason == drops.PublishDenied || d.reason == drops.SubscriptionDenied || d.reason == drops.JetStreamDomain
	isFromLeafnode := p.conn != nil && p.kind.IsLeafnode() && p.conn.Account() == d.account
	switch {
	case d.reason == drops.NoInterest:
		return d.account.describeHidingRule(d.subject, p.conn)
	case isDenied && d.to != nil:
		return d.to.DescribeSendRule(d.account, d.subject)
	case isDenied && isFromLeafnode && p.conn.LinkRules() != nil:
		if r := access.FindDenyingRule(p.conn.LinkRules().Receive, string(d.subject)); r != nil && r.Option != access.JetStreamDomain {
			return r.Describe(string(d.subject))
		}
	case d.reason == drops.PublishDenied && p.conn != nil && p.kind.IsClient():
		// A reserved subject is denied whatever the permissions say.
		if g := p.conn.Grant(); g != nil && g.Account == d.account && !g.Permissions.MayPublish(d.subject) {
			if at := p.broker.LocateRule(g, string(d.subject), true); at != "" {
				return "the user's publish permissions do not allow it (" + at + ")"
			}
		}
	}
	return ""
}

// findDomainBorder returns a leafnode connection that has interest in m, and does not carry it because of JetStream
// domains. It returns nil if there is none. Hot path.
func (p *Publisher) findDomainBorder(m *Msg) *Conn {
	if !access.StaysInJetStreamDomain(m.Subject) {
		return nil
	}
	for _, sub := range p.Match(m.Account, m.Subject).Plain {
		if c := sub.conn; c != nil && sub.viaImport == nil && c.keepsInDomain(m.Subject) && p.mayForward(sub, m) {
			return c
		}
	}
	return nil
}

// DescribeSendRule says which rule of the link c denies a message of the account acc. It returns "" if none does, or if
// an import may have changed the subject.
func (c *Conn) DescribeSendRule(acc *Account, subj []byte) string {
	rules := c.LinkRules()
	if rules == nil || (c.Kind().IsLeafnode() && c.Account() != acc) {
		return ""
	}
	if r := access.FindDenyingRule(rules.Send, string(subj)); r != nil {
		return r.Describe(string(subj))
	}
	return ""
}

// maxHidingLeafnodes is the number of an account's leafnode connections that describeHidingRule looks at.
const maxHidingLeafnodes = 16

// describeHidingRule says which rule of a leafnode connection may be the reason why a message has found no subscriber.
// It returns "" if there is none. from is the connection that the message has arrived on, or nil.
func (a *Account) describeHidingRule(subj []byte, from *Conn) string {
	leafnodes := a.someLeafnodes(maxHidingLeafnodes)
	for _, c := range leafnodes {
		rules := c.LinkRules()
		if rules == nil || c == from {
			continue
		}
		r := access.FindDenyingRule(rules.Send, string(subj))
		if r == nil {
			continue
		}
		switch {
		case r.Option == access.JetStreamDomain:
			if r.PeerHasJetStream && !r.HasJetStream {
				return r.Describe(string(subj))
			}
		// Where each of many leafnodes has an allow list, most subjects are not meant for most of them.
		case len(leafnodes) == 1 || r.DenyingEntry(string(subj), false) != "":
			return "a leafnode connection may hide subscribers: " + r.Describe(string(subj))
		}
	}
	return ""
}

// HasSeveralLeafnodes reports whether the account has more than one leafnode connection.
func (a *Account) HasSeveralLeafnodes() bool { return len(a.someLeafnodes(2)) > 1 }

// someLeafnodes is like Leafnodes, but returns at most n.
func (a *Account) someLeafnodes(n int) (list []*Conn) {
	a.connMu.Lock()
	defer a.connMu.Unlock()
	for c := range a.leafnodes {
		list = append(list, c)
		if len(list) == n {
			break
		}
	}
	return list
}

// DescribeHidingRule returns the rule of this server's leafnode connections that may hide the subscribers of subj, or
// "".
func (a *Account) DescribeHidingRule(subj string) string {
	return a.describeHidingRule([]byte(subj), nil)
}

// SetRuleLocator sets the function that finds the rule which denies a subject to a user. The function returns the
// rule's file and line, or its JWT, or "" if it does not know. It must not block. Call SetRuleLocator before the
// first connection is created.
func (b *Broker) SetRuleLocator(locate func(g *Grant, subject string, isPublish bool) string) {
	b.locateRule = locate
}

// LocateRule calls the function of SetRuleLocator, or returns "" if there is none.
func (b *Broker) LocateRule(g *Grant, subject string, isPublish bool) string {
	if b.locateRule == nil {
		return ""
	}
	return b.locateRule(g, subject, isPublish)
}
