package leafnode

// This file keeps the sources of a connection's permissions, by which midge says why a message does not cross it. [I-1]

import (
	"slices"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// setAcceptedRules records the rules of an accepted connection. user has the permissions of the other server's user;
// both and outgoing are the result of subjectsDeniedByDomain.
func (c *Conn) setAcceptedRules(user access.Rules, connect *protocol.LinkConnect, both, outgoing []string) {
	c.rules.Store(&access.LinkRules{
		Send: []access.LinkRule{
			c.newDomainRule(slices.Concat(both, outgoing), connect.JetStream),
			{Option: access.LeafnodeSubscribe, Allow: user.SubscribeAllow, Deny: user.SubscribeDeny},
			{Option: access.DenyImports, IsPeers: true, Deny: connect.DenyPub},
		},
		Receive: []access.LinkRule{
			c.newDomainRule(both, connect.JetStream),
			{Option: access.LeafnodePublish, Allow: user.PublishAllow, Deny: user.PublishDeny},
		},
	})
}

// setDialedRules is like setAcceptedRules, for a connection that this server has dialed. user has the permissions that
// the other server has announced in info.
func (c *Conn) setDialedRules(user access.Rules, info *protocol.Info, both, outgoing []string) {
	c.rules.Store(&access.LinkRules{
		Send: []access.LinkRule{
			c.newDomainRule(slices.Concat(both, outgoing), info.JetStream),
			{Option: access.DenyExports, Deny: c.remote.DenyExports},
			{Option: access.LeafnodePublish, IsPeers: true, Allow: user.PublishAllow, Deny: user.PublishDeny},
		},
		Receive: []access.LinkRule{
			c.newDomainRule(both, info.JetStream),
			{Option: access.DenyImports, Deny: c.remote.DenyImports},
			{Option: access.LeafnodeSubscribe, IsPeers: true, Allow: user.SubscribeAllow, Deny: user.SubscribeDeny},
		},
	})
}

func (c *Conn) newDomainRule(denied []string, peerHasJetStream bool) access.LinkRule {
	own := c.manager.deps.Info()
	return access.LinkRule{
		Option: access.JetStreamDomain, Deny: denied, Domain: own.Domain, PeerDomain: c.peerDomain,
		HasJetStream: own.JetStream, PeerHasJetStream: peerHasJetStream || c.peerDomain != "",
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
