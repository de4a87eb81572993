package security_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// An in-process client may use TLS but need not, also after a reload. Clients on sockets still need it, and so do users
// that are identified by a certificate.
func TestInProcessClientNeedsNoTLS(t *testing.T) {
	ca := harness.NewAuthority(t)
	cert, key := ca.Issue(t, "server", "")
	config := func(more string) string {
		return fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, timeout: 30\n%s }\n", cert, key, ca.File, more)
	}
	for _, option := range []string{"", "verify: true", "handshake_first: true"} {
		t.Run(option, func(t *testing.T) {
			srv := harness.StartEmbedded(t, config(option))
			inProcess, _ := harness.InProcessOption(srv)
			plain := harness.ConnectTo(t, "", inProcess, nats.NoReconnect())
			secure := []nats.Option{inProcess, nats.Secure(ca.ClientTLSConfig()), nats.ClientCert(cert, key)}
			if option == "handshake_first: true" {
				secure = append(secure, nats.TLSHandshakeFirst())
			} else if !harness.ReadInfo(t, srv).TLSRequired {
				t.Error("a client on a socket needs no TLS")
			}
			encrypted := harness.ConnectTo(t, "", secure...)
			srv.Reload(t, config(option)+"max_payload: 4096")
			harness.AwaitDelivery(t, plain, encrypted, "hello")
		})
	}
	srv := harness.StartEmbedded(t, config("verify_and_map: true")+`authorization { users: [ {user: "a@example.com"} ] }`)
	inProcess, _ := harness.InProcessOption(srv)
	if _, err := harness.DialTo("", inProcess, nats.UserInfo("a@example.com", "")); !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("a certificate's user without the certificate gets %v", err)
	}
}
