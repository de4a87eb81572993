// Package callout delegates authentication to a service: the server sends it a request for each client, and
// gets a user JWT in response. [ADR-26]
//
// A [Requester] sends requests and checks the responses. [ConfigAuthenticator] is the core.Authenticator for a
// configuration file with an auth_callout block. In operator mode, package operator uses the Requester for accounts
// whose claims enable auth callout.
package callout
