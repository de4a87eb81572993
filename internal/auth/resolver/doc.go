// Package resolver stores and fetches account JWTs, also called tokens. They are kept in memory, fetched from a URL,
// or kept in a directory of files.
//
// A resolver looks up tokens by the public key of their account. It does not decide whether a token is trusted:
// package operator checks every token that is loaded or saved. All types in this package are safe for concurrent use.
package resolver

import "errors"

// ErrUnknownAccount means that the resolver has no token for the account.
var ErrUnknownAccount = errors.New("account unknown")

// ErrOlder means that the resolver has a token that was issued later. The text is that of nats-server.
var ErrOlder = errors.New("jwt is older than the stored jwt, it must be re-issued")
