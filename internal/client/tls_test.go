package client_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"math/big"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/client"
)

// certificate returns a self-signed certificate, created once. It serves as the server certificate, the client
// certificate and the CA.
var certificate = sync.OnceValues(func() (tls.Certificate, *x509.CertPool) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test"}, DNSNames: []string{"localhost"},
		NotBefore: time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC), NotAfter: time.Date(2999, 1, 1, 0, 0, 0, 0, time.UTC),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		panic(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		panic(err)
	}
	pool := x509.NewCertPool()
	pool.AddCert(leaf)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, pool
})

// tlsSettings returns settings with TLS.
func tlsSettings(set func(s *client.Settings)) *client.Settings {
	cert, pool := certificate()
	s := defaults()
	s.TLS = &tls.Config{Certificates: []tls.Certificate{cert}, ClientCAs: pool, MinVersion: tls.VersionTLS12}
	s.TLSTimeout = 2 * time.Second
	if set != nil {
		set(s)
	}
	return s
}

// upgrade starts TLS on a socket.
func (b *testServer) upgrade(nc net.Conn, certs ...tls.Certificate) *rawClient {
	_, pool := certificate()
	tc := tls.Client(nc, &tls.Config{RootCAs: pool, ServerName: "localhost", Certificates: certs, MinVersion: tls.VersionTLS12})
	b.t.Cleanup(func() { tc.Close() })
	return b.wrapConn(tc)
}

// The server sends a plaintext INFO that requires TLS, and the handshake follows. INFO is not repeated after the
// handshake. [P-25]
func TestTLSUpgrade(t *testing.T) {
	b := newTestServer(t, tlsSettings(nil))
	plain := b.dial("")
	if i := plain.info; !i.TLSRequired || i.TLSAvailable || i.TLSVerify {
		t.Errorf("INFO %+v", i)
	}
	w := b.upgrade(plain.nc)
	w.sendAndExpect(plainConnect+"SUB a 1|PUB a 1|x|", "MSG a 1 1|x|")
}

// If the client sends plain text or nothing instead of a TLS handshake, the server closes the connection without an
// -ERR. [P-25]
func TestTLSHandshakeFailure(t *testing.T) {
	for _, say := range []string{"CONNECT {}\r\nPING\r\n", ""} {
		synctest.Test(t, func(t *testing.T) {
			b := newPipeServer(t, tlsSettings(nil))
			w := b.dial("")
			began := time.Now()
			if say != "" {
				// The server may close the connection before it has read all of the text.
				if _, err := io.WriteString(w.nc, say); err != nil && !errors.Is(err, io.ErrClosedPipe) {
					t.Fatal(err)
				}
			}
			rest, err := io.ReadAll(w.r)
			if err != nil {
				t.Fatal(err)
			}
			if len(rest) > 0 && rest[0] != 21 { // a TLS alert
				t.Errorf("%q got the response %q", say, rest)
			}
			if got := b.waitCloseReason(w.info.ClientID); got != "TLS Handshake Failure" {
				t.Errorf("%q closed for %s", say, got)
			}
			if d := time.Since(began); (say == "" && d < 2*time.Second) || d > 8*time.Second {
				t.Errorf("%q: closed after %v", say, d)
			}
		})
	}
}

// With verify, the server requires a client certificate. [P-25]
func TestTLSVerify(t *testing.T) {
	b := newTestServer(t, tlsSettings(func(s *client.Settings) { s.TLS.ClientAuth = tls.RequireAndVerifyClientCert }))
	cert, _ := certificate()
	plain := b.dial("")
	if !plain.info.TLSVerify {
		t.Error("INFO does not ask for a certificate")
	}
	b.upgrade(plain.nc, cert).sendAndExpect(plainConnect, "")
	none := b.dial("")
	w := b.upgrade(none.nc)
	if _, err := io.ReadAll(w.nc); err == nil {
		t.Error("a client without certificate was let in")
	}
	if got := b.waitCloseReason(none.info.ClientID); got != "TLS Handshake Failure" {
		t.Errorf("closed for %s", got)
	}
}

// If TLS is offered but not required, the client's first byte decides whether it is used. [P-25]
func TestAllowNonTLS(t *testing.T) {
	b := newTestServer(t, tlsSettings(func(s *client.Settings) { s.AllowNonTLS = true }))
	w := b.dial("")
	if i := w.info; i.TLSRequired || !i.TLSAvailable {
		t.Errorf("INFO %+v", i)
	}
	w.sendAndExpect(plainConnect+"SUB a 1|PUB a 1|x|", "MSG a 1 1|x|")
	b.upgrade(b.dial("").nc).sendAndExpect(plainConnect+"SUB a 1|PUB a 1|x|", "MSG a 1 1|x|")
}

