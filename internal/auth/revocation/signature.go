package revocation

import (
	"crypto"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Object identifiers, in dotted form so that they can be keys of maps.
const (
	oidSHA1    = "1.3.14.3.2.26"
	oidRSAPSS  = "1.2.840.113549.1.1.10"
	oidMGF1    = "1.2.840.113549.1.1.8"
	oidNoCheck = "1.3.6.1.5.5.7.48.1.5" // marks a delegate whose own status need not be checked [RFC 6960 4.2.2.2.1]
)

// hashes holds the hash functions that may appear in a certID or in the parameters of RSA-PSS. Package x509 links
// them all.
var hashes = map[string]crypto.Hash{
	oidSHA1:                  crypto.SHA1,
	"2.16.840.1.101.3.4.2.1": crypto.SHA256,
	"2.16.840.1.101.3.4.2.2": crypto.SHA384,
	"2.16.840.1.101.3.4.2.3": crypto.SHA512,
	"2.16.840.1.101.3.4.2.4": crypto.SHA224,
}

// signatureAlgorithms holds the signature algorithms that have no parameters, which are all but RSA-PSS.
var signatureAlgorithms = map[string]x509.SignatureAlgorithm{
	"1.2.840.113549.1.1.5":  x509.SHA1WithRSA,
	"1.2.840.113549.1.1.11": x509.SHA256WithRSA,
	"1.2.840.113549.1.1.12": x509.SHA384WithRSA,
	"1.2.840.113549.1.1.13": x509.SHA512WithRSA,
	"1.2.840.10045.4.1":     x509.ECDSAWithSHA1,
	"1.2.840.10045.4.3.2":   x509.ECDSAWithSHA256,
	"1.2.840.10045.4.3.3":   x509.ECDSAWithSHA384,
	"1.2.840.10045.4.3.4":   x509.ECDSAWithSHA512,
	"1.3.101.112":           x509.PureEd25519,
}

// maxEnclosedCerts limits the certificates in a response among which the signer is sought. Each costs up to two
// signature checks. [V-6]
const maxEnclosedCerts = 8

// findSigner verifies the response's signature. It returns nil if the issuer itself signed, and otherwise the
// certificate of the issuer's delegate. The response may enclose that certificate at any place among others.
// [RFC 6960 4.2.2.2]
func (b *basicResponse) findSigner(issuer *x509.Certificate) (*x509.Certificate, error) {
	failure := b.checkSignature(issuer)
	if failure == nil {
		return nil, nil
	}
	var signer *x509.Certificate
	for _, enclosed := range b.Certificates[:min(len(b.Certificates), maxEnclosedCerts)] {
		cert, err := x509.ParseCertificate(enclosed.FullBytes)
		if err != nil || cert.Equal(issuer) {
			continue
		}
		// Check the delegation first, so that no time is spent on a key of a stranger's choice.
		err = checkDelegate(cert, issuer)
		if err == nil {
			err = b.checkSignature(cert)
		}
		if err != nil {
			failure = err
			continue
		}
		// A delegate that keeps its key may enclose both its old and its new certificate.
		signer = cert
		if now := time.Now(); now.After(cert.NotBefore) && now.Before(cert.NotAfter) {
			break
		}
	}
	if signer == nil {
		return nil, fmt.Errorf("bad OCSP signature: %w", failure)
	}
	return signer, nil
}

// checkDelegate returns an error unless the issuer has authorized the certificate to sign responses.
func checkDelegate(cert, issuer *x509.Certificate) error {
	unsupported := func(id asn1.ObjectIdentifier) bool { return id.String() != oidNoCheck }
	switch {
	case cert.CheckSignatureFrom(issuer) != nil:
		return errors.New("the signer is not from the certificate's issuer")
	case !slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageOCSPSigning):
		return errors.New("the signer lacks the OCSPSigning usage")
	case slices.ContainsFunc(cert.UnhandledCriticalExtensions, unsupported):
		return errors.New("the signer has an unsupported critical extension")
	}
	return nil
}

// checkSignature returns an error unless the response was signed with the certificate's key.
func (b *basicResponse) checkSignature(signer *x509.Certificate) error {
	id := b.Algorithm.Algorithm.String()
	if id == oidRSAPSS {
		return b.checkPSSSignature(signer)
	}
	algorithm, known := signatureAlgorithms[id]
	if !known {
		return fmt.Errorf("unsupported algorithm %.64s", id)
	}
	return signer.CheckSignature(algorithm, b.Data.Raw, b.Signature.RightAlign())
}

// checkPSSSignature is checkSignature for RSA-PSS. Package x509 accepts only a salt that is as long as the hash, but a
// signer may choose any length, and OpenSSL 3.0 chooses the longest that fits.
func (b *basicResponse) checkPSSSignature(signer *x509.Certificate) error {
	options, err := decodePSSParameters(b.Algorithm.Parameters.FullBytes)
	if err != nil {
		return err
	}
	key, isRSA := signer.PublicKey.(*rsa.PublicKey)
	if !isRSA {
		// Package x509 does not decode an RSA key that is restricted to PSS. [RFC 4055 1.2]
		info, err := publicKeyOf(signer)
		if err != nil || info.Algorithm.Algorithm.String() != oidRSAPSS {
			return errors.New("the signature is RSA-PSS, but the signer has no RSA key")
		}
		key, err = x509.ParsePKCS1PublicKey(info.Key.RightAlign())
		if err != nil {
			return err
		}
	}
	if options.SaltLength > key.Size() {
		return errPSSParameters
	}
	return rsa.VerifyPSS(key, options.Hash, digest(options.Hash, b.Data.Raw), b.Signature.RightAlign(), options)
}

var errPSSParameters = errors.New("unsupported parameters of RSA-PSS")

// decodePSSParameters decodes RSASSA-PSS-params. Package rsa requires that the mask is generated with the same hash
// function as the digest. [RFC 4055 3.1]
func decodePSSParameters(der []byte) (*rsa.PSSOptions, error) {
	var p struct {
		Hash       pkix.AlgorithmIdentifier `asn1:"optional,explicit,tag:0"`
		Mask       pkix.AlgorithmIdentifier `asn1:"optional,explicit,tag:1"`
		SaltLength int                      `asn1:"optional,explicit,tag:2,default:20"`
		Trailer    int                      `asn1:"optional,explicit,tag:3,default:1"`
	}
	if unmarshalAll(der, &p) != nil || p.SaltLength < 0 || p.Trailer != 1 {
		return nil, errPSSParameters
	}
	digestHash, maskHash := oidSHA1, oidSHA1
	if p.Hash.Algorithm != nil {
		digestHash = p.Hash.Algorithm.String()
	}
	if p.Mask.Algorithm != nil {
		var h pkix.AlgorithmIdentifier
		if p.Mask.Algorithm.String() != oidMGF1 || unmarshalAll(p.Mask.Parameters.FullBytes, &h) != nil {
			return nil, errPSSParameters
		}
		maskHash = h.Algorithm.String()
	}
	hash, known := hashes[digestHash]
	if !known || maskHash != digestHash {
		return nil, errPSSParameters
	}
	return &rsa.PSSOptions{Hash: hash, SaltLength: p.SaltLength}, nil
}
