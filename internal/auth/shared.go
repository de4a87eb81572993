package auth

import (
	"slices"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
)

// VerifyNonce checks that sig is a signature of the nonce that was sent to the client, and that it is valid for
// publicKey. [P-22]
func VerifyNonce(c *core.Conn, publicKey, sig string) error {
	if c.Nonce() == "" {
		return errNoNonce
	}
	return verifySignature(publicKey, c.Nonce(), sig)
}

// CalloutSubject is the subject of requests to authorization services. [ADR-26]
const CalloutSubject = "$SYS.REQ.USER.AUTH"

// DenyPublish returns a copy of g with an added rule that denies publishing to subject.
func DenyPublish(g *core.Grant, subject string) (*core.Grant, error) {
	var rules access.Rules
	if g.Permissions != nil {
		rules = g.Permissions.Rules()
	}
	rules.PublishDeny = append(slices.Clip(rules.PublishDeny), subject)
	p, err := access.NewPermissions(rules)
	if err != nil {
		return nil, err
	}
	next := *g
	next.Permissions = p
	return &next, nil
}
