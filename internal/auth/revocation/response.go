package revocation

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/crypto/ocsp"
)

// issued is a certificate with its issuer: what a request is about.
type issued struct{ cert, issuer *x509.Certificate }

// response is an OCSP response whose signature and subject have been verified.
type response struct {
	raw                    []byte
	status                 int               // ocsp.Good, ocsp.Revoked or ocsp.Unknown
	thisUpdate, nextUpdate time.Time         // nextUpdate may be zero
	delegate               *x509.Certificate // the signer; nil if that is the issuer
}

// window defines when a response is valid.
type window struct {
	skew time.Duration // tolerance at both ends
	ttl  time.Duration // lifetime of a response without a next update
}

// verify parses a response and checks everything but its times. [V-3]
func (c issued) verify(raw []byte) (*response, error) {
	// Given the issuer, x/crypto/ocsp would accept any certificate of that issuer as the signer, and reject an
	// intermediate that encloses its own certificate.
	parsed, err := ocsp.ParseResponseForCert(raw, c.cert, nil)
	if err != nil {
		return nil, err
	}
	r := &response{raw: raw, status: parsed.Status, thisUpdate: parsed.ThisUpdate, nextUpdate: parsed.NextUpdate}
	if err := parsed.CheckSignatureFrom(c.issuer); err != nil {
		r.delegate = parsed.Certificate // x/crypto/ocsp has checked that it made the signature
		switch {
		case r.delegate == nil:
			return nil, fmt.Errorf("bad OCSP signature: %w", err)
		case r.delegate.CheckSignatureFrom(c.issuer) != nil:
			return nil, errors.New("bad OCSP signature: the signer is not from the certificate's issuer")
		case !slices.Contains(r.delegate.ExtKeyUsage, x509.ExtKeyUsageOCSPSigning):
			return nil, errors.New("bad OCSP signature: the signer lacks the OCSPSigning usage")
		}
	}
	if err := c.checkIssuerHashes(parsed); err != nil {
		return nil, err
	}
	return r, nil
}

// responseIDs is ResponseData as far as it identifies certificates. [RFC 6960 4.2.1]
type responseIDs struct {
	Version    int `asn1:"optional,default:0,explicit,tag:0"`
	Responder  asn1.RawValue
	ProducedAt asn1.RawValue
	Responses  []struct {
		ID struct {
			Hash              pkix.AlgorithmIdentifier
			NameHash, KeyHash []byte
			Serial            *big.Int
		}
	}
}

// checkIssuerHashes checks that a response names the certificate's issuer. x/crypto/ocsp compares serial
// numbers only, and one signing key may serve several authorities.
func (c issued) checkIssuerHashes(parsed *ocsp.Response) error {
	der, err := ocsp.CreateRequest(c.cert, c.issuer, &ocsp.RequestOptions{Hash: parsed.IssuerHash})
	if err != nil {
		return err
	}
	want, err := ocsp.ParseRequest(der)
	if err != nil {
		return err
	}
	var data responseIDs
	if _, err := asn1.Unmarshal(parsed.TBSResponseData, &data); err != nil {
		return err
	}
	for _, single := range data.Responses {
		if id := single.ID; id.Serial.Cmp(want.SerialNumber) == 0 {
			if bytes.Equal(id.NameHash, want.IssuerNameHash) && bytes.Equal(id.KeyHash, want.IssuerKeyHash) {
				return nil
			}
			break // x/crypto/ocsp has taken the first one
		}
	}
	return errors.New("the OCSP response is about a certificate of another issuer")
}

// expires returns when the response or its signer expires, without tolerance.
func (r *response) expires(w window) time.Time {
	end := r.nextUpdate
	if end.IsZero() {
		end = r.thisUpdate.Add(w.ttl)
	}
	if r.delegate != nil && r.delegate.NotAfter.Before(end) {
		return r.delegate.NotAfter
	}
	return end
}

// current reports whether the response and its signer are valid now. [V-3]
func (r *response) current(w window) bool {
	now := time.Now()
	latest := now.Add(w.skew)
	if latest.Before(r.thisUpdate) || r.delegate != nil && latest.Before(r.delegate.NotBefore) {
		return false
	}
	return !now.Add(-w.skew).After(r.expires(w))
}

// fresh reports whether a stored response can be used without a new request. The
// tolerance is for other clocks: it must not delay the news of a revocation.
func (r *response) fresh(w window) bool {
	return r != nil && r.current(w) && time.Now().Before(r.expires(w))
}

// revoked reports whether there is a response and it is a revocation.
func (r *response) revoked() bool { return r != nil && r.status == ocsp.Revoked }

// newest returns next, unless it predates a known revocation: a replayed response must
// not undo one. known may be nil.
func newest(known, next *response) *response {
	if known.revoked() && !next.revoked() && next.thisUpdate.Before(known.thisUpdate) {
		return known
	}
	return next
}

func statusName(status int) string {
	switch status {
	case ocsp.Good:
		return "good"
	case ocsp.Revoked:
		return "revoked"
	}
	return "unknown"
}

// subject returns a certificate's subject for a line of the log.
func subject(cert *x509.Certificate) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsGraphic(r) {
			return r
		}
		return '?'
	}, cert.Subject.String())
}
