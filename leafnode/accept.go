package leafnode

import (
	"cmp"
	"crypto/rand"
	"errors"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/transport/link"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// nonceBytes is the length of the nonce in INFO, which a spoke signs to authenticate.
const nonceBytes = 15

// Accept serves a leafnode connection that another server has dialed. [L-1]
func (m *Manager) Accept(nc net.Conn) {
	c := m.newConn(nc, nil)
	c.conn.SetNonce(rand.Text()[:nonceBytes])
	if err := c.sendInfoAndStartTLS(nc); err != nil {
		if !netx.IsProbe(err) {
			c.conn.LogHandshakeError("TLS leafnode", err)
		}
		c.conn.AbortHandshake(protocol.TLSHandshakeFailure)
		return
	}
	if !m.deps.Trust.KeepIfTrusted(c.conn) {
		c.conn.AbortHandshake(protocol.TLSHandshakeFailure)
		return
	}
	c.Parser.ConnectFirst = true
	c.handshakeTimer.Store(time.AfterFunc(orDefault(m.settings().AuthTimeout, defaultAuthTimeout), func() { c.conn.Fail(protocol.ErrAuthTimeout) }))
	c.conn.Serve()
}

// sendInfoAndStartTLS sends INFO and does the TLS handshake, in the configured order.
func (c *Conn) sendInfoAndStartTLS(nc net.Conn) error {
	s := c.manager.settings()
	secure := s.TLS
	if netx.IsWebSocket(nc) {
		// A WebSocket connection has already done its TLS handshake, if it uses TLS.
		secure = nil
	}
	line := c.firstInfo(c.compressionOffer(nc))
	first := secure != nil && s.HandshakeFirst
	if first && s.TLSFallback > 0 {
		peeked, isTLS, err := netx.PeekTLS(nc, s.TLSFallback)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			first = false
		case err != nil:
			return netx.MarkProbe(err)
		default:
			nc, first = peeked, isTLS
		}
	}
	if !first {
		if err := writeAll(nc, line, orDefault(s.WriteDeadline, defaultAuthTimeout)); err != nil {
			return netx.MarkProbe(err)
		}
	}
	if secure == nil {
		return nil
	}
	tc := netx.TLSServer(nc, secure)
	if err := netx.Handshake(tc, orDefault(s.TLSTimeout, defaultTLSTimeout)); err != nil {
		return err
	}
	c.conn.SetTransport(tc)
	if first {
		return writeAll(tc, line, orDefault(s.WriteDeadline, defaultAuthTimeout))
	}
	return nil
}

// compressionOffer returns the compression mode to offer to a spoke. It offers none on a WebSocket connection.
// WebSocket has its own compression, and nats-server would compress the WebSocket frames themselves, which proxies
// could not read. [leafnode.md 4]
func (c *Conn) compressionOffer(nc net.Conn) string {
	if netx.IsWebSocket(nc) {
		return ""
	}
	return c.manager.settings().Compression.Mode
}

// firstInfo returns the INFO line that is sent to a spoke before its CONNECT, and sent again when compression begins.
func (c *Conn) firstInfo(compression string) []byte {
	info := c.manager.info()
	info.ClientID = c.conn.ID()
	info.Nonce = c.conn.Nonce()
	info.Compression = compression
	return info.Marshal()
}

// negotiateCompression handles the INFO with which a spoke requests compression, and starts compression if both sides
// agree. Any other INFO from a spoke is ignored. [L-17] [L-18]
func (c *Conn) negotiateCompression(arg []byte) error {
	if c.compressionNegotiated || c.peerConnect != nil || netx.IsWebSocket(c.conn.Transport()) {
		return nil
	}
	c.compressionNegotiated = true
	info, err := protocol.ParseInfo(arg)
	if err != nil {
		return err
	}
	// A nats-server spoke announces its max_payload only in the INFO that requests compression, and only if that spoke
	// has a leafnode port of its own.
	c.conn.SetPeerLimits(info.MaxPayload, 0)
	s := c.manager.settings().Compression
	c.compressionMode, err = s.Negotiate(info.Compression)
	if err != nil || !link.IsCompressedMode(c.compressionMode) {
		return err
	}
	c.conn.WrapTransport(nil, func(nc net.Conn) net.Conn { return c.startCompression(nc, s) })
	c.conn.Reply(c.firstInfo(c.compressionMode))
	return nil
}

// writeAll writes line directly to the socket, bypassing the outbound queue. This is safe because the connection is
// not being served yet, so nothing is queued.
func writeAll(nc net.Conn, line []byte, limit time.Duration) error {
	if err := nc.SetWriteDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	if _, err := nc.Write(line); err != nil {
		return err
	}
	return nc.SetWriteDeadline(time.Time{})
}

// errSameCluster is the error that closes a leafnode connection between two servers with the same cluster name.
var errSameCluster = &protocol.Error{Text: "remote leafnode has same cluster name", Close: true, Reason: protocol.ClusterNamesIdentical}

