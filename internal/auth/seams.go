package auth

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// Operator proves identities by user JWTs.
type Operator interface {
	// Prove returns the identity that the JWT and the signature in claim prove. It may block.
	Prove(c *core.Conn, claim *protocol.Connect) (*Identity, error)
}

// Callout is an authorization service, which replaces an identity with one that it issues. [ADR-26]
type Callout interface {
	// Authorize tells the service what the peer has proved and what it claims, and blocks until the service responds.
	Authorize(c *core.Conn, proven *Identity, claim *protocol.Connect) (*Identity, error)
}

// ConfiguredCallout is the Callout of an auth_callout block, which a reload can change.
type ConfiguredCallout interface {
	Callout
	// CheckIssued returns an error if the callout would no longer accept an identity that it has issued. It does not
	// ask the service again.
	CheckIssued(c *core.Conn, issued *Identity) error
}
