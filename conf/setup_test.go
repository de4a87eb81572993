package conf

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// options parses a configuration and fills in the defaults.
func options(t *testing.T, text string) *Options {
	t.Helper()
	o, _, err := Parse(text, "t.conf")
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	o.SetDefaults()
	return o
}

// writeCertificates writes a new key into dir, and self-signed certificates for it.
func writeCertificates(t *testing.T, dir, keyFile string, certFiles ...string) {
	t.Helper()
	write := func(name, kind string, der []byte) {
		if err := os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	public, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	write(keyFile, "PRIVATE KEY", testutil.Must(x509.MarshalPKCS8PrivateKey(key)))
	for _, name := range certFiles {
		template := &x509.Certificate{DNSNames: []string{name}}
		write(name, "CERTIFICATE", testutil.Must(x509.CreateCertificate(rand.Reader, template, template, public, key)))
	}
}
