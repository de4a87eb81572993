package callout

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/protocol"
	"github.com/nats-io/jwt/v2"
)

// mqttClient is the peer of an MQTT client. The service gets its client ID as it was sent, even if that holds a secret.
type mqttClient interface{ ClientID() string }

// describeClient fills in the parts of an authorization request that describe the client. They include the client's
// signature of the nonce, so that the service can verify keys that are not configured on the server.
func describeClient(r *jwt.AuthorizationRequest, c *core.Conn, req *protocol.Connect) {
	host, _ := c.RemoteHost()
	r.ClientInformation = jwt.ClientInformation{
		Host: host, ID: c.ID(), User: req.User, Name: req.Name, Kind: c.Kind().String(), Type: c.ClientType(),
	}
	if device, ok := c.Peer().(mqttClient); ok {
		r.ClientInformation.MQTT = device.ClientID()
	}
	if req.NKey != "" {
		r.ClientInformation.User = req.NKey
	}
	r.ClientInformation.Nonce = c.Nonce()
	r.ConnectOptions = jwt.ConnectOptions{
		JWT: req.JWT, Nkey: req.NKey, SignedNonce: req.Sig, Token: req.Token, Username: req.User, Password: req.Pass,
		Name: req.Name, Lang: req.Lang, Version: req.Version, Protocol: req.Protocol,
	}
	tc, ok := netx.FindTLSConn(c.Transport())
	if !ok {
		return
	}
	st := tc.ConnectionState()
	r.TLS = &jwt.ClientTLS{Version: netx.TLSVersion(st.Version), Cipher: tls.CipherSuiteName(st.CipherSuite)}
	for _, cert := range st.PeerCertificates {
		r.TLS.Certs = append(r.TLS.Certs, pemOf(cert))
	}
	for _, chain := range st.VerifiedChains {
		var list jwt.StringList
		for _, cert := range chain {
			list = append(list, pemOf(cert))
		}
		r.TLS.VerifiedChains = append(r.TLS.VerifiedChains, list)
	}
}

func pemOf(cert *x509.Certificate) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}))
}
