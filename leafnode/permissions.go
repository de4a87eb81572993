package leafnode

// This file computes a connection's permissions from their sources. [L-14] [L-15]

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/protocol"
)

// permissionSources holds what a connection's permissions are computed from.
type permissionSources struct {
	// Immutable after the handshake.
	bothWays, outgoing []string     // the result of subjectsDeniedByDomain
	peerHasJetStream   bool         // as announced in the handshake
	peerTakesUpdates   bool         // see protocol.Info.PermissionUpdates
	firstUser          access.Rules // user, as it was in the handshake

	// hasChanged is set once the permissions have changed. A violation then does not close the connection, because the
	// other server may have sent it before it learned of the change.
	hasChanged atomic.Bool

	exports atomic.Pointer[access.Permissions] // see core.LeafnodeAccess.Exports

	// mu guards the fields below once the connection is open, and is held while the other server's interest changes.
	// It is taken before infoMu and the locks of core.
	mu                       sync.Mutex
	isOpen                   bool         // the first interest has been sent
	user                     access.Rules // of the dialing server's user; that server has them from INFO
	denyImports, denyExports []string     // of the dialing server's remote; only it knows denyExports
	refused                  core.RefusedInterest
	pulls                    core.LinkPulls
}

// rulesOf returns the rules of p, which may be nil.
func rulesOf(p *access.Permissions) access.Rules {
	if p == nil {
		return access.Rules{}
	}
	return p.Rules()
}

// setAcceptedPermissions computes the permissions of an accepted connection. It combines the user's permissions, the
// subjects that the other server denies, and those that are denied because of the JetStream domains. [L-14] [L-16]
func (c *Conn) setAcceptedPermissions() error {
	s := &c.sources
	defer c.setAcceptedRules() // last, because it marks the permissions as complete
	// The user's deny list is repeated here, so that no message passes an old list and a new one during a change.
	imports := importPermission(s.user)
	sending, err := access.NewPermissions(access.Rules{
		PublishAllow: imports.Allow, PublishDeny: slices.Concat(imports.Deny, s.denyImports, s.bothWays, s.outgoing),
	})
	if err != nil {
		return protocol.ErrBadArguments
	}
	c.conn.SetSendPermissions(sending)
	r := s.user
	r.PublishDeny = slices.Concat(r.PublishDeny, s.bothWays)
	r.SubscribeDeny = slices.Concat(r.SubscribeDeny, s.bothWays, s.denyImports)
	if c.IsSpoke() {
		r = swapPublishAndSubscribe(r)
	}
	if err := c.setPermissions(r); err != nil {
		return err
	}
	return c.setJetStreamAPIPermissions(s.user.PublishDeny)
}

// setDialedPermissions is like setAcceptedPermissions, for a connection that this server has dialed.
func (c *Conn) setDialedPermissions() error {
	s := &c.sources
	r := s.user
	denied := slices.Concat(r.SubscribeDeny, s.denyImports)
	r.SubscribeDeny = slices.Concat(denied, s.bothWays)
	r.PublishDeny = slices.Concat(r.PublishDeny, s.denyExports, s.bothWays, s.outgoing)
	sending, err := access.NewPermissions(r)
	if err != nil {
		c.log().Errorf("%s - Permissions of the hub: %v", c.conn, err)
		return protocol.ErrBadArguments
	}
	c.conn.SetSendPermissions(sending)
	var exports *access.Permissions
	if len(s.denyExports) > 0 {
		exports, err = access.NewPermissions(access.Rules{PublishDeny: s.denyExports})
		if err != nil {
			return protocol.ErrBadArguments
		}
	}
	s.exports.Store(exports)
	if !c.IsSpoke() {
		r = swapPublishAndSubscribe(r)
	}
	if err := c.setPermissions(r); err != nil {
		return err
	}
	if err := c.setJetStreamAPIPermissions(nonQueueSubjects(denied)); err != nil {
		return err
	}
	c.setDialedRules()
	return nil
}

// setPermissions compiles the leafnode user's rules r into c.permissions and c.receivePermissions. On a hub, the
// publish rules decide which messages are accepted from the other server; on a spoke, the subscribe rules do.
func (c *Conn) setPermissions(r access.Rules) error {
	sends := r
	if c.IsSpoke() {
		imports := importPermission(r)
		sends = access.Rules{PublishAllow: imports.Allow, PublishDeny: imports.Deny, Responses: r.Responses}
	}
	coming, err := access.NewPermissions(sends)
	if err != nil {
		return protocol.ErrBadArguments
	}
	// A user with allow_responses may publish a response to any reply subject. A hub therefore leaves the publish rules
	// out of c.permissions, which decides what interest is exchanged.
	if r.Responses != nil {
		r.Responses = nil
		if !c.IsSpoke() {
			r.PublishAllow, r.PublishDeny = nil, nil
		}
	}
	may, err := access.NewPermissions(r)
	if err != nil {
		return protocol.ErrBadArguments
	}
	c.permissions.Store(may)
	c.receivePermissions.Store(coming)
	return nil
}

// importPermission returns a user's subscribe rules as INFO has them. The leafnode protocol cannot express rules for
// queue groups, so they are left out. If the allow list has only such rules, every subject is denied, because an empty
// allow list would allow every subject.
func importPermission(r access.Rules) *protocol.SubjectPermission {
	p := &protocol.SubjectPermission{Allow: nonQueueSubjects(r.SubscribeAllow), Deny: nonQueueSubjects(r.SubscribeDeny)}
	if len(p.Allow) == 0 && len(r.SubscribeAllow) > 0 {
		p.Deny = append(p.Deny, ">")
	}
	return p
}

// exportPermission returns a user's publish rules as INFO has them. It is empty for a user with allow_responses. The
// spoke would apply the rules to responses too, and so would withhold responses that the user is allowed to send.
func exportPermission(r access.Rules) *protocol.SubjectPermission {
	if r.Responses != nil {
		return new(protocol.SubjectPermission)
	}
	return &protocol.SubjectPermission{Allow: r.PublishAllow, Deny: r.PublishDeny}
}

// rulesInInfo returns the user's rules that a hub's INFO announces.
func rulesInInfo(info *protocol.Info) (r access.Rules) {
	if info.Import != nil {
		r.SubscribeAllow, r.SubscribeDeny = info.Import.Allow, info.Import.Deny
	}
	if info.Export != nil {
		r.PublishAllow, r.PublishDeny = info.Export.Allow, info.Export.Deny
	}
	return r
}

// nonQueueSubjects returns the subjects of the permission rules that are not restricted to a queue group.
func nonQueueSubjects(rules []string) []string {
	var list []string
	for _, r := range rules {
		if f := strings.Fields(r); len(f) == 1 {
			list = append(list, f[0])
		}
	}
	return list
}

// swapPublishAndSubscribe returns the rules as seen from the other end of the connection: the publish and subscribe
// rules are swapped.
func swapPublishAndSubscribe(r access.Rules) access.Rules {
	return access.Rules{
		PublishAllow: nonQueueSubjects(r.SubscribeAllow), PublishDeny: nonQueueSubjects(r.SubscribeDeny),
		SubscribeAllow: r.PublishAllow, SubscribeDeny: r.PublishDeny,
		Responses: r.Responses,
	}
}
