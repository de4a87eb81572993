package route

// This file applies the cluster's permissions to an open route.

import (
	"reflect"
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// exportFilter applies the export permission to the other server's interest.
type exportFilter struct {
	mu      sync.Mutex // guards the fields below, and is held while the other server's interest changes
	applied *Settings  // the settings whose permissions are in force on the connection
	refused core.RefusedInterest
}

func (s *Settings) samePermissions(o *Settings) bool {
	return s.Import.Equal(o.Import) && s.Export.Equal(o.Export)
}

// applyPermissions puts the current permissions in force on an open connection, and tells the other server of them. It
// does not wait for that server.
func (c *Conn) applyPermissions() {
	f := &c.exports
	f.mu.Lock()
	defer f.mu.Unlock()
	old, s := f.applied, c.manager.settings()
	f.applied = s
	c.conn.SetSendPermissions(sendPermissions(s.Export, c.refusedByPeer()))
	if !old.Export.Equal(s.Export) {
		c.conn.FilterInterest(&f.refused, func(subject, _ string) bool { return s.Export.MaySubscribe(subject, "") }, -1)
	}
	if !old.samePermissions(s) && c.conn.PeerIsMidge() {
		c.conn.Send(c.laterInfo().Marshal())
	}
}

// laterInfo returns the INFO for an open connection. A nats-server is never told of new permissions. It needs none,
// because it announces all its interest, and it would repeat its queue groups without their weights. [route.md 9.4]
func (c *Conn) laterInfo() *protocol.Info {
	info := c.manager.info()
	if !c.conn.PeerIsMidge() {
		info.Import, info.Export = permissionsForInfo(c.settings.Import), permissionsForInfo(c.settings.Export)
	}
	return info
}

// refusedByPeer returns the subjects that the other server drops although a wildcard in its interest may match them.
// A nats-server drops none.
func (c *Conn) refusedByPeer() []string {
	if p := c.info.Load().Import; p != nil && c.conn.PeerIsMidge() {
		return p.Deny
	}
	return nil
}

// sendPermissions returns export without the subjects that the other server refuses, so that a queue group's message
// goes to a member that may get it.
func sendPermissions(export *access.Permissions, refused []string) *access.Permissions {
	if len(refused) == 0 {
		return export
	}
	var r access.Rules
	if export != nil {
		r = export.Rules()
	}
	p, err := access.NewPermissions(access.Rules{PublishAllow: r.PublishAllow, PublishDeny: slices.Concat(r.PublishDeny, refused)})
	if err != nil {
		return export
	}
	return p
}

// applyPeerPermissions follows a change of the other server's permissions, from its INFO old to next.
func (c *Conn) applyPeerPermissions(old, next *protocol.Info) {
	if !reflect.DeepEqual(old.Import, next.Import) {
		c.applyPermissions()
	}
	if !reflect.DeepEqual(old.Export, next.Export) && !c.conn.PeerIsMidge() {
		c.resendInterest()
	}
}

// mayImport reports whether the import permission lets the other server send a message on subject. A response that
// comes through a gateway is sent without interest, so the permission does not apply to it. Hot path.
func (c *Conn) mayImport(subject []byte) bool {
	p := c.manager.settings().Import
	if p.MayPublish(subject) || core.IsGatewayReply(subject) {
		return true
	}
	return core.IsStateSubject(subject) && p.ListsAllow(subject) // as for the export permission
}

// addInterest records a subscription that the other server has announced. If the account does not exist on this server
// yet, addInterest creates it. The other server announces the subscription only once, and it is needed if the account's
// first user connects later or a reload adds the account.
func (c *Conn) addInterest(p *protocol.Parser) {
	acc := c.accountOf(p.Account)
	if acc == nil {
		acc = c.manager.deps.Broker.Account(string(c.accountName(p.Account)))
	}
	f := &c.exports
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.applied.Export.MaySubscribe(string(p.Subject), "") {
		f.refused.Add(acc, p.Subject, p.Queue, p.Origin, p.Key, p.Weight)
		return
	}
	if err := c.conn.AddInterest(acc, p.Subject, p.Queue, p.Origin, p.Key, p.Weight); err != nil {
		c.manager.deps.Broker.Log().Debugf("%s - Interest in %q: %v", c.conn, p.Subject, err)
	}
}

// removeInterest removes a subscription that the other server has announced.
func (c *Conn) removeInterest(key []byte) {
	c.exports.mu.Lock()
	defer c.exports.mu.Unlock()
	c.exports.refused.Remove(key)
	c.conn.RemoveInterest(key)
}