// If TLS is optional, a client that is slow to send its first byte is treated as a plaintext client, and is not
// disconnected.
func TestAllowNonTLSWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newPipeServer(t, tlsSettings(func(s *client.Settings) { s.AllowNonTLS = true }))
		w := b.dial("")
		<-time.After(10 * time.Second)
		w.sendAndExpect(plainConnect, "")
	})
}

// With handshake_first, the server sends nothing before the TLS handshake, and sends INFO after it. [P-25]
func TestTLSFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newPipeServer(t, tlsSettings(func(s *client.Settings) { s.HandshakeFirst = true }))
		nc := b.connect()
		if err := nc.SetReadDeadline(time.Now().Add(time.Second)); err != nil {
			t.Fatal(err)
		}
		if n, err := nc.Read(make([]byte, 1)); n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the server spoke first: %d bytes, %v", n, err)
		}
		w := b.upgrade(nc)
		w.info = w.readInfo()
		w.sendAndExpect(plainConnect+"SUB a 1|PUB a 1|x|", "MSG a 1 1|x|")
		if !b.broker.Conn(w.info.ClientID).TLSFirst() {
			t.Error("it does not count as TLS first")
		}
		nc.Close()
	})
}

// With handshake_first and a fallback delay, a client that waits gets a plaintext INFO and then upgrades to TLS as
// usual. A client that starts TLS at once gets INFO over TLS. A client that sends plain text gets INFO and then fails
// the handshake. [P-25]
func TestTLSFirstFallback(t *testing.T) {
	settings := tlsSettings(func(s *client.Settings) { s.HandshakeFirst, s.TLSFallback = true, 50*time.Millisecond })
	synctest.Test(t, func(t *testing.T) {
		b := newPipeServer(t, settings)
		began := time.Now()
		plain := b.dial("")
		if d := time.Since(began); d != 50*time.Millisecond {
			t.Errorf("INFO came after %v", d)
		}
		b.upgrade(plain.nc).sendAndExpect(plainConnect, "")

		began = time.Now()
		w := b.upgrade(b.connect())
		w.info = w.readInfo()
		if d := time.Since(began); d >= 50*time.Millisecond {
			t.Errorf("INFO came after %v", d)
		}
		w.sendAndExpect(plainConnect, "")
		plain.nc.Close()
		w.nc.Close()
	})
	b := newTestServer(t, settings)
	w := b.wrapConn(b.connect())
	w.send(crlf(plainConnect))
	w.info = w.readInfo()
	if _, err := io.ReadAll(w.r); err != nil {
		t.Logf("end of a client that speaks in clear: %v", err)
	}
	if got := b.waitCloseReason(w.info.ClientID); got != "TLS Handshake Failure" {
		t.Errorf("closed for %s", got)
	}
}

// With a fallback delay and AllowNonTLS, a client that sends plain text at once is served.
func TestTLSFirstFallbackPlain(t *testing.T) {
	b := newTestServer(t, tlsSettings(func(s *client.Settings) {
		s.HandshakeFirst = true
		s.TLSFallback = 5 * time.Second
		s.AllowNonTLS = true
	}))
	w := b.wrapConn(b.connect())
	w.send(crlf(plainConnect + "SUB a 1|PUB a 1|x|PING|"))
	w.info = w.readInfo()
	w.expectLines("MSG a 1 1", "x", "PONG")
}

// Messages of all sizes arrive intact over TLS. [P-15]
func TestTLSLargeMessages(t *testing.T) {
	b := newTestServer(t, tlsSettings(nil))
	w := b.upgrade(b.dial("").nc)
	w.send(crlf(plainConnect + "SUB a 1|"))
	for _, size := range []int{0, 1, 16 << 10, 300_000} {
		payload := string(make([]byte, size))
		w.send("PUB a " + digits(size) + "\r\n" + payload + "\r\n")
		w.expectLines("MSG a 1 "+digits(size), payload)
	}
}

// TLS handshakes are expensive, so clients beyond the limit per second are refused. They can connect again in the next
// second. [client.md 11]
func TestTLSRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newPipeServer(t, tlsSettings(func(s *client.Settings) { s.MaxTLSHandshakeRate = 2 }))
		const away = "-ERR 'Connection throttling is active. Please try again later.'"
		for second := range 2 {
			for range 2 {
				b.upgrade(b.dial("").nc).sendAndExpect(plainConnect+"PING|", "PONG|")
			}
			w := b.wrapConn(b.connect())
			w.info = w.readInfo()
			w.expectClose("Maximum Connections Exceeded", away)
			if second == 0 {
				<-time.After(time.Second)
			}
		}
	})
}
