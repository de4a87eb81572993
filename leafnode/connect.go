package leafnode

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// CredentialsFunc returns the credentials with which this server authenticates to a hub: a public nkey or a user JWT,
// and a signature of the hub's nonce. It is called for each connection. If the Identity is nil, no key is sent.
type CredentialsFunc func(nonce []byte) (jwt, nkey, sig string, err error)

// sendConnect sends CONNECT to a hub. The info argument is the hub's first INFO. If it says that the hub will not
// respond to CONNECT with another INFO, sendConnect completes the handshake at once. [L-3] [L-4]
func (c *Conn) sendConnect(info *protocol.Info, u *url.URL) error {
	m, r := c.manager, c.remote
	own := m.deps.Info()
	connect := protocol.LinkConnect{
		ServerID: own.ServerID, Cluster: m.deps.Cluster(), IsHub: r.IsHub, DenyPub: r.DenyImports,
		Domain: own.Domain, JetStream: own.JetStream, Isolate: r.RequestIsolation, Compression: c.compressionMode, RemoteAccount: r.Account,
		Envelopes: true, TraceControl: true, PermissionUpdates: true,
	}
	connect.Name = own.ServerName
	connect.Version = own.Version
	connect.Headers = true
	connect.Protocol = trace.Level
	if err := c.addCredentials(&connect, info, u); err != nil {
		return err
	}
	c.conn.SetDialedUser(cmp.Or(jwtSubject(connect.JWT), connect.NKey, connect.User))
	if err := c.conn.AdmitLeafnode(&core.Grant{Account: c.account}); err != nil {
		return err
	}
	c.conn.SetInputLimits(c.payloadLimit(), c.initialSettings.MaxControlLine)
	connect.MaxPayload, connect.MaxControlLine = c.conn.MaxPayload(), protocol.AnnouncedControlLine(m.settings().MaxControlLine)
	c.cluster, c.isolated = info.Cluster, r.Isolate
	c.conn.SetName(info.ServerName)
	c.conn.ConfigureAsLink(protocol.AppendLeafMsg, info.Headers, info.Proto >= trace.Level)
	c.conn.SetPeerIsMidge(info.Envelopes)
	c.conn.SetTracePeer(core.TracePeer{ServerID: info.ServerID, Watches: info.TraceControl && info.Envelopes})
	c.setPeerLimits(info.Version, info.MaxPayload, info.MaxControlLine)
	c.conn.Send(connect.Marshal())
	if !info.InfoOnConnect {
		return c.completeHandshake(info)
	}
	c.handshakeTimer.Store(time.AfterFunc(connectInfoTimeout, func() {
		c.log().Errorf("%s - Stale Leaf Node Connection - Closing", c.conn)
		c.conn.Close(protocol.StaleConnection)
	}))
	return nil
}

// setPeerLimits records the size limits of the other server. A server that does not announce its max_payload is
// assumed to have the same limit as this server. A nats-server older than 2.10 does not apply max_payload to
// leafnodes. [leafnode.md 1]
func (c *Conn) setPeerLimits(version string, maxPayload int64, maxControlLine int) {
	switch {
	case version != "" && isOlderVersion(version, "2.10.0"):
		maxPayload = 0
	case maxPayload <= 0:
		maxPayload = c.initialSettings.MaxPayload
	}
	c.conn.SetPeerLimits(maxPayload, maxControlLine)
}

// addCredentials adds credentials to a CONNECT: the key and signature from the remote's Identity, if it has one, and
// also the user and password or token from the URL. [L-5]
func (c *Conn) addCredentials(connect *protocol.LinkConnect, info *protocol.Info, u *url.URL) error {
	if id := c.remote.Identity; id != nil {
		var err error
		connect.JWT, connect.NKey, connect.Sig, err = id([]byte(info.Nonce))
		if err != nil {
			return err
		}
	}
	user := u.User
	for _, known := range c.remote.URLs {
		if user == nil {
			// An address that was learned from the hub has no credentials, so use those of a configured URL.
			user = known.User
		}
	}
	if user == nil {
		return nil
	}
	connect.User = user.Username()
	var with bool
	connect.Pass, with = user.Password()
	if !with {
		connect.Token = connect.User
	}
	return nil
}

// jwtSubject returns the public key of the user of one of this server's own JWTs, or "" if token is none.
func jwtSubject(token string) string {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return ""
	}
	var claims struct{ Sub string }
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(payload, &claims) != nil {
		return ""
	}
	return claims.Sub
}

// handleInfo handles an INFO from the other server. A hub sends an INFO in response to CONNECT, and again when its
// addresses, the payload limit or the user's permissions change. A later INFO replaces the spoke's permissions only if
// it has some. [L-15]
func (c *Conn) handleInfo(arg []byte) error {
	if c.remote == nil {
		return c.handleSpokeInfo(arg)
	}
	info, err := protocol.ParseInfo(arg)
	if err != nil {
		return err
	}
	// A hub that had no payload limit in the handshake enforces none; see setPeerLimits. [L-38]
	if info.MaxPayload > 0 && c.conn.PeerMaxPayload() > 0 {
		c.conn.SetPeerMaxPayload(info.MaxPayload)
	}
	if c.registered && (len(info.LeafURLs) > 0 || len(info.WSConnectURLs) > 0) {
		c.dialer.addDiscoveredURLs(info) // [L-32]
	}
	if c.registered && info.LameDuck {
		c.startMove()
	}
	if c.registered && info.Import == nil && info.Export == nil {
		return nil
	}
	if protocol.HasSeparator(info.Cluster) {
		return link.RefusalError(protocol.ProtocolViolation, "cluster name cannot contain spaces")
	}
	if c.registered {
		return c.replaceUserRules(info)
	}
	return c.completeHandshake(info)
}

// handleSpokeInfo handles an INFO on an accepted connection. A spoke sends one to negotiate compression, when its
// denied subjects change, and before it moves.
func (c *Conn) handleSpokeInfo(arg []byte) error {
	if !c.registered {
		return c.negotiateCompression(arg)
	}
	if c.sources.peerTakesUpdates {
		info, err := protocol.ParseInfo(arg)
		if err != nil {
			return err
		}
		if info.Import != nil && info.Export != nil {
			return c.replacePeerDenials(info.Import.Deny, info.Export.Deny)
		}
	}
	if c.isMoving.Load() {
		c.withdrawSpoke()
	}
	return nil
}

// completeHandshake applies the permissions in the hub's INFO, together with the subjects that the remote's
// configuration denies, and registers the connection.
func (c *Conn) completeHandshake(info *protocol.Info) error {
	s := &c.sources
	s.bothWays, s.outgoing = c.subjectsDeniedByDomain(c.account, info.Domain, c.hubHasSeparateMetaGroup(info))
	s.peerHasJetStream, s.peerTakesUpdates = info.JetStream, info.PermissionUpdates
	s.user = rulesInInfo(info)
	s.denyImports, s.denyExports = c.remote.DenyImports, c.remote.DenyExports
	c.peerUsesJetStream = info.JetStream || info.Domain != ""
	c.remoteAccount = info.RemoteAccount
	if err := c.setDialedPermissions(); err != nil {
		return err
	}
	c.stopHandshakeTimer()
	c.conn.SetRemoteAccount(c.remoteAccount)
	if err := c.manager.register(c); err != nil {
		return err
	}
	c.applyRemote() // a reload may have changed it during the handshake
	c.finishMove()
	return nil
}
