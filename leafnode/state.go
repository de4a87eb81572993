package leafnode

// This file decides whether a leafnode connection carries the state that servers keep for an account's clients, such as
// the sessions of MQTT. [P-32]

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/protocol"
)

// updateStateAccess tells core what the connection's permissions mean for the account's state. That state has the
// messages of all subjects, so the connection carries it only if the permissions hide nothing that the other server
// could learn from it: if they restrict nothing, or if they allow reading the state through the JetStream API.
func (c *Conn) updateStateAccess() {
	own := c.manager.deps.Info()
	incoming := c.receivePermissions.Load()
	user := c.permissions.Load()
	domains := []string{""}
	if own.Domain != "" {
		domains = append(domains, own.Domain)
	}
	if !own.JetStream || len(c.manager.settings().Remotes) > 0 {
		domains = append(domains, "_") // the streams may be in a domain whose name this server does not know
	}
	var deniedDomains []string
	if c.remote == nil && own.JetStream && !mayReadState(c.mappedPermissions.Load(), []string{""}) {
		deniedDomains = []string{own.Domain} // its prefix is mapped to the denied subjects
	}
	usesOwnAPI := mayReadState(incoming, domains, deniedDomains...)
	// Only a hub that this server has dialed may have the streams. Anybody who connects can claim to be a hub.
	hasDialedHub := c.remote != nil && c.IsSpoke()
	usesPeerAPI := hasDialedHub && mayReadState(user, []string{c.peerDomain})
	isUnrestricted := c.restrictsNothing(incoming) && c.restrictsNothing(user)
	c.conn.SetLeafnodeAccess(core.LeafnodeAccess{
		Incoming:       incoming,
		Exports:        c.sources.exports.Load(),
		Scope:          incoming.PublishScope(c.deniedByDomain...),
		SharesState:    isUnrestricted || usesOwnAPI || usesPeerAPI || (hasDialedHub && mayReadState(user, domains)),
		IsWayToStreams: usesPeerAPI && (!own.JetStream || own.Domain != c.peerDomain),
		Domain:         c.peerDomain,
		SeparatesAPI:   slices.Contains(c.deniedByDomain, string(apiPrefix)+">"),
		IsIsolated:     c.isolated,
	})
	if c.IsSpoke() {
		c.warnIfStateAcksAreDenied(user, usesPeerAPI)
	} else {
		c.warnIfStateAcksAreDenied(incoming, usesOwnAPI)
	}
}

// Examples of what a leafnode sends if its devices use the hub's streams.
var (
	sampleSessionSubject = []byte("$MQTT.sess.S")
	sampleAckSubject     = []byte(protocol.AckPrefix + "$MQTT_msgs.C.1.1.1.1.0")
)

// warnIfStateAcksAreDenied logs a warning if p, the permissions for what the leafnode sends to the hub, let devices use
// the hub's streams but not acknowledge messages. No single message shows that: the leafnode is not told of the
// consumers' interest, so it never tries to send an acknowledgement.
func (c *Conn) warnIfStateAcksAreDenied(p *access.Permissions, mayUseAPI bool) {
	isDenied := mayUseAPI && p.MayPublish(sampleSessionSubject) && !p.MayPublish(sampleAckSubject)
	if isDenied && !c.deniesStateAcks {
		c.log().Warnf("%s - The leafnode may use the hub's MQTT streams, but may not publish to %q: "+
			"MQTT clients that use them will stop receiving at max_ack_pending", c.conn, protocol.AckPrefix+">")
	}
	c.deniesStateAcks = isDenied
}

// restrictsNothing reports whether p denies only what keeps the JetStream domains of the two servers apart.
func (c *Conn) restrictsNothing(p *access.Permissions) bool {
	r := p.Rules()
	isUsersRule := func(subject string) bool { return !slices.Contains(c.deniedByDomain, subject) }
	return len(r.PublishAllow)+len(r.SubscribeAllow) == 0 && r.Responses == nil &&
		!slices.ContainsFunc(r.PublishDeny, isUsersRule) && !slices.ContainsFunc(r.SubscribeDeny, isUsersRule)
}

// mayReadState reports whether p allows the API requests that read the streams with the account's state, in one of the
// given JetStream domains or in a domain that an allow rule names. The denied domains do not count.
func mayReadState(p *access.Permissions, domains []string, denied ...string) bool {
	domains = slices.Clone(domains)
	for _, rule := range p.Rules().PublishAllow {
		if rest, ok := strings.CutPrefix(rule, protocol.StreamPrefix); ok {
			if domain, _, _ := strings.Cut(rest, "."); domain != "API" {
				domains = append(domains, domain)
			}
		}
	}
	return slices.ContainsFunc(domains, func(domain string) bool {
		prefix := protocol.StreamPrefix + strings.TrimPrefix(domain+".API.", ".") + "STREAM.MSG.GET."
		for e := range reserved.All() {
			if e.Stream != "" && !p.MayPublish([]byte(prefix+e.Stream)) {
				return false
			}
		}
		return !slices.Contains(denied, domain)
	})
}
