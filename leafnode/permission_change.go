package leafnode

// This file changes the permissions of an open connection. Each server enforces a change at once, without waiting for
// the other, and touches only the interest that the change concerns. [L-41]

import (
	"errors"
	"reflect"
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// errNeedsHandshake is returned for a change that the other server cannot take on an open connection.
var errNeedsHandshake = errors.New("the other server takes the new permissions only when it connects")

// Regrant is called when the spoke's user has been authenticated again; g holds the user's account, permissions and
// limits. It does nothing during the handshake, because the user is checked again when that is complete.
func (c *Conn) Regrant(g *core.Grant) {
	isOpen, err := c.replaceGrant(g)
	if err != nil {
		c.closeToReconnect(err)
	} else if isOpen {
		c.updateLimits()
	}
}

func (c *Conn) replaceGrant(g *core.Grant) (isOpen bool, err error) {
	s := &c.sources
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.isOpen {
		return false, nil
	}
	user := rulesOf(g.Permissions)
	if reflect.DeepEqual(user, s.user) {
		c.conn.ReplaceLeafnodeGrant(g)
		return true, nil
	}
	update, err := c.infoForUser(user)
	if err != nil {
		return true, err
	}
	s.hasChanged.Store(true)
	s.user = user
	c.conn.ReplaceLeafnodeGrant(g)
	return true, c.applyChangeLocked(update)
}

// infoForUser returns the INFO that tells the dialing server of its user's new rules, or nil if it needs none.
func (c *Conn) infoForUser(user access.Rules) (*protocol.Info, error) {
	s := &c.sources
	imports, exports := importPermission(user), exportPermission(user)
	if !s.peerTakesUpdates {
		// Such a server applies a later INFO to messages, but not to the subscriptions that it has. So it keeps its
		// first subscribe rules, and this server refuses the interest that goes beyond the current ones.
		first := importPermission(s.firstUser)
		if !isWithin(imports, first) {
			return nil, errNeedsHandshake
		}
		if reflect.DeepEqual(exports, exportPermission(s.user)) {
			return nil, nil
		}
		imports = first
	}
	if !c.conn.PeerIsMidge() {
		// A later INFO makes a nats-server forget what it denies because of JetStream domains, so it has to list that.
		if len(s.bothWays) == 0 && !c.extendsDomain {
			return nil, errNeedsHandshake // default_js_domain applies here, and may not apply there
		}
		imports.Deny, exports.Deny = slices.Concat(imports.Deny, s.bothWays), slices.Concat(exports.Deny, s.bothWays)
	}
	info := c.accountInfo()
	info.Import, info.Export = imports, exports
	return info, nil
}

// isWithin reports whether outer allows every subject that inner allows. It compares single entries, so it reports
// false if only several of them together cover another.
func isWithin(inner, outer *protocol.SubjectPermission) bool {
	allowed := inner.Allow
	if len(allowed) == 0 {
		allowed = []string{">"}
	}
	for _, a := range allowed {
		if isCovered(a, inner.Deny) {
			continue
		}
		isNewlyAllowed := func(denied string) bool { return subject.Overlaps(a, denied) && !isCovered(denied, inner.Deny) }
		isListed := len(outer.Allow) == 0 || isCovered(a, outer.Allow)
		if !isListed || slices.ContainsFunc(outer.Deny, isNewlyAllowed) {
			return false
		}
	}
	return true
}

// isCovered reports whether an entry of list matches all subjects that pattern matches.
func isCovered(pattern string, list []string) bool {
	return slices.ContainsFunc(list, func(entry string) bool { return subject.IsSubset(pattern, entry) })
}

// applyRemote applies the current deny_imports and deny_exports of a dialed connection's remote. It does nothing
// during the handshake, at whose end it is called.
func (c *Conn) applyRemote() {
	if err := c.replaceDeniedSubjects(); err != nil {
		c.dialer.isRedialDue.Store(true)
		c.closeToReconnect(err)
	}
}

func (c *Conn) replaceDeniedSubjects() error {
	s := &c.sources
	s.mu.Lock()
	defer s.mu.Unlock()
	r := c.dialer.nextRemote.Load()
	if _, isClosed := c.conn.Closed(); isClosed || !s.isOpen || r == nil {
		return nil
	}
	imports := &protocol.SubjectPermission{Deny: r.DenyImports}
	var update *protocol.Info
	switch {
	case slices.Equal(r.DenyImports, s.denyImports) && slices.Equal(r.DenyExports, s.denyExports):
		return nil
	case s.peerTakesUpdates:
		exports := &protocol.SubjectPermission{Deny: r.DenyExports}
		update = &protocol.Info{ServerID: c.manager.deps.Info().ServerID, Import: imports, Export: exports}
	case !isWithin(imports, &protocol.SubjectPermission{Deny: c.remote.DenyImports}):
		return errNeedsHandshake // the hub keeps denying what CONNECT has named
	}
	s.hasChanged.Store(true)
	s.denyImports, s.denyExports = r.DenyImports, r.DenyExports
	return c.applyChangeLocked(update)
}

// replaceUserRules applies the permissions in a later INFO of the server that this one has dialed. [L-15]
func (c *Conn) replaceUserRules(info *protocol.Info) error {
	s := &c.sources
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hasChanged.Store(true)
	s.user = rulesInInfo(info)
	return c.applyChangeLocked(nil)
}

// replacePeerDenials applies the deny_imports and deny_exports that the dialing server has sent in a later INFO. They
// do not change which interest it is told of. It enforces deny_exports itself, but cannot end its pulls. [L-16]
func (c *Conn) replacePeerDenials(denyImports, denyExports []string) error {
	s := &c.sources
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pulls.End(c.account, func(sent, _ string) bool { return isCovered(sent, denyExports) })
	s.denyImports = denyImports
	if err := c.setAcceptedPermissions(); err != nil {
		return err
	}
	c.conn.FilterInterest(&s.refused, c.permitsInterest, c.subscriptionLimit())
	return nil
}

// applyChangeLocked enforces the changed sources of the permissions, and sends update unless it is nil. It withdraws
// and announces the interest that the change concerns, in both directions, and ends the pulls and requests that it
// forbids. The caller holds c.sources.mu.
func (c *Conn) applyChangeLocked(update *protocol.Info) error {
	set := c.setAcceptedPermissions
	if c.remote != nil {
		set = c.setDialedPermissions
	}
	if err := set(); err != nil {
		return err
	}
	c.conn.FilterInterest(&c.sources.refused, c.permitsInterest, c.subscriptionLimit())
	c.sources.pulls.End(c.account, func(sent, mapped string) bool {
		isMappedToDenied := mapped != sent && c.isDeniedToUser([]byte(mapped))
		return isMappedToDenied || !c.mayReceive([]byte(sent))
	})
	c.conn.ForgetDeniedRequests()
	c.infoMu.Lock()
	defer c.infoMu.Unlock()
	var lines []byte
	if update != nil {
		if c.remote == nil {
			c.applyPayloadLimitLocked(update)
		}
		lines = update.Marshal()
	}
	// The other server checks each LS+ by the last INFO before it, so no interest may come between these lines.
	c.account.WithInterestLock(func() { c.conn.SendInterest(c.account, c.appendInterestChanges(lines)) })
	return nil
}

// recordPull records a pull request from the other server, so that a change can end it. sent is its subject before
// mappings.
func (c *Conn) recordPull(m *core.Msg, sent []byte) {
	c.sources.mu.Lock()
	defer c.sources.mu.Unlock()
	c.sources.pulls.Record(m, sent)
}

// closeToReconnect closes a connection whose new permissions cannot be applied to it.
func (c *Conn) closeToReconnect(why error) {
	c.log().Noticef("%s - Closing the leafnode connection: %v", c.conn, why)
	c.conn.Close(protocol.ClientClosed)
}
