package netx

import (
	"crypto/tls"
	"time"
)

// Handshake runs the TLS handshake with the given timeout. If the peer hangs up before its hello, the error is
// marked for [IsProbe].
func Handshake(tc *TLSConn, timeout time.Duration) error {
	if err := tc.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if err := tc.Handshake(); err != nil {
		if tc.ConnectionState().Version == 0 {
			return MarkProbe(err)
		}
		return err
	}
	return tc.SetDeadline(time.Time{})
}

// TLSVersion returns a TLS version in the form that monitoring shows, such as "1.3".
func TLSVersion(v uint16) string {
	switch v {
	case tls.VersionTLS12:
		return "1.2"
	case tls.VersionTLS13:
		return "1.3"
	}
	return tls.VersionName(v)
}
