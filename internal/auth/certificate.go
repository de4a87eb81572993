package auth

import (
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
)

// CertificateMap finds the user that a TLS certificate names. It is immutable.
type CertificateMap struct {
	byName map[string]*User
	// bySubject has the users whose names are distinguished names. These are often copied from the output of other
	// programs, so the key ignores the order of the attributes, and alternative names such as E for EMAILADDRESS.
	bySubject map[string][]*User
}

// NewCertificateMap returns the map for a listener's users, which are keyed by name.
func NewCertificateMap(users map[string]*User) *CertificateMap {
	m := &CertificateMap{byName: users, bySubject: make(map[string][]*User)}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		if attributes := parseDN(name); len(attributes) > 0 {
			key := subjectKey(attributes)
			m.bySubject[key] = append(m.bySubject[key], users[name])
		}
	}
	return m
}

func subjectKey(attributes []string) string {
	return fmt.Sprintf("%q", slices.Sorted(slices.Values(attributes)))
}

// findUser returns the user that the peer's certificate names.
func (m *CertificateMap) findUser(c *core.Conn) (*User, error) {
	tc, ok := netx.FindTLSConn(c.Transport())
	if !ok {
		return nil, errors.New("no certificate: the connection is not TLS")
	}
	certs := tc.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return nil, errors.New("no client certificate")
	}
	u := m.chooseUser(c, certs[0])
	if u == nil {
		return nil, fmt.Errorf("no user matches the certificate of %q", certs[0].Subject)
	}
	return u, nil
}

// FindUserOfCertificate returns the user as whom c would log in with cert, or nil if the policy maps it to none.
func (p *Policy) FindUserOfCertificate(c *core.Conn, cert *x509.Certificate) *User {
	if p.Certificates == nil {
		return nil
	}
	return p.Certificates.chooseUser(c, cert)
}

// chooseUser returns the first user that cert names, or nil. If it names several, those that may use the type of
// connection come first.
func (m *CertificateMap) chooseUser(c *core.Conn, cert *x509.Certificate) *User {
	named := m.listUsers(cert)
	if len(named) == 0 {
		return nil
	}
	allowed := slices.IndexFunc(named, func(u *User) bool { return u.allowsTypeOf(c) })
	return named[max(allowed, 0)]
}

// listUsers returns the users that a certificate names, in this order: by its e-mail addresses, DNS names and URIs; by
// its subject, in the subject's own order and then in any; and by the attributes of the subject that package pkix has
// fields for, which leaves out emailAddress and UID, with its domain components and then without.
func (m *CertificateMap) listUsers(cert *x509.Certificate) []*User {
	var named []*User
	addNamed := func(names ...string) {
		for _, name := range names {
			if u := m.byName[name]; u != nil && name != "" {
				named = append(named, u)
			}
		}
	}
	addNamed(cert.EmailAddresses...)
	addNamed(cert.DNSNames...)
	for _, u := range cert.URIs {
		addNamed(u.String())
	}
	subject := subjectAttributes(cert)
	inAnyOrder := m.bySubject[subjectKey(subject)]
	for _, u := range inAnyOrder {
		if slices.Equal(parseDN(u.Name), subject) {
			named = append(named, u)
		}
	}
	addNamed(cert.Subject.String())
	named = append(named, inAnyOrder...)
	common := cert.Subject.ToRDNSequence().String()
	addNamed(common+formatDomainComponents(subject), common)
	return named
}

// formatDomainComponents returns the DC attributes of a subject in their encoded order, as in ",DC=com,DC=example".
func formatDomainComponents(subject []string) string {
	var text strings.Builder
	for _, attribute := range slices.Backward(subject) {
		if value, ok := strings.CutPrefix(attribute, attributeTypes["DC"]+"="); ok {
			text.WriteString(",DC=" + value)
		}
	}
	return text.String()
}
