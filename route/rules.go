package route

import (
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// LinkRules implements [core.RuledLink].
func (c *Conn) LinkRules() *access.LinkRules {
	info := c.info.Load()
	if info == nil || !c.open.Load() {
		return nil
	}
	in, out := c.manager.Permissions()
	return &access.LinkRules{
		Send:    []access.LinkRule{newRule(access.ClusterExport, false, out), newRule(access.ClusterImport, true, info.Import)},
		Receive: []access.LinkRule{newRule(access.ClusterImport, false, in), newRule(access.ClusterExport, true, info.Export)},
	}
}

// newRule returns the rule for a permission, which may be nil.
func newRule(option access.LinkOption, isPeers bool, p *protocol.SubjectPermission) access.LinkRule {
	r := access.LinkRule{Option: option, IsPeers: isPeers}
	if p != nil {
		r.Allow, r.Deny = p.Allow, p.Deny
	}
	return r
}
