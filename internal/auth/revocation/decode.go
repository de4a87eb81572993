package revocation

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"math/big"
	"time"

	"golang.org/x/crypto/ocsp"
)

// This file decodes OCSP responses. x/crypto/ocsp cannot: its parser also verifies the signature, with the first of the
// enclosed certificates, and knows neither Ed25519 nor RSA-PSS. The types follow RFC 6960 4.2.1.

// oidBasicResponse identifies the only type of response that RFC 6960 defines.
var oidBasicResponse = asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 48, 1, 1}

// basicResponse is a signed response.
type basicResponse struct {
	Data         responseData
	Algorithm    pkix.AlgorithmIdentifier
	Signature    asn1.BitString
	Certificates []asn1.RawValue `asn1:"optional,explicit,tag:0"`
}

// responseData is the part of a response that the signature covers.
type responseData struct {
	Raw        asn1.RawContent
	Version    int `asn1:"optional,explicit,tag:0,default:0"`
	Responder  asn1.RawValue
	ProducedAt time.Time `asn1:"generalized"`
	Responses  []singleResponse
	Extensions []pkix.Extension `asn1:"optional,explicit,tag:1"`
}

// singleResponse is the status of one certificate.
type singleResponse struct {
	ID         certID
	Status     asn1.RawValue    // its tag is ocsp.Good, ocsp.Revoked or ocsp.Unknown
	ThisUpdate time.Time        `asn1:"generalized"`
	NextUpdate time.Time        `asn1:"optional,explicit,tag:0,generalized"`
	Extensions []pkix.Extension `asn1:"optional,explicit,tag:1"`
}

// certID identifies a certificate by its serial number and by hashes of its issuer's name and key.
type certID struct {
	Hash              pkix.AlgorithmIdentifier
	NameHash, KeyHash []byte
	Serial            *big.Int
}

// publicKeyInfo is a certificate's SubjectPublicKeyInfo. [RFC 5280 4.1]
type publicKeyInfo struct {
	Algorithm pkix.AlgorithmIdentifier
	Key       asn1.BitString
}

// decodeResponse decodes a response without verifying it. If the responder sent an error in place of a status, the
// error is an ocsp.ResponseError.
func decodeResponse(raw []byte) (*basicResponse, error) {
	var outer struct {
		Status asn1.Enumerated
		Body   struct {
			Type  asn1.ObjectIdentifier
			Bytes []byte
		} `asn1:"optional,explicit,tag:0"`
	}
	if err := unmarshalAll(raw, &outer); err != nil {
		return nil, err
	}
	if status := ocsp.ResponseStatus(outer.Status); status != ocsp.Success {
		return nil, ocsp.ResponseError{Status: status}
	}
	if !outer.Body.Type.Equal(oidBasicResponse) {
		return nil, errors.New("the OCSP response is not of the basic type")
	}
	b := new(basicResponse)
	if err := unmarshalAll(outer.Body.Bytes, b); err != nil {
		return nil, err
	}
	if b.Data.Version != 0 {
		return nil, errors.New("the OCSP response is not of version 1")
	}
	return b, refuseCritical(b.Data.Extensions)
}

// unmarshalAll decodes der, which must hold exactly one value.
func unmarshalAll(der []byte, value any) error {
	rest, err := asn1.Unmarshal(der, value)
	if err == nil && len(rest) > 0 {
		return errors.New("trailing data in the OCSP response")
	}
	return err
}

// refuseCritical returns an error if one of the extensions is critical, because midge interprets none. [RFC 6960 4.4]
func refuseCritical(extensions []pkix.Extension) error {
	for _, e := range extensions {
		if e.Critical {
			return errors.New("the OCSP response has an unsupported critical extension")
		}
	}
	return nil
}

// findStatus returns what a response says about one certificate. A response may be about several, even of different
// issuers. If it names the certificate more than once, a revocation takes precedence.
func (d *responseData) findStatus(c certWithIssuer) (*singleResponse, error) {
	var found *singleResponse
	for i := range d.Responses {
		single := &d.Responses[i]
		if !single.ID.identifies(c) {
			continue
		}
		if single.Status.Class != asn1.ClassContextSpecific || single.Status.Tag > ocsp.Unknown {
			return nil, errors.New("the OCSP response has an invalid certificate status")
		}
		if found == nil || single.Status.Tag == ocsp.Revoked {
			found = single
		}
	}
	if found == nil {
		return nil, errors.New("no response matching the supplied certificate")
	}
	return found, refuseCritical(found.Extensions)
}

// identifies reports whether id names the certificate. The serial number is not enough, because one key may sign
// responses for several certificate authorities.
func (id *certID) identifies(c certWithIssuer) bool {
	hash, known := hashes[id.Hash.Algorithm.String()]
	if !known || id.Serial.Cmp(c.cert.SerialNumber) != 0 {
		return false
	}
	key, err := publicKeyOf(c.issuer)
	return err == nil && bytes.Equal(id.NameHash, digest(hash, c.issuer.RawSubject)) &&
		bytes.Equal(id.KeyHash, digest(hash, key.Key.RightAlign()))
}

func publicKeyOf(cert *x509.Certificate) (key publicKeyInfo, err error) {
	_, err = asn1.Unmarshal(cert.RawSubjectPublicKeyInfo, &key)
	return key, err
}

func digest(hash crypto.Hash, data []byte) []byte {
	h := hash.New()
	h.Write(data)
	return h.Sum(nil)
}
