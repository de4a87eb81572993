// Package resolver stores and fetches account JWTs, also called tokens. They are kept in memory, fetched from a URL,
// or kept in a directory of files.
//
// A resolver looks up tokens by the public key of their account. It does not decide whether a token is trusted:
// package operator checks every token that is loaded or saved. All types in this package are safe for concurrent use.
package resolver

import (
	"errors"
	"fmt"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// ErrUnknownAccount means that the resolver has no token for the account.
var ErrUnknownAccount = errors.New("account unknown")

// decodeSubjectAndTime decodes a token and returns its subject (the account's public key) and its signing time in Unix
// seconds. Errors come from the JWT library.
func decodeSubjectAndTime(token string) (id string, at int64, err error) {
	c, err := Decode(token)
	if err != nil {
		return "", 0, err
	}
	return c.Subject, c.IssuedAt, nil
}

// Decode parses an account's token and checks its signature. It rejects null imports and exports, which the JWT
// library's validation cannot handle. Because tokens come from the network, a panic in that library is returned as an
// error.
func Decode(token string) (c *jwt.AccountClaims, err error) {
	defer RecoverPanic(&err)
	c, err = jwt.DecodeAccountClaims(token)
	if err != nil {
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

// RecoverPanic turns a panic of the JWT library into an error. Call it with defer.
func RecoverPanic(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("malformed jwt: %v", r)
	}
}
