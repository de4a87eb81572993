package security_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// signedResponse is a BasicOCSPResponse, which tests take apart to make what x/crypto/ocsp cannot. [RFC 6960 4.2.1]
type signedResponse struct {
	Data struct {
		Responder, ProducedAt asn1.RawValue
		Responses             []asn1.RawValue
		Extensions            []pkix.Extension `asn1:"optional,explicit,tag:1"`
	}
	Algorithm    pkix.AlgorithmIdentifier
	Signature    asn1.BitString
	Certificates []asn1.RawValue `asn1:"optional,explicit,tag:0"`
}

type responseEnvelope struct {
	Status asn1.Enumerated
	Body   struct {
		Type  asn1.ObjectIdentifier
		Bytes []byte
	} `asn1:"explicit,tag:0"`
}

func takeApart(der []byte) (e responseEnvelope, r *signedResponse) {
	r = new(signedResponse)
	testutil.Must(asn1.Unmarshal(der, &e))
	testutil.Must(asn1.Unmarshal(e.Body.Bytes, r))
	return e, r
}

// scheme is a way to sign.
type scheme struct {
	newKey    func() crypto.Signer
	algorithm pkix.AlgorithmIdentifier
	options   crypto.SignerOpts
}

func newECDSAKey() crypto.Signer {
	return testutil.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
}

// rsaKeys are made once, because that is slow. There are two, so that a delegate's key differs from its issuer's.
var rsaKeys = sync.OnceValue(func() [2]crypto.Signer {
	return [2]crypto.Signer{testutil.Must(rsa.GenerateKey(rand.Reader, 2048)), testutil.Must(rsa.GenerateKey(rand.Reader, 2048))}
})

// nextRSAKey returns a function that returns one of rsaKeys at its first call, and the other from then on.
func nextRSAKey() func() crypto.Signer {
	calls := 0
	return func() crypto.Signer { calls++; return rsaKeys()[min(calls-1, 1)] }
}

var withECDSA = scheme{newECDSAKey, pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}, crypto.SHA256}

var withEd25519 = scheme{
	func() crypto.Signer { _, key, _ := ed25519.GenerateKey(nil); return key },
	pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 3, 101, 112}}, crypto.Hash(0),
}

// withPSS returns RSA-PSS with a hash of the SHA-2 family. [RFC 4055 3.1]
func withPSS(hash crypto.Hash, saltBytes int) scheme {
	last := map[crypto.Hash]int{crypto.SHA256: 1, crypto.SHA384: 2, crypto.SHA512: 3}[hash]
	id := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 2, last}, Parameters: asn1.NullRawValue}
	mask := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 8}, Parameters: rawValue(id)}
	parameters := rawValue(struct {
		Hash pkix.AlgorithmIdentifier `asn1:"explicit,tag:0"`
		Mask pkix.AlgorithmIdentifier `asn1:"explicit,tag:1"`
		Salt int                      `asn1:"optional,explicit,tag:2,default:20"`
	}{id, mask, saltBytes})
	return scheme{
		nextRSAKey(), pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 10}, Parameters: parameters},
		&rsa.PSSOptions{Hash: hash, SaltLength: saltBytes},
	}
}

func rawValue(v any) asn1.RawValue { return asn1.RawValue{FullBytes: testutil.Must(asn1.Marshal(v))} }

// respond returns a responseFunc whose response is signed by signer after edit, which may be nil.
func (s scheme) respond(signer *certificate, edit func(*certificate, *signedResponse), changes ...func(*draft)) responseFunc {
	return func(c *certificate, w http.ResponseWriter, _ *http.Request) {
		e, r := takeApart(c.response(append(changes, withScratchKey)...))
		if edit != nil {
			edit(c, r)
		}
		message := testutil.Must(asn1.Marshal(r.Data))
		if hash := s.options.HashFunc(); hash != 0 {
			h := hash.New()
			h.Write(message)
			message = h.Sum(nil)
		}
		signature := testutil.Must(signer.key.Sign(rand.Reader, message, s.options))
		r.Algorithm, r.Signature = s.algorithm, asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}
		e.Body.Bytes = testutil.Must(asn1.Marshal(*r))
		_, _ = w.Write(testutil.Must(asn1.Marshal(e)))
	}
}

// withScratchKey signs a draft with a key that x/crypto/ocsp can use, for a signature that is replaced afterwards.
func withScratchKey(d *draft) { d.signer = &certificate{cert: d.signer.cert, key: newECDSAKey()} }

// encloses returns an edit that puts certificates into a response.
func encloses(certs ...*certificate) func(*certificate, *signedResponse) {
	return func(_ *certificate, r *signedResponse) {
		for _, c := range certs {
			r.Certificates = append(r.Certificates, asn1.RawValue{FullBytes: c.cert.Raw})
		}
	}
}

