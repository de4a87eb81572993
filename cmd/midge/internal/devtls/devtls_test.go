package devtls

import (
	"os"
	"strings"
	"testing"
)

// Certificates are reused while they fit, and replaced when they do not. A file of the user's is never replaced.
func TestPrepare(t *testing.T) {
	dir := t.TempDir()
	prepare := func(hosts ...string) (*Files, string) {
		files, _, err := EnsureCertificates(dir, hosts, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		ca, _ := os.ReadFile(files.CA)
		return files, string(ca)
	}
	files, first := prepare("localhost", "::1")
	if _, again := prepare("::1"); again != first {
		t.Error("certificates that fit were replaced")
	}
	if _, other := prepare("broker"); other == first {
		t.Error("certificates for another host were reused")
	}
	os.WriteFile(files.ClientKey, []byte("mine"), 0o600)
	_, _, err := EnsureCertificates(dir, []string{"broker"}, 0o600)
	if text, _ := os.ReadFile(files.ClientKey); string(text) != "mine" || err == nil || !strings.Contains(err.Error(), files.ClientKey) {
		t.Errorf("the user's file contains %q; error %v", text, err)
	}
}
