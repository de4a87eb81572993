// Package operator is decentralised authentication: an operator's key signs
// accounts, an account's keys sign users, and the server trusts nobody but the
// operators that its configuration names.
//
// A [Trust] knows the operators' keys. A [Manager] has the accounts in use: it gets their JWTs from a
// resolver, compiles claims into the accounts of core, and authenticates users ([Manager] is a
// core.Authenticator). A [Service] serves the subjects on which JWTs are pushed, and asks other servers.
//
// An account is named by its public key; the name in its claims is only displayed. No token
// is trusted until its chain of signatures ends at an operator.
//
// Locks: Manager.mu guards the table of accounts, and is held while claims are applied to
// the accounts of core. Nothing is fetched under it.
package operator
