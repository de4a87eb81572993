// Package callout delegates authentication to a service: the server sends it a request for each client, and
// gets a user JWT in response. [ADR-26]
//
// A [Requester] sends requests and checks the responses. It makes an auth.Callout for the auth_callout block of a
// configuration, or for an account whose JWT enables auth callout.
package callout
