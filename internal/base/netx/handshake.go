package netx

import (
	"crypto/tls"
	"time"
)

// Handshake starts TLS and gives up after the limit.
func Handshake(tc *tls.Conn, limit time.Duration) error {
	if err := tc.SetDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	if err := tc.Handshake(); err != nil {
		return err
	}
	return tc.SetDeadline(time.Time{})
}

// TLSVersion returns the bare number of a version of TLS, as monitoring shows it.
func TLSVersion(v uint16) string {
	switch v {
	case tls.VersionTLS12:
		return "1.2"
	case tls.VersionTLS13:
		return "1.3"
	}
	return tls.VersionName(v)
}
