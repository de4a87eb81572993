package monitor

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/base/netx"
)

// ConnInfo is one connection of /connz. [M-3]
type ConnInfo struct {
	CID            uint64      `json:"cid"`
	Kind           string      `json:"kind,omitempty"`
	Type           string      `json:"type,omitempty"`
	IP             string      `json:"ip"`
	Port           int         `json:"port"`
	Start          time.Time   `json:"start"`
	LastActivity   time.Time   `json:"last_activity"`
	Stop           *time.Time  `json:"stop,omitempty"`
	Reason         string      `json:"reason,omitempty"`
	RTT            string      `json:"rtt,omitempty"`
	Uptime         string      `json:"uptime"`
	Idle           string      `json:"idle"`
	Pending        int64       `json:"pending_bytes"`
	InMsgs         int64       `json:"in_msgs"`
	OutMsgs        int64       `json:"out_msgs"`
	InBytes        int64       `json:"in_bytes"`
	OutBytes       int64       `json:"out_bytes"`
	Stalls         int64       `json:"stalls,omitempty"`
	NumSubs        int         `json:"subscriptions"`
	Name           string      `json:"name,omitempty"`
	Lang           string      `json:"lang,omitempty"`
	Version        string      `json:"version,omitempty"`
	TLSVersion     string      `json:"tls_version,omitempty"`
	TLSCipher      string      `json:"tls_cipher_suite,omitempty"`
	TLSPeerCerts   []*PeerCert `json:"tls_peer_certs,omitempty"`
	TLSFirst       bool        `json:"tls_first,omitempty"`
	AuthorizedUser string      `json:"authorized_user,omitempty"`
	Account        string      `json:"account,omitempty"`
	JWT            string      `json:"jwt,omitempty"`
	IssuerKey      string      `json:"issuer_key,omitempty"`
	NameTag        string      `json:"name_tag,omitempty"`
	Tags           []string    `json:"tags,omitempty"`
	Subs           []string    `json:"subscriptions_list,omitempty"`
	SubsDetail     []SubDetail `json:"subscriptions_list_detail,omitempty"`

	rtt  time.Duration
	conn *core.Conn // nil after describe
}

// PeerCert describes a client's certificate.
type PeerCert struct {
	Subject    string `json:"subject,omitempty"`
	SPKISha256 string `json:"spki_sha256,omitempty"`
	CertSha256 string `json:"cert_sha256,omitempty"`
}

// SubDetail is one subscription. [M-3]
type SubDetail struct {
	Account string `json:"account,omitempty"`
	Tag     string `json:"account_tag,omitempty"`
	Subject string `json:"subject"`
	Queue   string `json:"qgroup,omitempty"`
	SID     string `json:"sid"`
	Msgs    uint64 `json:"msgs"`
	Max     uint64 `json:"max,omitempty"`
	CID     uint64 `json:"cid"`
}

// figuresOf returns the fields by which connections are selected and sorted. describe adds the others,
// which cost more, for the connections that are listed.
func figuresOf(c *core.Conn) ConnInfo {
	f := c.Stats()
	ci := ConnInfo{
		CID: c.ID(), Start: c.Start(), LastActivity: f.LastActivity,
		Pending: f.Pending, InMsgs: f.In.Msgs, InBytes: f.In.Bytes, OutMsgs: f.Out.Msgs, OutBytes: f.Out.Bytes,
		Stalls: f.Stalls, NumSubs: c.SubscriptionCount(), rtt: c.RTT(), conn: c,
	}
	if o := c.Connect(); o != nil {
		ci.AuthorizedUser = o.ShownUser()
	}
	if g := c.Grant(); g != nil {
		ci.Account, ci.AuthorizedUser = g.Account.Name(), cmp.Or(g.User, ci.AuthorizedUser)
	}
	return ci
}

// describe fills in the other fields.
func (ci *ConnInfo) describe(now time.Time, subs bool) {
	c := ci.conn
	ci.conn = nil
	ci.Kind, ci.Name, ci.Uptime, ci.Idle = c.Kind().String(), c.Name(), uptime(now.Sub(ci.Start)), uptime(now.Sub(ci.LastActivity))
	if c.Kind().IsClient() {
		ci.Type = c.ClientType()
	}
	ci.IP, ci.Port = c.RemoteHost()
	if ci.rtt > 0 {
		ci.RTT = ci.rtt.String()
	}
	if o := c.Connect(); o != nil {
		ci.Lang, ci.Version = o.Lang, o.Version
	}
	measureRTT(c)
	if g := c.Grant(); g != nil {
		ci.NameTag = g.Account.DisplayName()
		if t := g.Token; t != nil {
			ci.JWT, ci.IssuerKey, ci.Tags = t.JWT, t.Issuer, t.Tags
		}
	}
	ci.TLSFirst = c.TLSFirst()
	if tc, ok := netx.TLS(c.Transport()); ok {
		describeTLS(ci, tc.ConnectionState())
	}
	if !subs {
		return
	}
	for _, s := range c.Subscriptions() {
		ci.SubsDetail = append(ci.SubsDetail, subDetail(s))
	}
	ci.NumSubs = len(ci.SubsDetail)
}

// measureRTT measures the round trip of a connection for the next request of the page.
func measureRTT(c *core.Conn) {
	if o := c.Connect(); o != nil && c.RTT() == 0 && o.Lang != "" { // a client library, not a telnet session
		c.MeasureRTT()
	}
}

func describeTLS(ci *ConnInfo, st tls.ConnectionState) {
	if !st.HandshakeComplete {
		return
	}
	ci.TLSVersion = netx.TLSVersion(st.Version)
	ci.TLSCipher = tls.CipherSuiteName(st.CipherSuite)
	for _, cert := range st.PeerCertificates {
		ci.TLSPeerCerts = append(ci.TLSPeerCerts, peerCert(cert))
	}
}

func peerCert(cert *x509.Certificate) *PeerCert {
	spki := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	whole := sha256.Sum256(cert.Raw)
	return &PeerCert{
		Subject:    cert.Subject.String(),
		SPKISha256: hex.EncodeToString(spki[:]),
		CertSha256: hex.EncodeToString(whole[:]),
	}
}

func subDetail(s *core.Subscription) SubDetail {
	d := SubDetail{Subject: s.Subject(), Queue: s.Queue(), SID: s.SID()}
	d.Msgs, d.Max = s.Counts()
	if c := s.Conn(); c != nil {
		d.CID = c.ID()
	}
	return d
}
