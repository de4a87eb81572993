package callout

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/auth/resolver"
	"github.com/midge-nats/midge/protocol"
)

// Config holds the dependencies that the server provides to a Requester.
type Config struct {
	Broker     *core.Broker
	SigningKey func() (nkeys.KeyPair, error) // returns the signing key; called at the first request
	CurveKey   nkeys.KeyPair                 // the key that encrypts requests
	Server     func() jwt.ServerID           // returns this server's identity, as given in requests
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
	if k.publicCurveKey, err = c.CurveKey.PublicKey(); err != nil {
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

// AuthService describes the authorization service that a request is sent to.
type AuthService struct {
	Account *core.Account // the account in which the service subscribes
	Issuer  string        // public key of the service's issuer; becomes the sub claim of the request JWT
	XKey    string        // the service's public encryption key; "" to send requests unencrypted
	// UserClaims holds the user JWT that the client presented. It is nil except in operator mode.
	UserClaims *jwt.UserClaims
	// MaySign reports whether a response with these iss and issuer_account claims is trusted.
	MaySign func(issuer, issuerAccount string) bool
}

// requestAudience is the audience claim in the JWT of an authorization request.
const requestAudience = "nats-authorization-request"

// xkeyHeader is the header with the public key of the server that encrypted the request.
const xkeyHeader = "Nats-Server-Xkey"

// maxReasonBytes limits the reason for a refusal in the log and in events.
const maxReasonBytes = 1024

// refusalError is the error text in the response of a service that refuses a client.
type refusalError string

func (e refusalError) Error() string { return "Auth callout service returned an error: " + string(e) }

// Authorize sends an authorization request for a client to the service t, and passes the user claims from the response to
// admit. It blocks the client's read loop while it waits. If either step fails, the reason is logged and reported to
// Config.OnRefused, because the client is not told. [M-20]
//
// The JWT subject of the claims is a user nkey that was generated for this request. admit must check who signed the claims
// and what they allow.
func (k *Requester) Authorize(c *core.Conn, req *protocol.Connect, t AuthService, admit func(*jwt.UserClaims) (*core.Grant, error)) (*core.Grant, error) {
	var g *core.Grant
	claims, err := k.requestUserClaims(c, req, t)
	if err == nil {
		g, err = admit(claims)
	}
	if err == nil {
		return g, nil
	}
	cause := err
	if refusal, ok := errors.AsType[refusalError](err); ok {
		cause = refusal
	}
	reason := k.Broker.ShownName(cause.Error(), req) // the service may quote the client's credentials
	reason = strings.ToValidUTF8(strings.Clone(reason[:min(len(reason), maxReasonBytes)]), "")
	k.Broker.Log().Warnf("%s - auth callout failed: %q", c, reason)
	k.OnRefused(t.Account, c, reason)
	if _, ok := errors.AsType[*protocol.Error](err); ok {
		return nil, err // the client gets this one
	}
	return nil, errors.New("not authorized by the auth callout")
}

func (k *Requester) requestUserClaims(c *core.Conn, req *protocol.Connect, t AuthService) (*jwt.UserClaims, error) {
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
	header, payload, err := k.buildRequest(server, c, req, t, key)
	if err != nil {
		return nil, fmt.Errorf("authorization request: %w", err)
	}
	response, err := k.exchange.sendAndAwaitResponse(t.Account, header, payload, k.Timeout())
	if err != nil {
		return nil, fmt.Errorf("authorization request: %w", err)
	}
	claims, err := k.decodeResponse(response, server, t, key)
	if err != nil {
		return nil, fmt.Errorf("authorization response: %w", err)
	}
	return claims, nil
}

// buildRequest builds and signs an authorization request, encrypts it if the target has an XKey, and returns its header
// and payload.
func (k *Requester) buildRequest(server *signer, c *core.Conn, req *protocol.Connect, t AuthService, userKey string) (header, payload []byte, err error) {
	claims := jwt.NewAuthorizationRequestClaims(t.Issuer)
	claims.Audience = requestAudience
	claims.Expires = time.Now().Add(k.Timeout()).Unix()
	claims.UserNkey = userKey
	claims.Server = k.Server()
	claims.Server.ID, claims.Server.XKey = server.id, k.publicCurveKey
	describeClient(&claims.AuthorizationRequest, c, req)
	if t.UserClaims != nil {
		claims.ClientInformation.NameTag, claims.ClientInformation.Tags = t.UserClaims.Name, t.UserClaims.Tags
		if c.MQTT() != nil { // MQTT sends its JWT as the password; pass it on even if the sentinel JWT was used
			claims.ConnectOptions.JWT = req.Pass
		}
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

// decodeResponse decodes a response and returns the user claims in it. It checks that the response was signed by the service,
// is addressed to this server, and belongs to the request for userKey.
func (k *Requester) decodeResponse(response []byte, server *signer, t AuthService, userKey string) (claims *jwt.UserClaims, err error) {
	defer resolver.RecoverPanic(&err)
	if len(response) == 0 {
		return nil, errors.New("empty")
	}
	if !strings.HasPrefix(string(response), jwtPrefix) {
		if t.XKey == "" {
			return nil, errors.New("sealed, but no xkey is configured")
		}
		if response, err = k.CurveKey.Open(response, t.XKey); err != nil {
			return nil, fmt.Errorf("open: %w", err)
		}
	}
	r, err := jwt.DecodeAuthorizationResponseClaims(string(response))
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
	if claims, err = jwt.DecodeUserClaims(r.Jwt); err != nil {
		return nil, fmt.Errorf("user JWT: %w", err)
	}
	vr = jwt.CreateValidationResults()
	claims.Validate(vr)
	switch {
	case claims.Subject != userKey:
		return nil, errors.New("user JWT: subject does not match the request")
	case vr.IsBlocking(true):
		return nil, fmt.Errorf("user JWT: not valid: %w", vr.Issues[0])
	}
	return claims, nil
}
