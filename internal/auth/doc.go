// Package auth decides who may connect, and with which rights.
//
// Each listener has one [Policy], which the server computes when it loads its configuration. Every login takes the
// steps of [Policy.Login]: it proves an [Identity] by one method, asks the auth callout if that identity is subject to
// it, and grants. Only the first step decides by what the peer has sent.
//
// The methods that need no more than the configuration are here. Packages operator and callout supply the others, as an
// [Operator] and a [Callout].
//
// The reason for a refusal may be logged, but is never sent to the peer. [P-21]
package auth
