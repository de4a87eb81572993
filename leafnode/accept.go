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

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/netx"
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
	c.conn.SetPeerEnvelopeSupport(connect.Envelopes)
	c.conn.SetPeerTakesCalls(connect.Calls)
	c.conn.SetPeerAllowsMQTTOverhead(connect.KnowsMQTT)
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
	info := c.manager.info()
	info.ConnectInfo, info.RemoteAccount = true, g.Account.Name()
	info.IsSystem = c.manager.deps.SystemAccount() == g.Account
	if p := g.Permissions; p != nil {
		r := p.Rules()
		allow, none := subscribeAllowAndDeny(r)
		info.Import = &protocol.SubjectPermission{Allow: allow, Deny: slices.Concat(nonQueueSubjects(r.SubscribeDeny), none)}
		info.Export = new(protocol.SubjectPermission)
		// Do not announce the publish rules of a user with allow_responses. The spoke would apply the rules to
		// responses too, and so would withhold responses that the user is allowed to send.
		if !p.MayRespond() {
			info.Export.Allow, info.Export.Deny = r.PublishAllow, r.PublishDeny
		}
	}
	return info
}

// nonQueueSubjects returns the subjects of the permission rules that are not restricted to a queue group.
func nonQueueSubjects(rules []string) []string {
	var list []string
	for _, r := range rules {
		if f := strings.Fields(r); len(f) == 1 {
			list = append(list, f[0])
		}
	}
	return list
}

// subscribeAllowAndDeny converts the subscribe allow list in r to the allow and deny lists for a leafnode connection.
// The leafnode protocol cannot express rules for queue groups, so they are left out. If the list has only queue group
// rules, every subject is denied, because an empty allow list would allow every subject.
func subscribeAllowAndDeny(r access.Rules) (allow, deny []string) {
	allow = nonQueueSubjects(r.SubscribeAllow)
	if len(allow) == 0 && len(r.SubscribeAllow) > 0 {
		return nil, []string{">"}
	}
	return allow, nil
}

// setSpokePermissions sets the permissions of an accepted connection. It combines the user's permissions p, the
// subjects that the spoke denies in its CONNECT, and the subjects that are denied because of the JetStream domains of
// the two servers. [L-14] [L-16]
func (c *Conn) setSpokePermissions(p *access.Permissions, connect *protocol.LinkConnect) error {
	both, outgoing := c.subjectsDeniedByDomain(c.account, connect.Domain, false)
	var rules access.Rules
	if p != nil {
		rules = p.Rules()
	}
	defer c.setAcceptedRules(rules, connect, both, outgoing) // last, because it marks the permissions as complete
	allow, none := subscribeAllowAndDeny(rules)
	sending := access.Rules{PublishAllow: allow, PublishDeny: slices.Concat(connect.DenyPub, both, outgoing, none)}
	denied := rules.PublishDeny
	rules.PublishDeny = slices.Concat(denied, both)
	rules.SubscribeDeny = slices.Concat(rules.SubscribeDeny, both, connect.DenyPub)
	if c.IsSpoke() {
		rules = swapPublishAndSubscribe(rules)
	}
	to, err := access.NewPermissions(sending)
	if err != nil {
		return protocol.ErrBadArguments
	}
	c.conn.SetSendPermissions(to)
	if err := c.setPermissions(rules); err != nil {
		return err
	}
	return c.setJetStreamAPIPermissions(denied, connect.JetStream || connect.Domain != "")
}

// setPermissions compiles the leafnode user's rules r into c.permissions and c.receivePermissions. On a hub, the
// publish rules decide which messages are accepted from the other server; on a spoke, the subscribe rules do. [L-14]
// [L-15]
func (c *Conn) setPermissions(r access.Rules) error {
	sends := r
	if c.IsSpoke() {
		allow, none := subscribeAllowAndDeny(r)
		sends = access.Rules{PublishAllow: allow, PublishDeny: append(nonQueueSubjects(r.SubscribeDeny), none...), Responses: r.Responses}
	}
	coming, err := access.NewPermissions(sends)
	if err != nil {
		return protocol.ErrBadArguments
	}
	// A user with allow_responses may publish a response to any reply subject. A hub therefore leaves the publish rules
	// out of c.permissions, which decides what interest is exchanged.
	if r.Responses != nil {
		r.Responses = nil
		if !c.IsSpoke() {
			r.PublishAllow, r.PublishDeny = nil, nil
		}
	}
	may, err := access.NewPermissions(r)
	if err != nil {
		return protocol.ErrBadArguments
	}
	c.permissions.Store(may)
	c.receivePermissions.Store(coming)
	return nil
}

// swapPublishAndSubscribe returns the rules as seen from the other end of the connection: the publish and subscribe
// rules are swapped.
func swapPublishAndSubscribe(r access.Rules) access.Rules {
	return access.Rules{
		PublishAllow: nonQueueSubjects(r.SubscribeAllow), PublishDeny: nonQueueSubjects(r.SubscribeDeny), SubscribeAllow: r.PublishAllow, SubscribeDeny: r.PublishDeny,
		Responses: r.Responses,
	}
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
