package harness

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"
)

// Authority is a certificate authority for one test.
type Authority struct {
	dir    string
	cert   *x509.Certificate
	key    *ecdsa.PrivateKey
	serial atomic.Int64 // serial number

	// File is the authority's certificate.
	File string
	// Pool contains the authority's certificate, for use by clients.
	Pool *x509.CertPool
}

// NewAuthority creates an authority. Its files are removed when the test ends.
func NewAuthority(t testing.TB) *Authority {
	t.Helper()
	a := &Authority{dir: t.TempDir(), Pool: x509.NewCertPool()}
	a.key = newKey(t)
	a.cert = &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test authority"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
	}
	der := a.sign(t, a.cert, a.key)
	var err error
	a.cert, err = x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	a.Pool.AddCert(a.cert)
	a.File = a.writePEM(t, "ca.pem", "CERTIFICATE", der)
	return a
}

// Issue makes a certificate for the loopback address, and for an e-mail address
// if one is given, and returns the files of certificate and key. Several tests
// may call it at once.
func (a *Authority) Issue(t testing.TB, name, email string) (certFile, keyFile string) {
	t.Helper()
	names := x509.Certificate{Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	if email != "" {
		names.EmailAddresses = []string{email}
	}
	return a.IssueFor(t, names)
}

// IssueFor is like Issue, but the certificate has the subject and the alternative names of template, and no others.
// It is valid for an hour, unless template has a NotAfter.
func (a *Authority) IssueFor(t testing.TB, template x509.Certificate) (certFile, keyFile string) {
	t.Helper()
	serial := a.serial.Add(1) + 1 // the authority's certificate has serial number 1
	key := newKey(t)
	template.SerialNumber = big.NewInt(serial)
	template.NotBefore = time.Now().Add(-time.Hour)
	template.NotAfter = cmp.Or(template.NotAfter, time.Now().Add(time.Hour))
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	file := fmt.Sprint(serial)
	return a.writePEM(t, file+".pem", "CERTIFICATE", a.sign(t, &template, key)), a.writePEM(t, file+".key", "EC PRIVATE KEY", der)
}

// ClientTLSConfig returns the TLS settings of a client that trusts the authority.
func (a *Authority) ClientTLSConfig() *tls.Config {
	return &tls.Config{RootCAs: a.Pool, ServerName: "127.0.0.1", MinVersion: tls.VersionTLS12}
}

func (a *Authority) sign(t testing.TB, template *x509.Certificate, key *ecdsa.PrivateKey) []byte {
	t.Helper()
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, key.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func (a *Authority) writePEM(t testing.TB, name, kind string, der []byte) string {
	t.Helper()
	file := filepath.Join(a.dir, name)
	writeFile(t, file, string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})))
	return file
}

func newKey(t testing.TB) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}
