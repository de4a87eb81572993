package auth_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"net"
	"net/url"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/auth"
)

// makeCert makes a self-signed certificate with the names of a template.
func makeCert(t *testing.T, tmpl *x509.Certificate) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tmpl.SerialNumber = big.NewInt(1)
	tmpl.NotBefore, tmpl.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// handshakeTLS performs a TLS handshake in which the client presents certs, which may be empty. It returns the server's
// side of the connection.
func handshakeTLS(t *testing.T, certs ...tls.Certificate) net.Conn {
	t.Helper()
	server, client := net.Pipe()
	own := makeCert(t, &x509.Certificate{DNSNames: []string{"server"}})
	pool := x509.NewCertPool()
	leaf, err := x509.ParseCertificate(own.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	pool.AddCert(leaf)
	sc := tls.Server(server, &tls.Config{Certificates: []tls.Certificate{own}, ClientAuth: tls.RequestClientCert, MinVersion: tls.VersionTLS13})
	cc := tls.Client(client, &tls.Config{RootCAs: pool, ServerName: "server", Certificates: certs, MinVersion: tls.VersionTLS13})
	done := make(chan error, 1)
	time.AfterFunc(0, func() { done <- cc.Handshake() })
	if err := sc.Handshake(); err != nil {
		t.Fatal(err)
	}
	time.AfterFunc(0, func() { cc.Read(make([]byte, 1)) }) // takes the session tickets
	t.Cleanup(func() { client.Close() })
	return sc
}

// mustURL parses a URI of a certificate.
func mustURL(t *testing.T, s string) *url.URL {
	t.Helper()
	u, err := url.Parse(s)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// dc returns a domain component (DC) attribute. The standard library has no name for it, so it is given by its OID.
func dc(value string) pkix.AttributeTypeAndValue {
	return pkix.AttributeTypeAndValue{Type: asn1.ObjectIdentifier{0, 9, 2342, 19200300, 100, 1, 25}, Value: value}
}

// The names in a certificate are matched against user names in this order: e-mail addresses, DNS names, URIs, the
// subject as written, and the subject's attributes in any order. The attributes may include domain components.
func TestCertificateIdentities(t *testing.T) {
	b := newBench(t)
	full := makeCert(t, &x509.Certificate{
		Subject: pkix.Name{
			CommonName: "cn", Organization: []string{"Org, Inc"}, OrganizationalUnit: []string{"unit"}, ExtraNames: []pkix.AttributeTypeAndValue{},
		},
		EmailAddresses: []string{"a@x", "b@x"}, DNSNames: []string{"host.x"}, URIs: []*url.URL{mustURL(t, "spiffe://x/y")},
	})
	domain := makeCert(t, &x509.Certificate{Subject: pkix.Name{ExtraNames: []pkix.AttributeTypeAndValue{
		{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: "cn"}, dc("example"), dc("com"),
	}}})
	attribute := func(value string, id ...int) pkix.AttributeTypeAndValue {
		return pkix.AttributeTypeAndValue{Type: id, Value: value}
	}
	person := makeCert(t, &x509.Certificate{Subject: pkix.Name{ExtraNames: []pkix.AttributeTypeAndValue{
		attribute("Org, Inc", 2, 5, 4, 10), attribute("Ann", 2, 5, 4, 3), attribute("Dr", 2, 5, 4, 12),
		attribute("ann7", 0, 9, 2342, 19200300, 100, 1, 1), attribute("ann@example.com", 1, 2, 840, 113549, 1, 9, 1),
	}}})
	for name, row := range map[string]struct {
		cert  tls.Certificate
		users []string
		want  string // "-" for a refusal
	}{
		"OpenSSL, RFC 2253": {
			person, []string{`emailAddress=ann@example.com,UID=ann7,title=Dr,CN=Ann,O=Org\, Inc`},
			`emailAddress=ann@example.com,UID=ann7,title=Dr,CN=Ann,O=Org\, Inc`,
		},
		"OpenSSL, one line": {
			person, []string{`O = "Org, Inc", CN = Ann, title = Dr, UID = ann7, emailAddress = ann@example.com`},
			`O = "Org, Inc", CN = Ann, title = Dr, UID = ann7, emailAddress = ann@example.com`,
		},
		"OpenSSL, slashes": {
			person, []string{`/O=Org, Inc/CN=Ann/title=Dr/UID=ann7/emailAddress=ann@example.com`},
			`/O=Org, Inc/CN=Ann/title=Dr/UID=ann7/emailAddress=ann@example.com`,
		},
		"Windows": {
			person, []string{`E=ann@example.com, OID.0.9.2342.19200300.100.1.1=ann7, T=Dr, CN=Ann, O="Org, Inc"`},
			`E=ann@example.com, OID.0.9.2342.19200300.100.1.1=ann7, T=Dr, CN=Ann, O="Org, Inc"`,
		},
		"escaped in hex": {
			person, []string{`1.2.840.113549.1.9.1=#160F616E6E406578616D706C652E636F6D,UID=ann7,title=Dr,CN=\41nn,O=Org\2C Inc`},
			`1.2.840.113549.1.9.1=#160F616E6E406578616D706C652E636F6D,UID=ann7,title=Dr,CN=\41nn,O=Org\2C Inc`,
		},
		"without e-mail":    {person, []string{`UID=ann7,title=Dr,CN=Ann,O=Org\, Inc`}, "-"},
		"without UID":       {person, []string{`emailAddress=ann@example.com,title=Dr,CN=Ann,O=Org\, Inc`}, "-"},
		"one part more":     {person, []string{`L=Bonn,emailAddress=ann@example.com,UID=ann7,title=Dr,CN=Ann,O=Org\, Inc`}, "-"},
		"first e-mail":      {full, []string{"b@x", "a@x", "host.x"}, "a@x"},
		"second e-mail":     {full, []string{"host.x", "b@x"}, "b@x"},
		"DNS before URI":    {full, []string{"spiffe://x/y", "host.x"}, "host.x"},
		"URI":               {full, []string{"spiffe://x/y", `CN=cn,OU=unit,O=Org\, Inc`}, "spiffe://x/y"},
		"subject":           {full, []string{`CN=cn,OU=unit,O=Org\, Inc`}, `CN=cn,OU=unit,O=Org\, Inc`},
		"another order":     {full, []string{`O=Org\, Inc, CN=cn, OU=unit`}, `O=Org\, Inc, CN=cn, OU=unit`},
		"common name alone": {full, []string{"cn", "CN=cn"}, "-"},
		"one part less":     {full, []string{"CN=cn,OU=unit"}, "-"},
		"domain":            {domain, []string{"CN=cn,DC=example,DC=com"}, "CN=cn,DC=example,DC=com"},
		"domain, reversed":  {domain, []string{"DC=com,DC=example,CN=cn"}, "DC=com,DC=example,CN=cn"},
		"domain left out":   {domain, []string{"CN=cn"}, "CN=cn"},
		"whole name first":  {domain, []string{"CN=cn", "CN=cn,DC=com,DC=example"}, "CN=cn,DC=com,DC=example"},
		"own order first":   {domain, []string{"CN=cn,DC=com,DC=example", "DC=com,DC=example,CN=cn"}, "DC=com,DC=example,CN=cn"},
		"other domain":      {domain, []string{"CN=cn,DC=example,DC=org"}, "-"},
		"common attributes": {person, []string{`CN=Ann,O=Org\, Inc`}, `CN=Ann,O=Org\, Inc`},
		"nobody":            {full, []string{"x"}, "-"},
	} {
		t.Run(name, func(t *testing.T) {
			policy := &auth.Policy{Users: make(map[string]*auth.User)}
			for _, u := range row.users {
				policy.Users[u] = &auth.User{Name: u, Passwords: []string{"y"}, Account: b.account("A")}
			}
			policy.Certificates = auth.NewCertificateMap(policy.Users)
			g, err := policy.Login(b.conn(handshakeTLS(t, row.cert), ""), connectWithPassword("x", "y"))
			switch {
			case row.want == "-" && err == nil:
				t.Errorf("let in as %q", g.User)
			case row.want != "-" && err != nil:
				t.Error(err)
			case row.want != "-" && g.User != row.want:
				t.Errorf("let in as %q, want %q", g.User, row.want)
			}
		})
	}
}

// A certificate selects the user, whatever name the client gives. That user's password has to match too, and no default
// user stands in for a missing certificate.
func TestCertificateAndPassword(t *testing.T) {
	b := newBench(t)
	guest := &auth.User{Name: "guest", Passwords: []string{""}, Account: b.account("A")}
	p := &auth.Policy{DefaultUser: guest, Users: users(guest,
		&auth.User{Name: "admin", Passwords: []string{"secret"}, Account: b.account("A")},
		&auth.User{Name: "sensor", Passwords: []string{""}, Account: b.account("A")},
		&auth.User{Name: "device", Passwords: []string{""}, Account: b.account("A"), ConnectionTypes: []string{"MQTT"}},
	)}
	p.Certificates = auth.NewCertificateMap(p.Users)
	for _, row := range []struct {
		names            []string
		user, pass, want string
	}{
		{[]string{"admin"}, "", "secret", "admin"}, {[]string{"admin"}, "admin", "", ""}, {[]string{"admin"}, "admin", "guess", ""},
		{[]string{"sensor"}, "", "", "sensor"}, {[]string{"sensor"}, "admin", "", "sensor"}, {[]string{"sensor"}, "admin", "secret", ""},
		{[]string{"stranger"}, "", "", ""}, {nil, "", "", ""}, {nil, "sensor", "", ""},
		{[]string{"device"}, "", "", ""}, {[]string{"device", "sensor"}, "", "", "sensor"},
	} {
		var certs []tls.Certificate
		if row.names != nil {
			certs = append(certs, makeCert(t, &x509.Certificate{DNSNames: row.names}))
		}
		got := ""
		if g, err := p.Login(b.conn(handshakeTLS(t, certs...), ""), connectWithPassword(row.user, row.pass)); err == nil {
			got = g.User
		}
		if got != row.want {
			t.Errorf("%+v: logged in as %q", row, got)
		}
	}
	if _, err := p.Login(b.conn(nil, ""), connectWithPassword("sensor", "")); err == nil {
		t.Error("logged in without TLS")
	}
}
