package leafnode

// This file keeps the sources of a connection's permissions, by which midge says why a message does not cross it. [I-1]

import (
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
)

// setAcceptedRules records the rules of an accepted connection.
func (c *Conn) setAcceptedRules() {
	s := &c.sources
	c.rules.Store(&access.LinkRules{
		Send: []access.LinkRule{
			c.newDomainRule(slices.Concat(s.bothWays, s.outgoing)),
			{Option: access.LeafnodeSubscribe, Allow: s.user.SubscribeAllow, Deny: s.user.SubscribeDeny},
			{Option: access.DenyImports, IsPeers: true, Deny: s.denyImports},
		},
		Receive: []access.LinkRule{
			c.newDomainRule(s.bothWays),
			{Option: access.LeafnodePublish, Allow: s.user.PublishAllow, Deny: s.user.PublishDeny},
		},
	})
}

// setDialedRules is like setAcceptedRules, for a connection that this server has dialed.
func (c *Conn) setDialedRules() {
	s := &c.sources
	c.rules.Store(&access.LinkRules{
		Send: []access.LinkRule{
			c.newDomainRule(slices.Concat(s.bothWays, s.outgoing)),
			{Option: access.DenyExports, Deny: s.denyExports},
			{Option: access.LeafnodePublish, IsPeers: true, Allow: s.user.PublishAllow, Deny: s.user.PublishDeny},
		},
		Receive: []access.LinkRule{
			c.newDomainRule(s.bothWays),
			{Option: access.DenyImports, Deny: s.denyImports},
			{Option: access.LeafnodeSubscribe, IsPeers: true, Allow: s.user.SubscribeAllow, Deny: s.user.SubscribeDeny},
		},
	})
}

func (c *Conn) newDomainRule(denied []string) access.LinkRule {
	own := c.manager.deps.Info()
	return access.LinkRule{
		Option: access.JetStreamDomain, Deny: denied, Domain: own.Domain, PeerDomain: c.peerDomain,
		HasJetStream: own.JetStream, PeerHasJetStream: c.sources.peerHasJetStream || c.peerDomain != "",
	}
}

// LinkRules implements [core.RuledLink].
func (c *Conn) LinkRules() *access.LinkRules { return c.rules.Load() }

// PeerCluster implements [core.LeafnodeLink].
func (c *Conn) PeerCluster() string { return c.cluster }

// PeerAccount implements [core.LeafnodeLink].
func (c *Conn) PeerAccount() string { return c.remoteAccount }

// WouldAdmit implements [core.LeafnodeLink]. It makes the checks of Admit, except for allow_responses.
func (c *Conn) WouldAdmit(subj string, isMapped bool) bool {
	if !isMapped {
		return c.mayReceive([]byte(subj))
	}
	return !core.IsStateSubject([]byte(subj)) && !c.isDeniedToUser([]byte(subj))
}
