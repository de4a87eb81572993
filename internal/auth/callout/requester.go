package callout

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/operator"
	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// Config holds the dependencies that the server provides to a Requester.
type Config struct {
	Broker     *core.Broker
	SigningKey func() (nkeys.KeyPair, error) // returns the signing key; called at the first request
	CurveKey   nkeys.KeyPair                 // the key that encrypts requests
	Server     func() jwt.ServerID           // returns this server's identity, as given in requests
	Algorithms auth.Algorithms               // of responses, and of the users in them
	// Timeout returns how long to wait for a response.
	Timeout func() time.Duration
	// OnRefused is called when a client is rejected because the request to the authorization service of acc failed or
	// was denied, or because the user in the response is not acceptable.
	OnRefused func(acc *core.Account, c *core.Conn, reason string)
}

// Requester sends requests to authorization services. It is safe for concurrent use.
type Requester struct {
	Config
	loadSigner     func() (*signer, error)
	publicCurveKey string // the public half of Config.CurveKey
	exchange       *exchange
}

// signer holds the key pair that signs requests. Its public key identifies this server to authorization services.
type signer struct {
	keys nkeys.KeyPair
	id   string // public key
}

// NewRequester returns a Requester with the given configuration.
func NewRequester(c Config) (*Requester, error) {
	k := &Requester{Config: c, exchange: newExchange(c.Broker)}
	var err error
	k.publicCurveKey, err = c.CurveKey.PublicKey()
	if err != nil {
		return nil, fmt.Errorf("server curve key: %w", err)
	}
	k.loadSigner = sync.OnceValues(func() (*signer, error) {
		keys, err := c.SigningKey()
		if err != nil {
			return nil, fmt.Errorf("server key: %w", err)
		}
		id, err := keys.PublicKey()
		if err != nil {
			return nil, fmt.Errorf("server key: %w", err)
		}
		return &signer{keys, id}, nil
	})
	return k, nil
}

// Stop cancels all requests that are waiting for a response.
func (k *Requester) Stop() { k.exchange.stop() }

// requestAudience is the audience claim in the JWT of an authorization request.
const requestAudience = "nats-authorization-request"

// xkeyHeader is the header with the public key of the server that encrypted the request.
const xkeyHeader = "Nats-Server-Xkey"

// refusalError is the error text in the response of a service that refuses a client.
type refusalError string

func (e refusalError) Error() string { return "Auth callout service returned an error: " + string(e) }

// requestUser sends an authorization request for a client to the service t, and returns the user claims from the
// response. Their subject is a user nkey that was generated for this request. The caller must check who signed them,
// and what they allow.
func (k *Requester) requestUser(client jwt.AuthorizationRequest, t *operator.CalloutAccount) (*operator.User, error) {
	server, err := k.loadSigner()
	if err != nil {
		return nil, fmt.Errorf("authorization request: %w", err)
	}
	user, err := nkeys.CreateUser()
	if err != nil {
		return nil, fmt.Errorf("authorization request: %w", err)
	}
	key, err := user.PublicKey()
	if err != nil {
		return nil, fmt.Errorf("authorization request: %w", err)
	}
	header, payload, err := k.buildRequest(server, client, t, key)
	if err != nil {
		return nil, fmt.Errorf("authorization request: %w", err)
	}
	response, err := k.exchange.sendAndAwaitResponse(t.Account, header, payload, k.Timeout())
	if err != nil {
		return nil, fmt.Errorf("authorization request: %w", err)
	}
	u, err := k.decodeResponse(response, server, t, key)
	if err != nil {
		return nil, fmt.Errorf("authorization response: %w", err)
	}
	return u, nil
}

// buildRequest builds and signs an authorization request, encrypts it if the target has an XKey, and returns its header
// and payload.
func (k *Requester) buildRequest(
	server *signer, client jwt.AuthorizationRequest, t *operator.CalloutAccount, userKey string,
) (header, payload []byte, err error) {
	claims := jwt.NewAuthorizationRequestClaims(t.ID)
	claims.AuthorizationRequest = client
	claims.Audience = requestAudience
	claims.Expires = time.Now().Add(k.Timeout()).Unix()
	claims.UserNkey = userKey
	claims.Server = k.Server()
	claims.Server.ID = server.id
	// Some services encrypt their response whenever the request names a key.
	if t.XKey != "" {
		claims.Server.XKey = k.publicCurveKey
	}
	token, err := claims.Encode(server.keys)
	if err != nil {
		return nil, nil, err
	}
	if t.XKey == "" {
		return nil, []byte(token), nil
	}
	sealed, err := k.CurveKey.Seal([]byte(token), t.XKey)
	if err != nil {
		return nil, nil, err
	}
	return protocol.AppendWithHeader(nil, nil, xkeyHeader, k.publicCurveKey), sealed, nil
}

// jwtPrefix begins every JWT that is not encrypted.
const jwtPrefix = "eyJ"

// decodeResponse decodes a response and returns the user claims in it. It checks that the response was signed by the
// service, is addressed to this server, and belongs to the request for userKey.
func (k *Requester) decodeResponse(response []byte, server *signer, t *operator.CalloutAccount, userKey string) (_ *operator.User, err error) {
	defer resolver.RecoverPanic(&err)
	if len(response) == 0 {
		return nil, errors.New("empty")
	}
	if !strings.HasPrefix(string(response), jwtPrefix) {
		if t.XKey == "" {
			return nil, errors.New("sealed, but no xkey is configured")
		}
		response, err = k.CurveKey.Open(response, t.XKey)
		if err != nil {
			return nil, fmt.Errorf("open: %w", err)
		}
	}
	r, err := resolver.DecodeWith(jwt.DecodeAuthorizationResponseClaims, string(response))
	if err != nil {
		return nil, err
	}
	vr := jwt.CreateValidationResults()
	r.Validate(vr)
	switch {
	case r.Subject != userKey:
		return nil, errors.New("subject does not match the request")
	case r.Audience != server.id:
		return nil, errors.New("audience is another server")
	case !t.MaySign(r.Issuer, r.IssuerAccount):
		return nil, errors.New("issuer is not the service's account")
	case r.Error != "":
		return nil, refusalError(r.Error)
	case vr.IsBlocking(true):
		return nil, fmt.Errorf("not valid: %w", vr.Issues[0])
	}
	claims, err := resolver.DecodeWith(jwt.DecodeUserClaims, r.Jwt)
	if err != nil {
		return nil, fmt.Errorf("user JWT: %w", err)
	}
	if err := cmp.Or(k.Algorithms.Check(string(response)), k.Algorithms.Check(r.Jwt)); err != nil {
		return nil, err
	}
	vr = jwt.CreateValidationResults()
	claims.Validate(vr)
	switch {
	case claims.Subject != userKey:
		return nil, errors.New("user JWT: subject does not match the request")
	case vr.IsBlocking(true):
		return nil, fmt.Errorf("user JWT: not valid: %w", vr.Issues[0])
	}
	return &operator.User{Claims: claims, ResponseSigner: r.Issuer}, nil
}
