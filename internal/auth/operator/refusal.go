package operator

import (
	"cmp"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/notice"
	"github.com/midge-nats/midge/protocol"
)

// recordRefusal tells a loaded account that one of its users was refused, if the client has that user's JWT and key.
// [I-10]
func (m *Manager) recordRefusal(c *core.Conn, req *protocol.Connect) {
	claims, err := decodeUnvalidatedUser(req.JWT)
	if err != nil {
		return
	}
	a := m.loadedAccount(accountOf(claims))
	if a == nil || a.claims.Authorization.IsEnabled() { // with a callout, the JWT is not the client's own
		return
	}
	limits, err := a.permissionsOf(claims)
	if err != nil || (!limits.BearerToken && auth.VerifyNonce(c, claims.Subject, req.Sig) != nil) {
		return
	}
	why, now := drops.ClosedUnauthorized, time.Now()
	switch expires := claimTime(claims.Expires); {
	case a.expired(now):
		why = drops.ClosedAccountExpired
	case a.isUserRevoked(claims):
		why = drops.ClosedRevoked
	case !expires.IsZero() && !now.Before(expires):
		why = drops.ClosedUserExpired
	}
	notice.RecordRefusal(a.core, c, cmp.Or(c.Broker().ShownName(claims.Name, req), claims.Subject), why)
}

// decodeUnvalidatedUser decodes a user JWT, and checks only its signature.
func decodeUnvalidatedUser(token string) (*jwt.UserClaims, error) {
	return resolver.DecodeWith(jwt.DecodeUserClaims, token)
}
