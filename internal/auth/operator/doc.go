// Package operator implements decentralised authentication: an operator's key signs account JWTs, an account's keys
// sign user JWTs, and the server trusts only the operators that its configuration names.
//
// A [Trust] holds the operators' keys. A [Manager] holds the accounts in use: it gets their JWTs from a resolver,
// compiles their claims into the accounts of package core, and proves the identities of users ([Manager] is an
// auth.Operator). A [Service] handles the subjects on which JWTs are pushed, and requests JWTs from other
// servers.
//
// An account is identified by its public key; the name in its claims is only for display. A JWT, also called a token,
// is trusted only if its chain of signatures ends at a trusted operator.
//
// Locks: Source.mu orders the changes of the stored JWTs, and is taken first.
// Manager.mu guards the table of accounts, and is held while claims are applied to the accounts of package
// core. No JWT is fetched while it is held.
package operator
