package main

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The health check sends no PROXY protocol header, and passes without one. [V-21]
func TestHealthcheckWithProxyProtocol(t *testing.T) {
	cert, key := harness.NewAuthority(t).Issue(t, "server", "")
	secure := fmt.Sprintf("tls { cert_file: %q, key_file: %q, timeout: 30, handshake_first: ", cert, key)
	for _, more := range []string{"", secure + "false }", secure + "true }"} {
		config := "proxy_protocol { trusted: \"10.0.0.0/8\" }\n" + more
		srv := harness.StartEmbedded(t, config)
		o, _, err := conf.Parse(config, "t.conf")
		if err != nil {
			t.Fatal(err)
		}
		o.Port = int(netip.MustParseAddrPort(srv.Addr()).Port())
		if err := checkClientPort(t.Context(), o); err != nil {
			t.Errorf("%s: %v", config, err)
		}
		srv.Stop(t)
		if strings.Contains(srv.Log(), "PROXY") {
			t.Errorf("the log complains:\n%s", srv.Log())
		}
	}
}
