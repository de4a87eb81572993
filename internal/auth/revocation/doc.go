// Package revocation adds OCSP [RFC 6960] to a server's TLS configurations: it checks whether the certificates of
// peers are revoked, and staples the status of the server's own certificates. It does not read revocation lists.
//
// Handshakes are checked in callbacks of crypto/tls, so the protocol packages do not depend on this package. The
// exception is [Manager.CheckStaplePresent], which names the connection in the log.
//
// A [Manager] owns the caches, one goroutine that renews staples and saves the caches, one that checks the open
// connections again, and one for each request in flight. An [OCSPPlan] holds the OCSP settings derived from one set of
// server options. No two locks are held at once, except that a cache's file lock is taken before its entry
// lock.
package revocation
