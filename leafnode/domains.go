package leafnode

import (
	"slices"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// JetStream's subjects stay within their domain, since both sides may have streams of the same
// name. So do the subjects that the servers of a Raft group use. [leafnode.md 10]
var (
	streamSubjects = []string{"$JS.API.>", "$KV.>", "$OBJ.>"}
	groupSubjects  = []string{"$JSC.>", "$NRG.>"}
)

// meetsOtherMetaGroup reports whether both this server and its hub belong to JetStream clusters of midge. They
// never form one meta group, so both would respond to each request. A midge stands by for a nats-server
// instead.
func (c *Conn) meetsOtherMetaGroup(hub *protocol.Info) bool {
	has := c.manager.deps.HasMetaGroup
	return hub.Intents && hub.JetStream && hub.Cluster != "" && has != nil && has()
}

// domainDenials returns what the connection carries in neither direction, and what is not
// sent to the other server, by the domains of the two. If separate is set, they count as different. [L-23]
func (c *Conn) domainDenials(acc *core.Account, domain string, separate bool) (both, sending []string) {
	own, system := c.manager.deps.Info(), c.manager.deps.System()
	differ := own.Domain != domain || !own.JetStream && own.Domain == "" || system == nil
	c.extendsDomain = acc == system && !differ && !separate
	if to, ok := c.manager.settings().DefaultDomains[acc.Name()]; ok && to == "" {
		return nil, nil
	}
	switch {
	case acc == system && differ:
		c.log().Noticef("%s - JetStream not extended, domains differ", c.conn)
		return slices.Concat(groupSubjects, streamSubjects), nil
	case acc == system && separate:
		c.log().Warnf("%s - JetStream not extended: a cluster of leafnodes never joins the meta group of its hub, and each has its own streams: give this cluster its own domain to reach the other's", c.conn)
		return slices.Concat(groupSubjects, streamSubjects), nil
	case acc == system:
		c.log().Noticef("%s - Extending JetStream domain %q as System Account connected from server %s", c.conn, domain, c.conn.Name())
		return nil, nil
	case differ:
		c.log().Noticef("%s - JetStream using domains: local %q, remote %q", c.conn, own.Domain, domain)
		if own.JetStream && own.Domain != "" {
			sending = []string{"$JS." + own.Domain + ".API.>"}
		}
	}
	return streamSubjects, sending
}
