package main

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats.go"
)

// detectCertificateRequest returns an option that stores true in *requested when the server asks for a client
// certificate. The connection error does not reliably show that a certificate was needed: in TLS 1.3, a rejected client
// may see only a closed socket. The option has no effect unless an earlier one or the URL asks for TLS.
func (c *connectFlags) detectCertificateRequest(requested *atomic.Bool) nats.Option {
	return func(o *nats.Options) error {
		if scheme := firstURL(c.server).Scheme; !o.Secure && scheme != "tls" && scheme != "wss" {
			return nil // nats.go would insist on TLS as soon as there is a TLSConfig
		}
		if o.TLSConfig == nil {
			o.TLSConfig = &tls.Config{MinVersion: tls.VersionTLS12}
		}
		load := o.TLSCertCB
		o.TLSConfig.GetClientCertificate = func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			requested.Store(true)
			if load != nil {
				if cert, err := load(); err != nil || r.SupportsCertificate(&cert) == nil {
					return &cert, err
				}
			}
			return new(tls.Certificate), nil // send no certificate, as crypto/tls does if none fits
		}
		return nil
	}
}

// isTransportError reports whether err comes from the socket or from TLS, rather than from the NATS protocol.
func isTransportError(err error) bool {
	_, ok := errors.AsType[*net.OpError](err)
	return ok || errors.Is(err, io.EOF) || errors.Is(err, nats.ErrConnectionClosed) || strings.Contains(err.Error(), "tls")
}
