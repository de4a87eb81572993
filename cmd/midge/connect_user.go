package main

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/base/remedy"
)

// userOptions returns the nats.go options that authenticate the user. It sets c.publicKey and c.jwtAccount.
func (c *connectFlags) userOptions() (o []nats.Option, err error) {
	if c.user != "" {
		o = append(o, nats.UserInfo(c.user, c.password))
	}
	if c.token != "" {
		o = append(o, nats.Token(c.token))
	}
	token, keys, err := c.readUserKeys()
	if err != nil {
		return nil, err
	}
	sign := func([]byte) ([]byte, error) { return nil, nil } // a bearer JWT needs no signature
	if keys != nil {
		c.publicKey, err = keys.PublicKey()
		if err != nil {
			return nil, fmt.Errorf("key of the user: %w", err)
		}
		sign = keys.Sign
	}
	switch {
	case token != "":
		if claims, err := jwt.DecodeUserClaims(token); err == nil { // the server will reject an invalid JWT
			c.claims = claims
			c.jwtUser = claims.Subject
			c.jwtAccount = cmp.Or(claims.IssuerAccount, claims.Issuer)
		}
		o = append(o, nats.UserJWT(func() (string, error) { return token, nil }, sign))
	case keys != nil:
		o = append(o, nats.Nkey(c.publicKey, sign))
	}
	return o, nil
}

// jwtPrefix is how every JWT begins: {" in base64.
const jwtPrefix = "eyJ"

// readUserKeys returns the user's JWT and key pair. Either may be absent.
func (c *connectFlags) readUserKeys() (token string, keys nkeys.KeyPair, err error) {
	if c.creds != "" {
		text, err := c.readSecret(c.creds) // read once, since it may be a pipe
		if err != nil {
			return "", nil, fmt.Errorf("credentials file: %w", err)
		}
		token, err = parseUserJWT(text)
		if err == nil {
			keys, err = nkeys.ParseDecoratedUserNKey(text)
		}
		if err != nil {
			return "", nil, remedy.With(fmt.Errorf("credentials file %q: %w", c.creds, err),
				"the file holds a user's JWT and seed, each between a BEGIN and an END line; for a seed alone, use --nkey")
		}
		return token, keys, nil
	}
	token = c.jwt
	if token != "" && !strings.HasPrefix(token, jwtPrefix) {
		text, err := c.readSecret(c.jwt)
		if err == nil {
			token, err = parseUserJWT(text)
		}
		if err != nil {
			return "", nil, fmt.Errorf("JWT file: %w", err)
		}
	}
	if keys, err := nkeys.FromSeed([]byte(c.seed)); err == nil && c.nkey == "" {
		return token, keys, nil
	}
	if file := cmp.Or(c.nkey, c.seed); file != "" {
		text, err := c.readSecret(file)
		if err != nil {
			return "", nil, fmt.Errorf("nkey file: %w", err)
		}
		keys, err = nkeys.ParseDecoratedUserNKey(text)
		if err != nil {
			return "", nil, remedy.With(fmt.Errorf("nkey file %q: %w", file, err), "the file holds one line that starts with SU")
		}
	}
	return token, keys, nil
}

// parseUserJWT extracts the JWT from the contents of a credentials file or JWT file. It checks that the result looks
// like a JWT, because ParseDecoratedJWT returns its whole input if there is no BEGIN line. That input may include the
// user's seed, which must never be sent to the server.
func parseUserJWT(text []byte) (string, error) {
	token, err := nkeys.ParseDecoratedJWT(text)
	token = strings.TrimSpace(token)
	if err != nil || !strings.HasPrefix(token, jwtPrefix) || strings.ContainsAny(token, " \t\r\n") {
		return "", errors.New("no JWT found")
	}
	return token, nil
}
