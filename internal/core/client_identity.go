package core

// This file is on the hot path of JetStream deliveries.

import (
	"slices"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/trace"
)

// ClientIdentity names a client for the users of its own account. It is immutable, and may outlive the connection.
// [I-10]
type ClientIdentity struct {
	Name, User, Server string
	// ConnID is the id of the connection, or 0 if the client is on another server.
	ConnID uint64
	// RemoteConnID is the id on that other server, which tells clients of one name apart. It is 0 if that server does
	// not say.
	RemoteConnID uint64

	grantVersion uint64        // of the connection when the identity was made
	evidence     *atomic.Value // shared by the identities of one connection
}

// Identify returns the identity of c. It returns the same pointer until the connection's grant changes.
func (c *Conn) Identify() *ClientIdentity {
	version := c.grantVersion.Load()
	old := c.identity.Load()
	if old != nil && old.grantVersion == version {
		return old
	}
	party := c.DescribeForDrop()
	id := &ClientIdentity{
		Name: redact.Truncate(party.Name), User: redact.Truncate(party.User), Server: c.broker.ServerName(), ConnID: c.id, grantVersion: version,
	}
	if old != nil {
		id.evidence = old.evidence
	} else {
		id.evidence = new(atomic.Value)
	}
	if !c.identity.CompareAndSwap(old, id) {
		return c.identity.Load()
	}
	return id
}

// ServerName returns this server's name, or "" if it has no system account.
func (b *Broker) ServerName() string {
	if s := b.server.Load(); s != nil {
		return s.Name
	}
	return ""
}

// HasLeft reports whether the client was connected to this server and has disconnected.
func (a *Account) HasLeft(id *ClientIdentity) bool {
	return id != nil && id.ConnID != 0 && a.broker.Conn(id.ConnID) == nil
}

// IsSubscriber reports whether the client is connected to this server and has a plain subscription that matches
// subj.
func (a *Account) IsSubscriber(id *ClientIdentity, subj []byte) bool {
	return id.ConnID != 0 && slices.ContainsFunc(a.subs.Match(subj).Plain, func(s *Subscription) bool { return s.conn != nil && s.conn.id == id.ConnID })
}

// HidesTopology reports whether a tracing domain hides servers and their clients from the account's users. [I-3]
func (a *Account) HidesTopology() bool { return a.DefaultTraceView() != trace.ViewFull }

// IsNamesake reports whether the two have the same name and user, as the connections of one application do.
func (id *ClientIdentity) IsNamesake(other *ClientIdentity) bool {
	return id.Name == other.Name && id.User == other.User
}

// IsIdentified reports whether Identify has been called for c, as it is for the receiver of a JetStream delivery.
func (c *Conn) IsIdentified() bool { return c.identity.Load() != nil }

// Evidence returns the place where the Witness keeps what it knows of the client's connection, or nil if the client is
// on another server.
func (id *ClientIdentity) Evidence() *atomic.Value { return id.evidence }