// Responses that are signed with Ed25519 or RSA-PSS are verified, from the issuer or a delegate, for peers, for the
// server's own staple and for the staples on routes. [V-3]
func TestSignatureAlgorithms(t *testing.T) {
	for name, s := range map[string]scheme{
		"Ed25519":                   withEd25519,
		"PSS":                       withPSS(crypto.SHA256, 32),
		"PSS with SHA-384":          withPSS(crypto.SHA384, 48),
		"PSS with the default salt": withPSS(crypto.SHA512, 20),
		"PSS with the longest salt": withPSS(crypto.SHA256, 222),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newAuthorityWithKeys(t, s.newKey)
			delegate, ordinary := a.issue("delegate", signsOCSP), a.issue("ordinary")
			own := a.issue("server").setResponse(s.respond(delegate, encloses(delegate)))
			config := noCache + stapleAlways + own.block(verifyPeers)
			cluster := harness.Cluster{Options: own.block("")}.Start(t, harness.StartEmbedded, 2, func(int) string { return config })
			if tc := handshake(t, cluster[0].Addr(), true, a.observer.client()); len(tc.OCSPResponse()) == 0 {
				t.Error("no staple")
			}
			harness.WaitUntil(t, "the servers accept each other's staples", func() bool { return varz(t, cluster[0]).Routes > 0 })
			for name, c := range map[string]struct {
				respond responseFunc
				want    bool
			}{
				"issuer":                     {s.respond(a.certificate, nil), true},
				"issuer, enclosed":           {s.respond(a.certificate, encloses(a.certificate)), true},
				"delegate":                   {s.respond(delegate, encloses(delegate)), true},
				"revoked by the issuer":      {s.respond(a.certificate, nil, isRevoked), false},
				"revoked by a delegate":      {s.respond(delegate, encloses(delegate), isRevoked), false},
				"another key":                {s.respond(ordinary, nil), false},
				"no delegate":                {s.respond(ordinary, encloses(ordinary)), false},
				"another key, issuer beside": {s.respond(ordinary, encloses(a.certificate)), false},
			} {
				expectAdmitted(t, cluster[0], a.issue(name).setResponse(c.respond), c.want)
			}
			harness.AwaitLog(t, cluster[0], "[CN=revoked by the issuer] with CA status [revoked]", "[CN=revoked by a delegate] with CA status [revoked]")
		})
	}
}

// A response may enclose several certificates and several statuses, in any order. Critical extensions are refused.
// [V-3]
func TestResponseStructure(t *testing.T) {
	t.Parallel()
	a, other := newAuthority(t), newAuthority(t)
	srv := harness.StartEmbedded(t, noCache+a.issue("server").block(verifyPeers))
	delegate, stranger := a.issue("delegate", signsOCSP), other.issue("stranger", signsOCSP)
	withExtension := func(id ...int) *certificate {
		return a.issue("delegate", signsOCSP, func(c *x509.Certificate) {
			c.ExtraExtensions = []pkix.Extension{{Id: id, Critical: true, Value: asn1.NullBytes}}
		})
	}
	noCheck, restricted := withExtension(1, 3, 6, 1, 5, 5, 7, 48, 1, 5), withExtension(1, 2, 3)
	lapsed := *delegate.cert
	lapsed.NotAfter = time.Now().Add(-time.Minute)
	former := &certificate{
		cert: testutil.Must(x509.ParseCertificate(testutil.Must(x509.CreateCertificate(nil, &lapsed, a.cert, delegate.key.Public(), a.key)))),
	}
	precededBy := func(changes ...func(*draft)) func(*certificate, *signedResponse) {
		return func(c *certificate, r *signedResponse) {
			_, first := takeApart(c.response(changes...))
			r.Data.Responses = append(first.Data.Responses, r.Data.Responses...)
		}
	}
	ofOther := func(d *draft) { d.issuer = other.certificate }
	extension := func(critical bool) func(*certificate, *signedResponse) {
		return func(_ *certificate, r *signedResponse) {
			r.Data.Extensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 2, 3}, Critical: critical, Value: asn1.NullBytes}}
		}
	}
	criticalInStatus := func(d *draft) {
		d.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 2, 3}, Critical: true, Value: asn1.NullBytes}}
	}
	crowd := make([]*certificate, 8, 9)
	for i := range crowd {
		crowd[i] = stranger
	}
	respond := withECDSA.respond
	for name, c := range map[string]struct {
		respond responseFunc
		want    bool
	}{
		"delegate after its issuer":          {respond(delegate, encloses(a.certificate, delegate)), true},
		"delegate after its old certificate": {respond(delegate, encloses(former, delegate)), true},
		"only the old certificate":           {respond(delegate, encloses(former)), false},
		"delegate in the eighth place":       {respond(delegate, encloses(append(crowd[:7:7], delegate)...)), true},
		"delegate in the ninth place":        {respond(delegate, encloses(append(crowd, delegate)...)), false},
		"issuer beside a delegate":           {respond(a.certificate, encloses(delegate)), true},
		"stranger beside a delegate":         {respond(stranger, encloses(stranger, delegate)), false},
		"delegate with critical nocheck":     {respond(noCheck, encloses(noCheck)), true},
		"delegate with a critical extension": {respond(restricted, encloses(restricted)), false},
		"good after another issuer's":        {respond(a.certificate, precededBy(ofOther, isRevoked)), true},
		"revoked after another issuer's":     {respond(a.certificate, precededBy(ofOther), isRevoked), false},
		"revoked after good":                 {respond(a.certificate, precededBy(), isRevoked), false},
		"issuer hashed with SHA-256":         {respond(a.certificate, nil, func(d *draft) { d.IssuerHash = crypto.SHA256 }), true},
		"extension":                          {respond(a.certificate, extension(false)), true},
		"critical extension":                 {respond(a.certificate, extension(true)), false},
		"critical extension of the status":   {respond(a.certificate, nil, criticalInStatus), false},
	} {
		expectAdmitted(t, srv, a.issue(name).setResponse(c.respond), c.want)
	}
}
