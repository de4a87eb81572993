// Package auth authenticates connections against the configured users: by password,
// bcrypt hash, nkey, certificate or token, or as the default user.
//
// The reason for a failure may be logged, but is never sent to the peer. [P-21]
package auth
