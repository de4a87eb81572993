package link

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"net"
	"testing"
	"time"
)

// certificate returns a certificate for 127.0.0.1. The from and until arguments give its validity period, in hours
// relative to now. If issuer is nil, the result is a self-signed CA certificate. The key derived from seed is both the
// certificate's key and the signing key.
func certificate(t *testing.T, seed byte, issuer *x509.Certificate, from, until time.Duration) *x509.Certificate {
	t.Helper()
	key := ed25519.NewKeyFromSeed(append(make([]byte, ed25519.SeedSize-1), seed))
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(from * time.Hour), NotAfter: time.Now().Add(until * time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	if issuer == nil {
		issuer = c
		c.Subject = pkix.Name{CommonName: "authority"}
		c.IsCA = true
		c.BasicConstraintsValid = true
	}
	der, err := x509.CreateCertificate(rand.Reader, c, issuer, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	c, err = x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestRecheckCertificate(t *testing.T) {
	trusting := func(ca *x509.Certificate, change func(*tls.Config)) *tls.Config {
		pool := x509.NewCertPool()
		pool.AddCert(ca)
		cfg := &tls.Config{RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert}
		if change != nil {
			change(cfg)
		}
		return cfg
	}
	ca, other := certificate(t, 1, nil, -10, -3), certificate(t, 2, nil, -10, 10)
	leaf, connected := certificate(t, 1, ca, -6, -4), time.Now().Add(-5*time.Hour)
	callback := func(*tls.ClientHelloInfo) (*tls.Config, error) { return trusting(ca, nil), nil }
	state := tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf}, VerifiedChains: [][]*x509.Certificate{{leaf, ca}}}
	elsewhere := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}
	for name, c := range map[string]struct {
		cfg              *tls.Config
		dialed, accepted bool
	}{
		"all expired since":    {trusting(ca, nil), true, true},
		"authority renewed":    {trusting(certificate(t, 1, nil, -1, 10), nil), true, true},
		"another authority":    {trusting(other, nil), false, false},
		"system roots":         {&tls.Config{ClientAuth: tls.VerifyClientCertIfGiven}, false, false},
		"insecure":             {trusting(other, func(c *tls.Config) { c.InsecureSkipVerify = true }), true, false},
		"clients not verified": {trusting(other, func(c *tls.Config) { c.ClientAuth = tls.RequireAnyClientCert }), false, true},
		"callback":             {trusting(other, func(c *tls.Config) { c.GetConfigForClient = callback }), false, true},
		"another name":         {trusting(ca, func(c *tls.Config) { c.ServerName = "other" }), false, true},
	} {
		if err := VerifyServerCert(state, c.cfg, connected, elsewhere); (err == nil) != c.dialed {
			t.Errorf("%s, dialed: %v", name, err)
		}
		if err := VerifyClientCert(state, c.cfg, connected); (err == nil) != c.accepted {
			t.Errorf("%s, accepted: %v", name, err)
		}
	}
	state.VerifiedChains = nil
	if err := VerifyServerCert(state, trusting(ca, nil), connected, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}); err != nil {
		t.Errorf("no longer insecure: %v", err)
	}
	if VerifyServerCert(state, trusting(ca, nil), connected, elsewhere) == nil {
		t.Error("no longer insecure: a certificate for another host passes")
	}
}
