package conf_test

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

// pinnedTo loads a cluster tls block whose pinned_certs are the given key hashes, and returns its TLS configuration.
func pinnedTo(t *testing.T, a *harness.Authority, cert, key string, keys ...string) *tls.Config {
	t.Helper()
	file := filepath.Join(t.TempDir(), "pinned.conf")
	text := fmt.Sprintf("cluster { name: C, listen: \"127.0.0.1:-1\"\n tls { cert_file: %q, key_file: %q, ca_file: %q, verify: true, pinned_certs: [%q] } }\n",
		cert, key, a.File, strings.Join(keys, `", "`))
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	o, _, err := conf.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	return o.Cluster.TLSConfig
}

// Both the listener and the dialer accept only a peer with a pinned key, even though the CA has signed all
// certificates.
func TestPinnedCertificates(t *testing.T) {
	a := harness.NewAuthority(t)
	ownCert, ownKey := a.Issue(t, "own", "")
	otherCert, otherKey := a.Issue(t, "other", "")
	own, other := publicKeyHash(t, ownCert), publicKeyHash(t, otherCert)
	for _, c := range []struct {
		listener, dialer string // the key that each side pins; the listener presents own, the dialer presents other
		pass             bool
	}{
		{other, own, true}, {strings.ToUpper(other), own, true}, {own, own, false}, {other, other, false},
	} {
		server, client := pinnedTo(t, a, ownCert, ownKey, c.listener), pinnedTo(t, a, otherCert, otherKey, c.dialer)
		client.ServerName = "127.0.0.1"
		l, err := net.Listen("tcp", "127.0.0.1:0") // not a pipe, which would block when both sides write at once
		if err != nil {
			t.Fatal(err)
		}
		accepted := make(chan error, 1)
		go func() {
			there, err := l.Accept()
			if err == nil {
				err = tls.Server(there, server).Handshake()
				there.Close()
			}
			accepted <- err
		}()
		here, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		dialed := tls.Client(here, client).Handshake()
		here.Close()
		l.Close()
		if err := <-accepted; (err == nil && dialed == nil) != c.pass {
			t.Errorf("listener: %v, dialer: %v, want success %t", err, dialed, c.pass)
		}
	}
}

func publicKeyHash(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(text)
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}
