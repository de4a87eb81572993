package revocation

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/ocsp"
)

// Only responses that the issuer has signed are accepted. The issuer signs only revocations here, so any accepted
// response with another status is a forgery.
func FuzzVerify(f *testing.F) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		f.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		f.Fatal(err)
	}
	issuer, err := x509.ParseCertificate(der)
	if err != nil {
		f.Fatal(err)
	}
	c := certWithIssuer{&x509.Certificate{SerialNumber: big.NewInt(2)}, issuer}
	for _, enclosed := range []*x509.Certificate{nil, issuer} {
		seed, err := ocsp.CreateResponse(issuer, issuer,
			ocsp.Response{Status: ocsp.Revoked, RevokedAt: time.Now(), SerialNumber: big.NewInt(2), Certificate: enclosed}, key)
		if r, verifyErr := c.verify(seed); err != nil || !r.revoked() {
			f.Fatal(err, verifyErr)
		}
		f.Add(seed)
	}
	f.Add(ocsp.TryLaterErrorResponse)
	f.Fuzz(func(t *testing.T, raw []byte) {
		if r, err := c.verify(raw); err == nil && !r.revoked() {
			t.Errorf("accepted %+v", r)
		}
	})
}

// Any parameters of RSA-PSS are either refused or name a hash function that is linked in.
func FuzzPSSParameters(f *testing.F) {
	f.Add([]byte{0x30, 0})
	f.Add([]byte{0x30, 5, 0xa2, 3, 2, 1, 32})
	f.Fuzz(func(t *testing.T, der []byte) {
		if o, err := decodePSSParameters(der); err == nil && (!o.Hash.Available() || o.SaltLength < 0) {
			t.Errorf("accepted %+v", o)
		}
	})
}

// A staple is renewed, and a failed renewal is retried, before the staple expires. After the expiry, the retries back
// off to maxRetryDelay. [V-11]
func TestRenewalSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(staple)
		valid := func(d time.Duration) *response {
			return &response{raw: []byte("der"), thisUpdate: time.Now(), nextUpdate: time.Now().Add(d)}
		}
		if wait := s.updateAndScheduleRenewal(valid(7 * 24 * time.Hour)); wait != maxRenewalDelay {
			t.Errorf("a week's staple is renewed after %v", wait)
		}
		wait := s.updateAndScheduleRenewal(valid(10 * time.Minute))
		if wait != 5*time.Minute {
			t.Errorf("a staple of ten minutes is renewed after %v", wait)
		}
		failures := 0
		for <-time.After(wait); s.der() != nil; <-time.After(wait) {
			wait = s.updateAndScheduleRenewal(nil)
			failures++
		}
		wait = s.updateAndScheduleRenewal(nil)
		if failures < 10 || failures > 30 || wait > time.Second {
			t.Errorf("%d attempts before it expired, the next after %v", failures, wait)
		}
		for range 10 {
			wait = s.updateAndScheduleRenewal(nil)
		}
		if wait != maxRetryDelay {
			t.Errorf("a long outage has an attempt each %v", wait)
		}
	})
}

// [K-3]
func TestRenewStaples(t *testing.T) {
	m, s := &Manager{wake: make(chan struct{}, 1)}, &staple{renewAt: time.Now().Add(time.Hour)}
	m.plan.Store(&OCSPPlan{staples: map[string]*staple{"cert": s}})
	m.RenewStaples()
	if wait := s.untilRenewal(); wait > 0 || len(m.wake) == 0 {
		t.Errorf("the renewal waits for %v", wait)
	}
}
