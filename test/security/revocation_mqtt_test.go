package security_test

import (
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The MQTT listener refuses a revoked certificate, and staples its own status. [V-1]
func TestMQTTListener(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	srv := harness.StartEmbedded(t, noCache+stapleAlways+"mqtt { listen: \"127.0.0.1:-1\", authorization { timeout: 15 }\n"+
		a.issue("server").block(verifyPeers)+"}")
	addr := harness.MQTTAddr(t, srv)
	tc := handshake(t, addr, false, a.issue("valid").client())
	harness.NewDevice(t, tc, harness.MQTTOptions{}).Ping()
	if len(tc.OCSPResponse()) == 0 {
		t.Error("the listener has not stapled a response")
	}
	if _, err := harness.HandshakeMQTT(handshake(t, addr, false, a.issue("lost").setResponse(revoked).client()), harness.MQTTOptions{}); err == nil {
		t.Error("the revoked certificate got a CONNACK")
	}
	expectLog(t, srv, "TLS handshake error: client not OCSP valid")
}
