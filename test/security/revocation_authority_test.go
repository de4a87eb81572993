package security_test

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// authority is a root certificate, and one responder for all certificates below it.
type authority struct {
	*certificate
	observer *certificate // for clients that cause no request
	newKey   func() crypto.Signer
	dir      string
	url      string
	serial   atomic.Int64
	issued   sync.Map // *certificate by serial number
}

// certificate is one that an authority has issued, with what its responder says about it.
type certificate struct {
	authority         *authority
	parent            *certificate // nil for the root
	cert              *x509.Certificate
	key               crypto.Signer
	chain             [][]byte // without the root
	certFile, keyFile string

	requests atomic.Int64
	respond  atomic.Pointer[responseFunc]
}

// responseFunc handles a request about a certificate.
type responseFunc func(c *certificate, w http.ResponseWriter, r *http.Request)

func newAuthority(t *testing.T) *authority { return newAuthorityWithKeys(t, newECDSAKey) }

func newAuthorityWithKeys(t *testing.T, newKey func() crypto.Signer) *authority {
	a := &authority{dir: t.TempDir(), newKey: newKey}
	responder := httptest.NewServer(a)
	t.Cleanup(func() {
		responder.CloseClientConnections()
		responder.Close()
	})
	a.url = responder.URL
	a.certificate = a.create(nil, "root", isCA)
	a.observer = a.issue("observer", noResponder)
	return a
}

// ServeHTTP is the responder.
func (a *authority) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	der, _ := io.ReadAll(r.Body)
	if r.Method == http.MethodGet {
		der, _ = base64.StdEncoding.DecodeString(strings.TrimPrefix(r.URL.Path, "/"))
	}
	request, err := ocsp.ParseRequest(der)
	if err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	found, _ := a.issued.Load(request.SerialNumber.Int64())
	c := found.(*certificate)
	respond := *c.respond.Load()
	c.requests.Add(1)
	respond(c, w, r)
}

// Changes to the template of a certificate.
func isCA(c *x509.Certificate) {
	c.IsCA = true
	c.BasicConstraintsValid = true
	c.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature
	c.ExtKeyUsage = nil
}
func signsOCSP(c *x509.Certificate)   { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageOCSPSigning} }
func noResponder(c *x509.Certificate) { c.OCSPServer = nil }
func noAddress(c *x509.Certificate)   { c.IPAddresses = nil }
func mustStaple(c *x509.Certificate) {
	c.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 1, 24}, Value: testutil.Must(asn1.Marshal([]int{5}))}}
}

// issue returns a good certificate for the loopback address.
func (c *certificate) issue(name string, changes ...func(*x509.Certificate)) *certificate {
	return c.authority.create(c, name, changes...)
}

func (a *authority) create(parent *certificate, name string, changes ...func(*x509.Certificate)) *certificate {
	serial := a.serial.Add(1)
	c := &certificate{authority: a, parent: parent, key: a.newKey()}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: name}, OCSPServer: []string{a.url},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	for _, change := range changes {
		change(template)
	}
	issuer, key := template, c.key
	if parent != nil {
		issuer, key = parent.cert, parent.key
	}
	c.cert = testutil.Must(x509.ParseCertificate(testutil.Must(x509.CreateCertificate(rand.Reader, template, issuer, c.key.Public(), key))))
	c.chain = [][]byte{c.cert.Raw}
	if parent != nil && parent.parent != nil {
		c.chain = append(c.chain, parent.chain...)
	}
	c.certFile = writePEM(filepath.Join(a.dir, fmt.Sprint(serial, ".pem")), "CERTIFICATE", c.chain...)
	c.keyFile = writePEM(filepath.Join(a.dir, fmt.Sprint(serial, ".key")), "PRIVATE KEY", testutil.Must(x509.MarshalPKCS8PrivateKey(c.key)))
	a.issued.Store(serial, c)
	return c.setResponse(good)
}

func writePEM(file, kind string, blocks ...[]byte) string {
	var text []byte
	for _, b := range blocks {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: b})...)
	}
	return testutil.Must(file, os.WriteFile(file, text, 0o600))
}

// setResponse changes what the responder sends for the certificate.
func (c *certificate) setResponse(a responseFunc) *certificate {
	c.respond.Store(&a)
	return c
}

// block returns a tls block with the certificate and more options.
func (c *certificate) block(options string) string {
	return fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, timeout: 15\n%s\n}\n", c.certFile, c.keyFile, c.authority.certFile, options)
}

// client returns the configuration of a client with the certificate.
func (c *certificate) client() *tls.Config {
	return &tls.Config{
		RootCAs: pool(c.authority.cert), ServerName: "127.0.0.1", MinVersion: tls.VersionTLS12,
		Certificates: []tls.Certificate{{Certificate: c.chain, PrivateKey: c.key}},
	}
}

// draft is a response before it is signed.
type draft struct {
	ocsp.Response
	issuer, signer *certificate
}

// response returns a good response for an hour, after changes.
func (c *certificate) response(changes ...func(*draft)) []byte {
	d := &draft{issuer: c.parent, signer: c.parent}
	d.SerialNumber = c.cert.SerialNumber
	d.ThisUpdate = time.Now()
	d.NextUpdate = time.Now().Add(time.Hour)
	for _, change := range changes {
		change(d)
	}
	return testutil.Must(ocsp.CreateResponse(d.issuer.cert, d.signer.cert, d.Response, d.signer.key))
}

// respondWith returns a responseFunc that sends a good OCSP response, modified by changes.
func respondWith(changes ...func(*draft)) responseFunc {
	return func(c *certificate, w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(c.response(changes...)) }
}

// Changes to a response.
func isRevoked(d *draft) { d.Status, d.RevokedAt = ocsp.Revoked, time.Now() }
func validFor(from, to time.Duration) func(*draft) {
	return func(d *draft) { d.ThisUpdate, d.NextUpdate = time.Now().Add(from), time.Now().Add(to) }
}
func signedBy(c *certificate) func(*draft) {
	return func(d *draft) { d.signer, d.Certificate = c, c.cert }
}

// justExpired is within the default clock skew: accepted, but requested again.
var justExpired = validFor(-time.Minute, -time.Second)

// Common responses.
var (
	good    = respondWith()
	revoked = respondWith(isRevoked)
	unknown = respondWith(func(d *draft) { d.Status = ocsp.Unknown })
)

func down(_ *certificate, w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusServiceUnavailable)
}
func hangs(_ *certificate, _ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
func sends(body []byte) responseFunc {
	return func(_ *certificate, w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(body) }
}
