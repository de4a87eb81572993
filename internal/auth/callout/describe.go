package callout

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"

	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/auth/operator"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
	"github.com/nats-io/jwt/v2"
)

// mqttClient is the peer of an MQTT client. The service gets its client ID as it was sent, even if that holds a secret.
type mqttClient interface{ ClientID() string }

// describeClient returns the parts of an authorization request that describe the peer. client_info names the user that
// the peer has proved, if there is one. connect_opts has its claims, with the signature of the nonce, so that the
// service can verify keys that are not configured on the server. [accounts.md 9]
func describeClient(c *core.Conn, proven *auth.Identity, claim *protocol.Connect) jwt.AuthorizationRequest {
	host, _ := c.RemoteHost()
	info := jwt.ClientInformation{
		Host: host, ID: c.ID(), Name: claim.Name, Kind: c.Kind().String(),
		User: cmp.Or(configuredName(proven), claim.NKey, claim.User),
	}
	options := jwt.ConnectOptions{
		JWT: claim.JWT, Nkey: claim.NKey, SignedNonce: claim.Sig, Token: claim.Token, Username: claim.User, Password: claim.Pass,
		Name: claim.Name, Lang: claim.Lang, Version: claim.Version, Protocol: claim.Protocol,
	}
	if c.Kind().IsClient() {
		info.Type = c.ClientType()
	}
	if device, ok := c.Peer().(mqttClient); ok {
		info.MQTT = device.ClientID()
	}
	if claim.Sig != "" {
		info.Nonce = c.Nonce()
	}
	addChosenUser(&options, proven)
	if proven.Method == auth.ByJWT {
		u := operator.UserOf(proven)
		options.JWT = u.Token
		info.User = cmp.Or(info.User, u.Claims.Subject)
		info.NameTag = u.Claims.Name
		info.Tags = u.Claims.Tags
	}
	if info.User == "" && claim.Token != "" {
		info.User = redact.Placeholder
	}
	return jwt.AuthorizationRequest{ClientInformation: info, ConnectOptions: options, TLS: describeTLS(c)}
}

// addChosenUser writes the user that the server has chosen for a peer into the peer's options, where services look for
// it. The default user comes with its password, as if the peer had sent both.
func addChosenUser(options *jwt.ConnectOptions, proven *auth.Identity) {
	name := configuredName(proven)
	switch {
	case proven.Method == auth.ByCertificate:
		options.Username = name
	case proven.Method == auth.ByDefault && len(proven.User.Passwords) > 0:
		options.Username = name
		options.Password = proven.User.Passwords[0]
	case proven.Method == auth.ByDefault && name != "":
		options.Nkey = name
	}
}

// describeTLS returns the peer's verified chains, or else the certificates that it has sent. It returns nil without
// TLS.
func describeTLS(c *core.Conn) *jwt.ClientTLS {
	tc, ok := netx.FindTLSConn(c.Transport())
	if !ok {
		return nil
	}
	state := tc.ConnectionState()
	d := &jwt.ClientTLS{Version: netx.TLSVersion(state.Version), Cipher: tls.CipherSuiteName(state.CipherSuite)}
	for _, chain := range state.VerifiedChains {
		d.VerifiedChains = append(d.VerifiedChains, encodePEM(chain))
	}
	if len(state.VerifiedChains) == 0 {
		d.Certs = encodePEM(state.PeerCertificates)
	}
	return d
}

func encodePEM(certs []*x509.Certificate) jwt.StringList {
	var list jwt.StringList
	for _, cert := range certs {
		list = append(list, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})))
	}
	return list
}
