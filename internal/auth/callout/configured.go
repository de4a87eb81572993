package callout

import (
	"errors"
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/operator"
	"github.com/midge-nats/midge/internal/core"
)

// Block is the compiled form of the auth_callout block of a configuration. It is immutable.
type Block struct {
	Issuer  string        // public key that must have signed responses and user JWTs
	Account *core.Account // the account in which the service subscribes
	XKey    string        // the service's public encryption key; "" to send requests unencrypted
	// FindAccount returns an account of the configuration, or nil. The service may place users in any of them.
	FindAccount func(name string) *core.Account
}

// configuredService is the authorization service of an auth_callout block.
type configuredService struct {
	service
	block *Block
}

// ForBlock returns the authorization service that b describes.
func (k *Requester) ForBlock(b *Block) auth.ConfiguredCallout {
	description := operator.CalloutAccount{
		Account: b.Account, ID: b.Issuer, XKey: b.XKey, Admit: b.admit,
		MaySign: func(issuer, _ string) bool { return issuer == b.Issuer },
	}
	return &configuredService{service{description, k}, b}
}

// CheckIssued implements auth.ConfiguredCallout.
func (s *configuredService) CheckIssued(c *core.Conn, issued *auth.Identity) error {
	_, err := s.block.admit(c, operator.UserOf(issued))
	return err
}

// admit returns the identity of the user that the service has responded with.
func (b *Block) admit(c *core.Conn, issued *operator.User) (*auth.Identity, error) {
	claims := issued.Claims
	if claims.Issuer != b.Issuer {
		return nil, errors.New("user JWT issuer is not known")
	}
	if claims.IssuerAccount != "" {
		return nil, errors.New("user JWT has an issuer_account, which needs an operator")
	}
	to := b.FindAccount(claims.Audience)
	if to == nil {
		return nil, fmt.Errorf("user JWT is for account %q, which is not configured", claims.Audience)
	}
	u, err := operator.AuthorizeCalloutUser(c, &operator.User{Claims: claims}, to, time.Now())
	if err != nil {
		return nil, err
	}
	return &auth.Identity{User: u, IsInCalloutAccount: to == b.Account}, nil
}
