package revocation

import (
	"crypto/x509"
	"time"

	"golang.org/x/crypto/ocsp"

	"github.com/midge-nats/midge/internal/base/wording"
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
	early time.Duration // clock skew that is tolerated at the beginning of the period
	late  time.Duration // clock skew that is tolerated at its end
	ttl   time.Duration // lifetime of a response that has no nextUpdate time
}

// verify parses an OCSP response about the certificate and checks everything except its validity period. [V-3]
func (c certWithIssuer) verify(raw []byte) (*response, error) {
	basic, err := decodeResponse(raw)
	if err != nil {
		return nil, err
	}
	signer, err := basic.findSigner(c.issuer)
	if err != nil {
		return nil, err
	}
	single, err := basic.Data.findStatus(c)
	if err != nil {
		return nil, err
	}
	return &response{
		raw: raw, status: single.Status.Tag, thisUpdate: single.ThisUpdate, nextUpdate: single.NextUpdate, delegatedSigner: signer,
	}, nil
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
	latest := now.Add(w.early)
	signerIsEarly := r.delegatedSigner != nil && latest.Before(r.delegatedSigner.NotBefore)
	if latest.Before(r.thisUpdate) || signerIsEarly {
		return false
	}
	return !now.Add(-w.late).After(r.expiresAt(w))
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
	return wording.MaskForLog(cert.Subject.String())
}
