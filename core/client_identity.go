package core

// This file is on the hot path of JetStream deliveries.

import (
	"slices"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/trace"
)

// ClientIdentity names a client for the users of its own account. It is immutable, and may outlive the connection. [I-10]
type ClientIdentity struct {
	Name, User, Server string
	// ConnID is the id of the connection, or 0 if the client is on another server.
	ConnID uint64
	// RemoteConnID is the id on that other server, which tells clients of one name apart. It is 0 if that server does not say.
	RemoteConnID uint64

	grantVersion uint64      // of the connection when the identity was made
	fate         *clientFate // nil if the client is on another server
}

// identify returns the identity of c. It returns the same pointer until the connection's grant changes.
func (c *Conn) identify() *ClientIdentity {
	version := c.grantVersion.Load()
	old := c.identity.Load()
	if old != nil && old.grantVersion == version {
		return old
	}
	party := c.DescribeForDrop()
	id := &ClientIdentity{Name: redact.Truncate(party.Name), User: redact.Truncate(party.User), Server: c.broker.serverName(), ConnID: c.id, grantVersion: version}
	if old != nil {
		id.fate = old.fate
	} else {
		id.fate = new(clientFate)
	}
	if !c.identity.CompareAndSwap(old, id) {
		return c.identity.Load()
	}
	return id
}

// serverName returns this server's name, or "" if it has no system account.
func (b *Broker) serverName() string {
	if s := b.server.Load(); s != nil {
		return s.Name
	}
	return ""
}

// HasLeft reports whether the client was connected to the account's server, and is not any more.
func (a *Account) HasLeft(id *ClientIdentity) bool {
	return id != nil && id.ConnID != 0 && a.broker.Conn(id.ConnID) == nil
}

// IsSubscriber reports whether the client is connected to the account's server, and has a plain subscription that matches subj.
func (a *Account) IsSubscriber(id *ClientIdentity, subj []byte) bool {
	return id.ConnID != 0 && slices.ContainsFunc(a.subs.Match(subj).Plain, func(s *Subscription) bool { return s.conn != nil && s.conn.id == id.ConnID })
}

// HidesTopology reports whether a tracing domain hides servers and their clients from the account's users. [I-3]
func (a *Account) HidesTopology() bool { return a.DefaultTraceView() != trace.ViewFull }
