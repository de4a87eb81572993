// Package revocation adds OCSP [RFC 6960] to a server's TLS configurations: it checks
// whether the certificates of peers are revoked, and staples the status of the server's
// own. It does not read revocation lists, and never closes an established connection.
//
// Everything happens in callbacks of crypto/tls, so the protocol packages do not know of
// it. The exception is [Manager.CheckStapled], which needs the other server's INFO.
//
// A [Manager] owns the caches, one goroutine that renews staples and saves the caches,
// and one for each request in flight. A [Plan] is what one set of options asks of it. No
// two locks are held at once, except a cache's file lock before its entry lock.
package revocation
