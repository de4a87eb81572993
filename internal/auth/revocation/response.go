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

// certWithIssuer is a certificate together with its issuer. The pair identifies the certificate in an OCSP request.
type certWithIssuer struct{ cert, issuer *x509.Certificate }

// response is an OCSP response that has been verified: its signature is valid, and it is about the right certificate.
type response struct {
	raw                    []byte
	status                 int               // ocsp.Good, ocsp.Revoked or ocsp.Unknown
	thisUpdate, nextUpdate time.Time         // nextUpdate may be zero
	delegatedSigner        *x509.Certificate // nil if the issuer itself signed the response
}

// validityWindow holds the parameters that determine the period in which a response is valid.
type validityWindow struct {
	skew time.Duration // clock skew that is tolerated at both ends of the period
	ttl  time.Duration // lifetime of a response that has no nextUpdate time
}

// verify parses an OCSP response about the certificate and checks everything except its validity period. [V-3]
func (c certWithIssuer) verify(raw []byte) (*response, error) {
	// Pass no issuer, and check the signature below. If x/crypto/ocsp were given the issuer, it would accept any
	// certificate from that issuer as the signer, and would reject a response in which an intermediate CA includes
	// its own certificate.
	parsed, err := ocsp.ParseResponseForCert(raw, c.cert, nil)
	if err != nil {
		return nil, err
	}
	r := &response{raw: raw, status: parsed.Status, thisUpdate: parsed.ThisUpdate, nextUpdate: parsed.NextUpdate}
	if err := parsed.CheckSignatureFrom(c.issuer); err != nil {
		// The issuer did not sign the response, so the signer must be the certificate that the response includes.
		// x/crypto/ocsp has already checked the signature against that certificate.
		r.delegatedSigner = parsed.Certificate
		switch {
		case r.delegatedSigner == nil:
			return nil, fmt.Errorf("bad OCSP signature: %w", err)
		case r.delegatedSigner.CheckSignatureFrom(c.issuer) != nil:
			return nil, errors.New("bad OCSP signature: the signer is not from the certificate's issuer")
		case !slices.Contains(r.delegatedSigner.ExtKeyUsage, x509.ExtKeyUsageOCSPSigning):
			return nil, errors.New("bad OCSP signature: the signer lacks the OCSPSigning usage")
		}
	}
	if err := c.checkIssuerHashes(parsed); err != nil {
		return nil, err
	}
	return r, nil
}

// responseCertIDs holds the fields of the ASN.1 structure ResponseData that are needed to identify the certificates in a
// response. [RFC 6960 4.2.1]
type responseCertIDs struct {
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

// checkIssuerHashes checks that a response names the certificate's issuer. The check is needed because x/crypto/ocsp
// compares only serial numbers, and one key may sign responses for several certificate authorities.
func (c certWithIssuer) checkIssuerHashes(parsed *ocsp.Response) error {
	der, err := ocsp.CreateRequest(c.cert, c.issuer, &ocsp.RequestOptions{Hash: parsed.IssuerHash})
	if err != nil {
		return err
	}
	want, err := ocsp.ParseRequest(der)
	if err != nil {
		return err
	}
	var data responseCertIDs
	if _, err := asn1.Unmarshal(parsed.TBSResponseData, &data); err != nil {
		return err
	}
	for _, single := range data.Responses {
		if id := single.ID; id.Serial.Cmp(want.SerialNumber) == 0 {
			if bytes.Equal(id.NameHash, want.IssuerNameHash) && bytes.Equal(id.KeyHash, want.IssuerKeyHash) {
				return nil
			}
			// Only the first entry with this serial number counts, because x/crypto/ocsp took the status from that
			// entry.
			break
		}
	}
	return errors.New("the OCSP response is about a certificate of another issuer")
}

// expiresAt returns the time at which the response or its signer's certificate expires, whichever is earlier. It makes
// no allowance for clock skew.
func (r *response) expiresAt(w validityWindow) time.Time {
	end := r.nextUpdate
	if end.IsZero() {
		end = r.thisUpdate.Add(w.ttl)
	}
	if r.delegatedSigner != nil && r.delegatedSigner.NotAfter.Before(end) {
		return r.delegatedSigner.NotAfter
	}
	return end
}

// isCurrent reports whether the response and its signer are valid now. [V-3]
func (r *response) isCurrent(w validityWindow) bool {
	now := time.Now()
	latest := now.Add(w.skew)
	if latest.Before(r.thisUpdate) || r.delegatedSigner != nil && latest.Before(r.delegatedSigner.NotBefore) {
		return false
	}
	return !now.Add(-w.skew).After(r.expiresAt(w))
}

// isFresh reports whether a stored response is valid and unexpired, so that no new request is needed. It does not
// extend the expiry time by the tolerated clock skew, because that would delay learning of a revocation.
func (r *response) isFresh(w validityWindow) bool {
	return r != nil && r.isCurrent(w) && time.Now().Before(r.expiresAt(w))
}

// revoked reports whether r is not nil and says that the certificate is revoked.
func (r *response) revoked() bool { return r != nil && r.status == ocsp.Revoked }

// responseToKeep chooses between the known response, which may be nil, and a response that has just arrived. It returns
// the new response, unless the known response reports a revocation and is more recent: a replayed old response must not
// undo a revocation.
func responseToKeep(known, next *response) *response {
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

// printableSubject returns a certificate's subject for use in the log, with unprintable characters replaced.
func printableSubject(cert *x509.Certificate) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsGraphic(r) {
			return r
		}
		return '?'
	}, cert.Subject.String())
}
