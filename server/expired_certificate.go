package server

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"time"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/notice"
)

// recordExpiredCertificate keeps the error of a client's TLS handshake as evidence, if the certificate has expired and
// was valid until then. [I-18]
func recordExpiredCertificate(c *core.Conn, err error, cfg *tls.Config, p *auth.Policy) {
	failure, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok || len(failure.UnverifiedCertificates) == 0 {
		return
	}
	cert := failure.UnverifiedCertificates[0]
	if !time.Now().After(cert.NotAfter) {
		return
	}
	// The handshake has stopped at the date, without looking at the issuer.
	o := x509.VerifyOptions{
		Roots: cfg.ClientCAs, Intermediates: x509.NewCertPool(), CurrentTime: cert.NotAfter,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	for _, issuer := range failure.UnverifiedCertificates[1:] {
		o.Intermediates.AddCert(issuer)
	}
	if _, err := cert.Verify(o); err != nil {
		return
	}
	if u := p.FindUserOfCertificate(c, cert); u != nil {
		notice.RecordExpiredCertificate(c.Broker(), cert, u.Account, u.Name)
	} else {
		notice.RecordExpiredCertificate(c.Broker(), cert, nil, "")
	}
}