// handleConnect validates a spoke's CONNECT, and responds with INFO and this server's current interest. It
// authenticates before the other checks, so only a peer with valid credentials learns that it has dialed the wrong port
// or has an unacceptable cluster name. [L-2] [L-19]
func (c *Conn) handleConnect(arg []byte) error {
	if c.remote != nil {
		return nil
	}
	if c.registered {
		c.log().Errorf("%s - authentication error: a leafnode cannot log in a second time", c.conn)
		return protocol.ErrAuthorization
	}
	connect, err := protocol.ParseLinkConnect(arg)
	if err != nil {
		return err
	}
	if connect.IsHub {
		c.conn.BecomeSpoke()
	}
	if c.compressionMode == "" {
		c.compressionMode = orDefault(connect.Compression, link.NotSupported)
	}
	c.stopHandshakeTimer()
	c.peerConnect = connect
	c.conn.SetConnectOptions(&connect.Connect)
	c.conn.SetName(connect.Name)
	grant, err := c.manager.deps.Auth.Authenticate(c.conn, &connect.Connect)
	if err != nil {
		if e, ok := errors.AsType[*protocol.Error](err); ok {
			c.log().Errorf("%s - authentication error: %v - User %q (%s)", c.conn, err, c.conn.ShownUser(), e.Reason)
			return e
		}
		c.log().Errorf("%s - authentication error: %v - User %q", c.conn, err, c.conn.ShownUser())
		return protocol.ErrAuthorization
	}
	own := c.manager.settings()
	switch {
	case connect.Lang != "":
		return protocol.ErrWrongPortLeaf
	case connect.Gateway != "":
		return link.RefusalError(protocol.WrongGateway, "Rejecting connection from gateway %q on the leafnode port", connect.Gateway)
	case protocol.HasSeparator(connect.Cluster):
		return link.RefusalError(protocol.ProtocolViolation, "cluster name cannot contain spaces")
	}
	if cluster := c.manager.deps.Cluster(); cluster != "" && connect.Cluster == cluster {
		return errSameCluster
	}
	if err := c.conn.AdmitLeafnode(grant); err != nil {
		return err
	}
	c.account = grant.Account
	c.cluster = connect.Cluster
	c.remoteAccount = connect.RemoteAccount
	c.conn.SetRemoteAccount(c.remoteAccount)
	c.isolated = own.Isolate || connect.Isolate
	c.Parser.ConnectFirst = false
	if err := c.setSpokePermissions(grant.Permissions, connect); err != nil {
		return err
	}
	payload := cmp.Or(connect.MaxPayload, c.conn.PeerMaxPayload())
	c.conn.ConfigureAsLink(protocol.AppendLeafMsg, connect.Headers, connect.Protocol >= trace.Level)
	c.conn.SetPeerIsMidge(connect.Envelopes)
	c.conn.SetTracePeer(core.TracePeer{ServerID: connect.ServerID, Watches: connect.TraceControl && connect.Envelopes})
	c.setPeerLimits(connect.Version, payload, connect.MaxControlLine)
	c.sendInfoAfterConnect(c.infoAfterConnect(grant))
	c.Parser.MaxPayload = c.conn.MaxPayload() // for messages that were read together with the CONNECT
	if isOlderVersion(connect.Version, own.MinVersion) {
		return link.RefusalError(protocol.MinimumVersionRequired, "connection rejected since minimum version required is %q", own.MinVersion)
	}
	return c.manager.register(c)
}

// infoAfterConnect returns the INFO that is sent in response to a spoke's CONNECT. It carries the account that the
// spoke is bound to, and the spoke's permissions.
func (c *Conn) infoAfterConnect(g *core.Grant) *protocol.Info {
	info := c.accountInfo()
	info.ConnectInfo = true
	if p := g.Permissions; p != nil {
		info.Import, info.Export = importPermission(p.Rules()), exportPermission(p.Rules())
	}
	return info
}

// accountInfo returns this server's INFO with the account of an accepted connection.
func (c *Conn) accountInfo() *protocol.Info {
	info := c.manager.info()
	info.RemoteAccount, info.IsSystem = c.account.Name(), c.manager.deps.SystemAccount() == c.account
	return info
}

// setSpokePermissions sets the first permissions of an accepted connection, whose user has the permissions p.
func (c *Conn) setSpokePermissions(p *access.Permissions, connect *protocol.LinkConnect) error {
	s := &c.sources
	s.bothWays, s.outgoing = c.subjectsDeniedByDomain(c.account, connect.Domain, false)
	s.peerHasJetStream, s.peerTakesUpdates = connect.JetStream, connect.PermissionUpdates
	s.user, s.firstUser = rulesOf(p), rulesOf(p)
	s.denyImports = connect.DenyPub
	c.peerUsesJetStream = connect.JetStream || connect.Domain != ""
	return c.setAcceptedPermissions()
}

// isOlderVersion reports whether version is older than minVersion. It reports false if minVersion is empty.
func isOlderVersion(version, minVersion string) bool {
	return minVersion != "" && slices.Compare(versionNumbers(version), versionNumbers(minVersion)) < 0
}

// versionNumbers splits a version into numbers; a malformed part counts as 0.
func versionNumbers(version string) []int {
	version, _, _ = strings.Cut(strings.TrimPrefix(version, "v"), "-")
	var list []int
	for part := range strings.SplitSeq(version, ".") {
		n, err := strconv.Atoi(part)
		if err != nil {
			n = 0
		}
		list = append(list, n)
	}
	return list
}
