package monitor

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
)

// ConnInfo describes one connection in /connz. [M-3]
type ConnInfo struct {
	Cid            uint64         `json:"cid"`
	Kind           string         `json:"kind,omitempty"` // client, leafnode or gateway
	Type           string         `json:"type,omitempty"` // "nats" or "websocket"; set only for clients
	IP             string         `json:"ip"`
	Port           int            `json:"port"`
	Start          time.Time      `json:"start"`
	LastActivity   time.Time      `json:"last_activity"`
	Stop           *time.Time     `json:"stop,omitempty"`   // when the connection was closed
	Reason         string         `json:"reason,omitempty"` // why the connection was closed
	RTT            string         `json:"rtt,omitempty"`
	Uptime         string         `json:"uptime"`
	Idle           string         `json:"idle"`
	Pending        int            `json:"pending_bytes"` // bytes waiting to be written
	InMsgs         int64          `json:"in_msgs"`
	OutMsgs        int64          `json:"out_msgs"`
	InBytes        int64          `json:"in_bytes"`
	OutBytes       int64          `json:"out_bytes"`
	Stalls         int64          `json:"stalls,omitempty"` // how often this connection has stalled a publisher
	NumSubs        uint32         `json:"subscriptions"`
	Name           string         `json:"name,omitempty"`
	Lang           string         `json:"lang,omitempty"`
	Version        string         `json:"version,omitempty"`
	TLSVersion     string         `json:"tls_version,omitempty"`
	TLSCipher      string         `json:"tls_cipher_suite,omitempty"`
	TLSPeerCerts   []*TLSPeerCert `json:"tls_peer_certs,omitempty"`
	TLSFirst       bool           `json:"tls_first,omitempty"` // the TLS handshake came before INFO
	AuthorizedUser string         `json:"authorized_user,omitempty"`
	Account        string         `json:"account,omitempty"`
	JWT            string         `json:"jwt,omitempty"`
	IssuerKey      string         `json:"issuer_key,omitempty"` // public key that signed the user's JWT
	NameTag        string         `json:"name_tag,omitempty"`   // the account's display name
	Tags           jwt.TagList    `json:"tags,omitempty"`
	Subs           []string       `json:"subscriptions_list,omitempty"`
	SubsDetail     []SubDetail    `json:"subscriptions_list_detail,omitempty"`
	MQTTClient     string         `json:"mqtt_client,omitempty"`  // client ID
	MQTTVersion    int            `json:"mqtt_version,omitempty"` // protocol level: 3, 4 or 5
}

// connEntry is a ConnInfo plus the data that /connz needs to filter and sort connections.
type connEntry struct {
	ConnInfo
	rtt  time.Duration
	conn *core.Conn // the open connection; nil after fillDetails
}

// TLSPeerCert describes a client's certificate.
type TLSPeerCert struct {
	Subject          string `json:"subject,omitempty"`
	SubjectPKISha256 string `json:"spki_sha256,omitempty"`
	CertSha256       string `json:"cert_sha256,omitempty"`
}

// SubDetail describes one subscription on the monitoring pages. [M-3]
type SubDetail struct {
	Account    string `json:"account,omitempty"`
	AccountTag string `json:"account_tag,omitempty"` // the account's display name
	Subject    string `json:"subject"`
	Queue      string `json:"qgroup,omitempty"`
	Sid        string `json:"sid"`
	Msgs       int64  `json:"msgs"`          // messages delivered
	Max        int64  `json:"max,omitempty"` // message limit set by UNSUB; 0 for none
	Cid        uint64 `json:"cid"`
}

