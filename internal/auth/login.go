package auth

import (
	"errors"

	"github.com/midge-nats/midge/internal/base/pqkey"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// Login returns the grant for a peer that has sent connect. It may block while an account is fetched, or while the
// auth callout decides.
func (p *Policy) Login(c *core.Conn, connect *protocol.Connect) (*core.Grant, error) {
	return p.login(c, connect, secretMatches)
}

func (p *Policy) login(c *core.Conn, connect *protocol.Connect, matches secretCheck) (*core.Grant, error) {
	claim := p.readClaim(c, connect)
	id, err := p.prove(c, claim, matches)
	if err != nil {
		// Other causes are logged only for debugging, but these credentials may be right.
		if errors.Is(err, pqkey.ErrUnsupported) || pqkey.Is(claim.NKey) {
			c.Broker().Log().Errorf("%s - %v", c, pqkey.ErrUnsupported)
		}
		return nil, err
	}
	if id.Callout != nil {
		id, err = id.askCallout(c, claim)
		if err != nil {
			return nil, err
		}
	}
	g, err := id.Grant(c)
	if err != nil && id.OnRefused != nil {
		id.OnRefused(err)
	}
	id.OnRefused = nil // it holds on to the credentials
	return g, err
}

// cookieJar is the transport of a WebSocket connection.
type cookieJar interface{ Cookie(name string) string }

// readClaim returns the credentials that the peer presents: those in connect, and those that its listener takes from
// other places.
func (p *Policy) readClaim(c *core.Conn, connect *protocol.Connect) *protocol.Connect {
	claim := *connect
	if p.PasswordIsJWT {
		claim.JWT = claim.Pass
	}
	jar, ok := c.Transport().(cookieJar)
	if !ok {
		return &claim
	}
	fill := func(field *string, cookie string) {
		if *field == "" && cookie != "" {
			*field = jar.Cookie(cookie)
		}
	}
	fill(&claim.JWT, p.Cookies.JWT)
	fill(&claim.User, p.Cookies.User)
	fill(&claim.Pass, p.Cookies.Password)
	fill(&claim.Token, p.Cookies.Token)
	return &claim
}

// askCallout returns the identity that the authorization service issues in place of id. The claim is passed on to the
// service, and decides nothing here.
func (id *Identity) askCallout(c *core.Conn, claim *protocol.Connect) (*Identity, error) {
	// An account's JWT is the ticket to its service, so the restrictions of that JWT hold too.
	if id.Method == ByJWT {
		if err := id.checkConnection(c); err != nil {
			return nil, err
		}
	}
	issued, err := id.Callout.Authorize(c, id, claim)
	if err != nil {
		return nil, err
	}
	issued.replace(id)
	return issued, nil
}

// replace makes an issued identity take the place of the one that the peer has presented to the callout.
func (id *Identity) replace(presented *Identity) {
	presented.OnRefused = nil // it holds on to the credentials
	id.presented = presented
	id.isProxied = presented.isProxied
	id.needsProxy = presented.needsProxy
	id.policy = presented.policy
}
