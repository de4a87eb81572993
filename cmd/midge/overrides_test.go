package main

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The -tls flags change what they name, and leave the rest of the file's tls block. [C-10]
func TestTLSFlagsKeepTheBlock(t *testing.T) {
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "file", "")
	otherCert, otherKey := ca.Issue(t, "flag", "")
	files := fmt.Sprintf("cert_file: %q, key_file: %q", cert, key)
	for _, block := range []string{files, "certs: [{" + files + "}]"} {
		for want, flags := range map[string]flagValues{
			"file": {"tlsverify": "true"}, "flag": {"tlsverify": "true", "tlscert": otherCert, "tlskey": otherKey},
		} {
			o, _, err := conf.Parse(fmt.Sprintf(`tls { %s, min_version: "1.3", pinned_certs: [%q] }`, block, strings.Repeat("ab", 32)), "t.conf")
			if err == nil {
				err = validateStartup(o, flags)
			}
			if err != nil {
				t.Fatal(err)
			}
			c := o.TLSConfig
			if name := c.Certificates[0].Leaf.Subject.CommonName; name != want || c.ClientAuth != tls.RequireAndVerifyClientCert ||
				c.MinVersion != tls.VersionTLS13 || c.VerifyConnection(tls.ConnectionState{}) == nil {
				t.Errorf("%v over %s: certificate %q, %v, version %x", flags, block, name, c.ClientAuth, c.MinVersion)
			}
		}
	}
}