// newConnEntry returns an entry with only the fields needed to filter and sort connections. The remaining fields are
// more expensive, so they are filled in later, and only for the connections that appear in the response.
func newConnEntry(c *core.Conn) connEntry {
	f := c.Stats()
	ci := connEntry{rtt: c.RTT(), conn: c, ConnInfo: ConnInfo{
		Cid: c.ID(), Start: c.StartTime(), LastActivity: f.LastActivity,
		Pending: int(f.Pending), InMsgs: f.In.Msgs, InBytes: f.In.Bytes, OutMsgs: f.Out.Msgs, OutBytes: f.Out.Bytes,
		Stalls: f.Stalls, NumSubs: uint32(c.SubscriptionCount()),
	}}
	if g := c.Grant(); g != nil {
		ci.Account, ci.AuthorizedUser = g.Account.Name(), g.User
	}
	if ci.AuthorizedUser == "" {
		ci.AuthorizedUser = c.ShownUser()
	}
	if m := c.MQTT(); m != nil {
		ci.MQTTClient, ci.MQTTVersion = c.Name(), m.Version()
	}
	return ci
}

// fillDetails fills in the fields that are not needed for filtering and sorting, and clears ci.conn. If subs is true,
// it also lists the connection's subscriptions.
func (ci *connEntry) fillDetails(now time.Time, subs bool) {
	c := ci.conn
	ci.conn = nil
	ci.Kind = c.Kind().String()
	ci.Name = c.Name()
	ci.Uptime = formatUptime(now.Sub(ci.Start))
	ci.Idle = formatUptime(now.Sub(ci.LastActivity))
	if c.Kind().IsClient() {
		ci.Type = c.ClientType()
	}
	ci.IP, ci.Port = c.RemoteHost()
	if ci.rtt > 0 {
		ci.RTT = ci.rtt.String()
	}
	ci.Lang, ci.Version = c.ShownSoftware()
	measureRTT(c)
	if g := c.Grant(); g != nil {
		ci.NameTag = g.Account.DisplayName()
		if t := g.Token; t != nil {
			ci.JWT = t.JWT
			ci.IssuerKey = t.Issuer
			ci.Tags = t.Tags
		}
	}
	ci.TLSFirst = c.TLSFirst()
	if tc, ok := netx.FindTLSConn(c.Transport()); ok {
		fillTLSInfo(&ci.ConnInfo, tc.ConnectionState())
	}
	if !subs {
		return
	}
	for _, s := range c.Subscriptions() {
		ci.SubsDetail = append(ci.SubsDetail, subDetail(s))
	}
	ci.NumSubs = uint32(len(ci.SubsDetail))
}

// measureRTT starts a round-trip measurement if the connection has no RTT yet. The result appears in a later /connz
// response.
func measureRTT(c *core.Conn) {
	// Only client libraries set Lang. Requiring it avoids sending a PING to a person in a telnet session.
	if o := c.ConnectOptions(); o != nil && c.RTT() == 0 && o.Lang != "" {
		c.MeasureRTT()
	}
}

func fillTLSInfo(ci *ConnInfo, st tls.ConnectionState) {
	if !st.HandshakeComplete {
		return
	}
	ci.TLSVersion = netx.TLSVersion(st.Version)
	ci.TLSCipher = tls.CipherSuiteName(st.CipherSuite)
	for _, cert := range st.PeerCertificates {
		ci.TLSPeerCerts = append(ci.TLSPeerCerts, peerCert(cert))
	}
}

func peerCert(cert *x509.Certificate) *TLSPeerCert {
	spki := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	whole := sha256.Sum256(cert.Raw)
	return &TLSPeerCert{
		Subject:          cert.Subject.String(),
		SubjectPKISha256: hex.EncodeToString(spki[:]),
		CertSha256:       hex.EncodeToString(whole[:]),
	}
}

// showSubject hides a consumer's filter in the subject of a subscription, because the monitoring port has no login.
func showSubject(subj string) string {
	if strings.HasPrefix(subj, flows.FilterPrefix) {
		return flows.FilterPrefix + ">"
	}
	return subj
}

func subDetail(s *core.Subscription) SubDetail {
	delivered, limit := s.DeliveryCounts()
	d := SubDetail{Subject: showSubject(s.Subject()), Queue: s.Queue(), Sid: s.SID(), Msgs: int64(delivered), Max: int64(limit)}
	if c := s.Conn(); c != nil {
		d.Cid = c.ID()
	}
	return d
}
