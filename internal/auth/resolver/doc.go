// Package resolver keeps the JWTs of accounts, or fetches them: from memory,
// from a URL, or from a directory of files.
//
// A resolver knows tokens by the public key of their account. It does not decide whether a token is trusted:
// package operator checks every token that is loaded or saved. All types here may be used by any goroutine.
package resolver

import (
	"errors"
	"fmt"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// ErrUnknown means that the resolver has no token for the account.
var ErrUnknown = errors.New("account unknown")

// issued returns the subject of a token and when it was signed, in Unix seconds. Errors come from the JWT
// library.
func issued(token string) (id string, at int64, err error) {
	c, err := Decode(token)
	if err != nil {
		return "", 0, err
	}
	return c.Subject, c.IssuedAt, nil
}

// Decode parses an account's token and checks its signature. It guards against null entries, which the JWT
// library's validation cannot handle. A panic in that library becomes an error, because tokens come from the
// network.
func Decode(token string) (c *jwt.AccountClaims, err error) {
	defer Guard(&err)
	if c, err = jwt.DecodeAccountClaims(token); err != nil {
		return nil, err
	}
	if !nkeys.IsValidPublicAccountKey(c.Subject) {
		return nil, errors.New("subject is not an account public key")
	}
	for _, e := range c.Exports {
		if e == nil {
			return nil, errors.New("null export is not allowed")
		}
	}
	for _, i := range c.Imports {
		if i == nil {
			return nil, errors.New("null import is not allowed")
		}
	}
	return c, nil
}

// Guard turns a panic of the JWT library into an error. Call it with defer.
func Guard(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("malformed jwt: %v", r)
	}
}
