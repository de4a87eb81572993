package auth

import (
	"crypto/x509"
	"slices"
)

// certificateNames returns the names in a certificate that can match a user name, in the order in which they are tried:
// e-mail addresses, DNS names, URIs, and finally the subject as a string.
func certificateNames(cert *x509.Certificate) []string {
	names := append(slices.Clone(cert.EmailAddresses), cert.DNSNames...)
	for _, u := range cert.URIs {
		names = append(names, u.String())
	}
	return append(names, cert.Subject.String())
}

// userByDN returns the user whose name is the same distinguished name as the certificate's subject, or nil if there is
// none. User names are often copied from the output of other programs, so the comparison allows attributes to be in a
// different order, or to have alternative names such as E for EMAILADDRESS.
func (r *Rules) userByDN(cert *x509.Certificate) *User {
	subject := subjectAttributes(cert)
	if len(subject) == 0 {
		return nil
	}
	for name, u := range r.Users {
		if slices.Equal(subject, parseDN(name)) {
			return u
		}
	}
	return nil
}
