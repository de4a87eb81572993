package conformance

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// certificates holds the TLS certificates that are generated for a scenario. Unlike those of harness.Authority, they
// cover each way in which a certificate maps to a user.
type certificates struct {
	dir   string
	pairs map[string]*tls.Certificate // by name
	files map[string]string           // file paths: NAME for a certificate, NAME_key for its key
}

func newCertificates(t testing.TB, dir string) *certificates {
	c := &certificates{dir: dir, pairs: make(map[string]*tls.Certificate), files: make(map[string]string)}
	named := func(name string) pkix.Name { return pkix.Name{CommonName: name} }
	for _, name := range []string{"ca", "ca2"} {
		c.issue(t, name, "", &x509.Certificate{Subject: named(name), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	}
	carol := pkix.Name{CommonName: "carol", Organization: []string{"Org"}, OrganizationalUnit: []string{"Unit"}}
	bob := []string{"bob@app.example"}
	c.issue(t, "server", "ca", &x509.Certificate{Subject: named("localhost"), DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	c.issue(t, "email", "ca", &x509.Certificate{Subject: named("ecn"), EmailAddresses: bob, DNSNames: []string{"bob.app.example"}})
	c.issue(t, "dns", "ca", &x509.Certificate{Subject: named("dcn"), DNSNames: []string{"host.app.example"}})
	c.issue(t, "uri", "ca", &x509.Certificate{Subject: named("ucn"), URIs: []*url.URL{{Scheme: "spiffe", Host: "localhost", Path: "/app"}}})
	c.issue(t, "dn", "ca", &x509.Certificate{Subject: carol})
	c.issue(t, "far", "ca2", &x509.Certificate{Subject: carol, EmailAddresses: bob})
	return c
}

// issue creates a certificate and writes its files. It is self-signed if authority is "".
func (c *certificates) issue(t testing.TB, name, authority string, template *x509.Certificate) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
	template.KeyUsage |= x509.KeyUsageDigitalSignature
	signer := &tls.Certificate{Leaf: template, PrivateKey: key}
	if authority != "" {
		signer = c.pairs[authority]
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, signer.Leaf, key.Public(), signer.PrivateKey)
	check(t, err)
	leaf, err := x509.ParseCertificate(der)
	check(t, err)
	c.pairs[name] = &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	check(t, err)
	for file, block := range map[string]*pem.Block{name: {Type: "CERTIFICATE", Bytes: der}, name + "_key": {Type: "PRIVATE KEY", Bytes: keyDER}} {
		c.files[file] = filepath.Join(c.dir, "tls-"+file+".pem")
		check(t, os.WriteFile(c.files[file], pem.EncodeToMemory(block), 0o600))
	}
}

// clientConfig returns a client TLS configuration that trusts the authority "ca". The client presents the named
// certificate, if any, even if the server asks for another authority.
func (c *certificates) clientConfig(name string) *tls.Config {
	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "localhost"}
	config.RootCAs.AddCert(c.pairs["ca"].Leaf)
	if pair := c.pairs[name]; pair != nil {
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair, nil }
	}
	return config
}
