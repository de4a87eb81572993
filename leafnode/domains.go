package leafnode

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// The subjects that must not cross a leafnode connection between JetStream domains. jetStreamSubjects stay within their
// domain because both sides may have streams with the same name. raftSubjects are used between the servers of a Raft
// group. [leafnode.md 10]
var (
	jetStreamSubjects = []string{"$JS.API.>", "$KV.>", "$OBJ.>"}
	raftSubjects      = []string{"$JSC.>", "$NRG.>"}
)

// hubHasSeparateMetaGroup reports whether this server and its hub belong to two different midge JetStream clusters.
// Such clusters never form a single meta group, so if they shared the JetStream API, both would respond to every
// request. It reports false for a nats-server hub, because midge then goes into standby and serves no streams.
func (c *Conn) hubHasSeparateMetaGroup(hub *protocol.Info) bool {
	has := c.manager.deps.HasMetaGroup
	return hub.Intents && hub.JetStream && hub.Cluster != "" && has != nil && has()
}

// subjectsDeniedByDomain returns the subjects that the connection must not carry because of the JetStream domains of
// the two servers. The subjects in bothWays are denied in both directions, and those in outgoing only toward the other
// server. If separateMetaGroups is true, a connection of the system account is treated as if the domains differed.
// [L-23]
func (c *Conn) subjectsDeniedByDomain(acc *core.Account, peerDomain string, separateMetaGroups bool) (bothWays, outgoing []string) {
	defer func() { c.peerDomain, c.deniedByDomain = peerDomain, slices.Concat(bothWays, outgoing) }()
	own, system := c.manager.deps.Info(), c.manager.deps.SystemAccount()
	differ := own.Domain != peerDomain || (!own.JetStream && own.Domain == "") || system == nil
	c.extendsDomain = acc == system && !differ && !separateMetaGroups
	if to, ok := c.manager.settings().DefaultDomains[acc.Name()]; ok && to == "" {
		return nil, nil
	}
	switch {
	case acc == system && differ:
		c.log().Noticef("%s - JetStream not extended, domains differ", c.conn)
		return slices.Concat(raftSubjects, jetStreamSubjects), nil
	case acc == system && separateMetaGroups:
		c.log().Warnf("%s - JetStream not extended: a cluster of leafnodes never joins the meta group of its hub, "+
			"and each has its own streams: give this cluster its own domain to reach the other's", c.conn)
		return slices.Concat(raftSubjects, jetStreamSubjects), nil
	case acc == system:
		c.log().Noticef("%s - Extending JetStream domain %q as System Account connected from server %s", c.conn, peerDomain, c.conn.Name())
		return nil, nil
	case differ:
		c.log().Noticef("%s - JetStream using domains: local %q, remote %q", c.conn, own.Domain, peerDomain)
		if own.JetStream && own.Domain != "" {
			outgoing = []string{"$JS." + own.Domain + ".API.>"}
		}
	}
	return jetStreamSubjects, outgoing
}

// offersAPIToNATSServer reports whether s is an account's import of the JetStream API, and the hub is a nats-server
// with its own. Such a hub closes the connection for it, if default_js_domain has lifted the denials only on this side.
func (c *Conn) offersAPIToNATSServer(s *core.Subscription) bool {
	isHubWithAPI := c.IsSpoke() && c.sources.peerHasJetStream && !c.conn.PeerIsMidge()
	return isHubWithAPI && s.IsServiceImport() && strings.HasPrefix(s.Subject(), string(apiPrefix))
}
