package reference_test

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"net"
	"net/url"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// certificates holds what the servers and their peers present, for all scenarios of a test.
type certificates struct {
	roots  *x509.CertPool
	byName map[string]*tls.Certificate
	// placeholders has the files NAME.pem and NAME.key, and the hash NAME.pin for pinned_certs.
	placeholders map[string]string
}

func newCertificates(t *testing.T) *certificates {
	trusted, foreign := harness.NewAuthority(t), harness.NewAuthority(t)
	c := &certificates{
		roots:        trusted.Pool,
		byName:       map[string]*tls.Certificate{"": {}},
		placeholders: map[string]string{"ca.pem": trusted.File},
	}
	loopback := []net.IP{net.IPv4(127, 0, 0, 1)}
	host := x509.Certificate{Subject: commonName("server"), IPAddresses: loopback, DNSNames: []string{"localhost"}}
	c.issue(t, trusted, "server", host)
	c.issue(t, foreign, "foreign-server", host)
	c.issue(t, trusted, "ip-only", x509.Certificate{Subject: commonName("ip-only"), IPAddresses: loopback})
	for _, name := range []string{"alice", "bob", "leafy", "stranger", "route", "gate", "auth"} {
		c.issue(t, trusted, name, x509.Certificate{Subject: commonName(name), DNSNames: []string{name}})
	}
	c.issue(t, foreign, "foreign-alice", x509.Certificate{Subject: commonName("alice"), DNSNames: []string{"alice"}})
	for name, template := range nameForms() {
		c.issue(t, trusted, name, template)
	}
	return c
}

func (c *certificates) issue(t *testing.T, by *harness.Authority, name string, template x509.Certificate) {
	certFile, keyFile := by.IssueFor(t, template)
	pair := testutil.Must(tls.LoadX509KeyPair(certFile, keyFile))
	c.byName[name] = &pair
	c.placeholders[name+".pem"] = certFile
	c.placeholders[name+".key"] = keyFile
	c.placeholders[name+".pin"] = fmt.Sprintf("%x", sha256.Sum256(pair.Leaf.RawSubjectPublicKeyInfo))
}

// nameForms returns certificates that name their holder in each of the ways that verify_and_map looks at.
func nameForms() map[string]x509.Certificate {
	email, host := []string{"ann@example.com"}, []string{"app.example.com"}
	uri := []*url.URL{{Scheme: "spiffe", Host: "example.com", Path: "/app"}}
	full := pkix.Name{CommonName: "app", OrganizationalUnit: []string{"Ops"}, Organization: []string{"Acme"}}
	longer := full
	longer.Country = []string{"US"}
	other := commonName("other")
	domainComponent := asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}
	inDomain := pkix.Name{CommonName: "app", ExtraNames: []pkix.AttributeTypeAndValue{
		{Type: domainComponent, Value: "example"}, {Type: domainComponent, Value: "com"},
	}}
	return map[string]x509.Certificate{
		"email":             {Subject: other, EmailAddresses: email},
		"email-upper":       {Subject: other, EmailAddresses: []string{"Ann@Example.com"}},
		"email-second":      {Subject: other, EmailAddresses: []string{"x@example.com", email[0]}},
		"host":              {Subject: other, DNSNames: host},
		"host-upper":        {Subject: other, DNSNames: []string{"APP.example.com"}},
		"host-second":       {Subject: other, DNSNames: []string{"x.example.com", host[0]}},
		"host-wildcard":     {Subject: other, DNSNames: []string{"*.example.com"}},
		"host-below":        {Subject: other, DNSNames: []string{"x.app.example.com"}},
		"host-as-cn":        {Subject: commonName(host[0])},
		"localhost":         {Subject: other, DNSNames: []string{"localhost"}},
		"localhost-upper":   {Subject: other, DNSNames: []string{"LOCALHOST"}},
		"localhost-as-cn":   {Subject: commonName("localhost")},
		"any-host":          {Subject: other, DNSNames: []string{"*"}},
		"uri":               {Subject: other, URIs: uri},
		"dn":                {Subject: full},
		"dn-cn-only":        {Subject: commonName("app")},
		"dn-more":           {Subject: longer},
		"dn-comma":          {Subject: commonName("app,OU=Ops,O=Acme")},
		"dn-lower":          {Subject: pkix.Name{CommonName: "app", OrganizationalUnit: []string{"ops"}, Organization: []string{"acme"}}},
		"dn-two-units":      {Subject: pkix.Name{CommonName: "app", OrganizationalUnit: []string{"Ops", "Dev"}, Organization: []string{"Acme"}}},
		"dn-domain":         {Subject: inDomain},
		"no-names":          {},
		"email+host+uri+dn": {Subject: full, EmailAddresses: email, DNSNames: host, URIs: uri},
		"host+uri+dn":       {Subject: full, DNSNames: host, URIs: uri},
		"uri+dn":            {Subject: full, URIs: uri},
		"unknown+dn":        {Subject: full, EmailAddresses: []string{"x@example.com"}, DNSNames: []string{"x.example.com"}},
	}
}

func commonName(name string) pkix.Name { return pkix.Name{CommonName: name} }

// clientConfig presents the named certificate even if the server does not list its authority.
func (c *certificates) clientConfig(name string) *tls.Config {
	return &tls.Config{
		RootCAs:              c.roots,
		ServerName:           "localhost",
		CurvePreferences:     []tls.CurveID{tls.X25519}, // cheaper than the default
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.byName[name], nil },
	}
}

// tlsBlock returns a tls block with the named certificate and further options.
func tlsBlock(name, options string) string {
	return fmt.Sprintf("tls { cert_file: <%[1]s.pem>, key_file: <%[1]s.key>, ca_file: <ca.pem>, timeout: 20\n%s\n}\n", name, options)
}

// The tls blocks of a listener.
var (
	tlsOnly   = tlsBlock("server", "")
	tlsVerify = tlsBlock("server", "verify: true")
	tlsMap    = tlsBlock("server", "verify_and_map: true")
)

// tlsPinned returns a tls block that pins the certificate of alice.
func tlsPinned(options string) string {
	return tlsBlock("server", options+"\npinned_certs: [<alice.pin>]")
}
