// Package callout delegates authentication to a service: the server sends it a
// request for each client, and gets a user JWT as the answer. [ADR-26]
//
// An [Asker] sends requests and checks the answers. [Static] is
// the core.Authenticator of a configuration with auth_callout; in operator mode
// package operator uses the Asker for accounts whose claims want it.
package callout
