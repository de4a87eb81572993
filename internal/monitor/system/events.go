package system

import (
	"time"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/protocol"
	"github.com/nats-io/nuid"
)

// The types of events.
const (
	typeConnect      = "io.nats.server.advisory.v1.client_connect"
	typeDisconnect   = "io.nats.server.advisory.v1.client_disconnect"
	typeAccountConns = "io.nats.server.advisory.v1.account_connections"
)

// ClientInfo describes a client in events.
type ClientInfo struct {
	Start      *time.Time     `json:"start,omitempty"`
	Host       string         `json:"host,omitempty"`
	ID         uint64         `json:"id,omitempty"`
	Account    string         `json:"acc,omitempty"`
	User       string         `json:"user,omitempty"`
	Name       string         `json:"name,omitempty"`
	Lang       string         `json:"lang,omitempty"`
	Version    string         `json:"ver,omitempty"`
	RTT        *time.Duration `json:"rtt,omitempty"`
	Stop       *time.Time     `json:"stop,omitempty"`     // when the connection was closed
	NameTag    string         `json:"name_tag,omitempty"` // the account's display name
	Kind       string         `json:"kind,omitempty"`
	ClientType string         `json:"client_type,omitempty"`
	ClientID   string         `json:"client_id,omitempty"` // set only for MQTT clients
	JWT        string         `json:"jwt,omitempty"`
	IssuerKey  string         `json:"issuer_key,omitempty"`
	Tags       []string       `json:"tags,omitempty"`
}

func clientInfo(c *core.Conn) *ClientInfo {
	start := c.StartTime().UTC()
	ci := &ClientInfo{Start: &start, ID: c.ID(), Name: redact.Truncate(c.Name()), Kind: c.Kind().String()}
	if c.Kind().IsClient() {
		ci.ClientType, ci.ClientID = c.ClientType(), redact.Truncate(c.MQTTClientID())
	}
	ci.Host, _ = c.RemoteHost()
	ci.Lang, ci.Version = c.ShownSoftware()
	if g := c.Grant(); g == nil {
		// Do not include the JWT that the client sent in CONNECT. Even if this server rejected it, it may be a bearer
		// token that is valid on another server or at a later time.
		ci.User = c.ShownUser()
	} else {
		ci.Account = g.Account.Name()
		ci.User = g.User
		ci.NameTag = g.Account.DisplayName()
		if t := g.Token; t != nil {
			ci.JWT = t.JWT
			ci.IssuerKey = t.Issuer
			ci.Tags = t.Tags
		}
	}
	return ci
}

// newEvent returns a new event of type typ with the fields common to all events.
func (s *System) newEvent(typ string) envelope {
	return envelope{"type": typ, "id": nuid.Next(), "timestamp": time.Now().UTC(), "server": s.serverInfoJSON()}
}

// Opened publishes the connect event for a client or leafnode, and the account's new connection count. For an
// outgoing leafnode connection to a hub, it publishes only the count. [M-8]
func (s *System) Opened(c *core.Conn) {
	acc := c.Account()
	s.publishConnCounts(acc)
	if c.Kind().IsSpoke() {
		return
	}
	subject := "$SYS.ACCOUNT." + acc.Name() + ".CONNECT"
	if !s.hasInterest(subject) {
		return
	}
	ci := clientInfo(c) // now, so that the queued event does not keep the connection in memory
	s.publish(subject, func() any {
		e := s.newEvent(typeConnect)
		e["client"] = ci
		return e
	})
}

// LeftAccount publishes the connection count of acc after a connection has left it without closing. [M-8]
func (s *System) LeftAccount(acc *core.Account) { s.publishConnCounts(acc) }

// Closed publishes that a client or leafnode has disconnected, or failed to
// authenticate. [M-8]
func (s *System) Closed(c *core.Conn, reason protocol.CloseReason) {
	if !c.Kind().IsClient() && !c.Kind().IsLeafnode() {
		return
	}
	s.departedUsers.add(c.Grant(), reason)
	acc := c.Account()
	name := core.GlobalAccount
	if acc != nil {
		name = acc.Name()
		s.publishConnCounts(acc)
	}
	publish := func(subject string) {
		if s.hasInterest(subject) {
			s.publish(subject, s.disconnectEvent(c, reason.String()))
		}
	}
	if reason == protocol.AuthenticationFailure {
		publish("$SYS.SERVER." + s.id + ".CLIENT.AUTH.ERR")
	}
	if acc != nil || (reason == protocol.AuthenticationFailure && c.Kind().IsClient()) {
		publish("$SYS.ACCOUNT." + name + ".DISCONNECT")
	}
}

// PublishCalloutRefusal publishes an event saying why the auth callout rejected a client. The event is published in
// acc, the service's account; all other events go to the system account. [M-8] [M-20]
func (s *System) PublishCalloutRefusal(acc *core.Account, c *core.Conn, reason string) {
	const subject = "$SYS.ACCOUNT.CLIENT.AUTH.ERR"
	if acc.HasInterest([]byte(subject)) {
		newBody := s.disconnectEvent(c, reason)
		s.jobs.Push(func(p *core.Publisher) { s.sendEvent(p, acc, subject, newBody()) })
	}
}

// disconnectEvent returns a function that builds the event for the end of c. The function may wait in a queue, so it
// does not refer to c.
func (s *System) disconnectEvent(c *core.Conn, reason string) func() any {
	ci := clientInfo(c)
	f := c.Stats()
	now := time.Now().UTC()
	ci.Stop = &now
	if ci.Account == "" && c.Kind().IsClient() {
		ci.Account = core.GlobalAccount // the client never authenticated, so it has no account
	} else if ci.Account == "" {
		ci.Account = "N/A"
	}
	if rtt := c.RTT(); rtt > 0 {
		ci.RTT = &rtt
	}
	return func() any {
		e := s.newEvent(typeDisconnect)
		e["client"], e["reason"] = ci, reason
		e["sent"] = monitor.DataStats{Msgs: f.In.Msgs, Bytes: f.In.Bytes}
		e["received"] = monitor.DataStats{Msgs: f.Out.Msgs, Bytes: f.Out.Bytes}
		return e
	}
}

// publishConnCounts publishes an account's connection count on two subjects: the event's legacy subject and its current
// one.
func (s *System) publishConnCounts(acc *core.Account) {
	old, now := "$SYS.SERVER.ACCOUNT."+acc.Name()+".CONNS", "$SYS.ACCOUNT."+acc.Name()+".SERVER.CONNS"
	if !s.hasInterest(old) && !s.hasInterest(now) {
		return
	}
	// Read the statistics here, because the event is encoded later on another goroutine.
	s.connCountsMu.Lock()
	defer s.connCountsMu.Unlock()
	st := monitor.AccountStatOf(acc)
	tell := func() any { return s.connsEvent(st) }
	s.publish(old, tell)
	s.publish(now, tell)
}

// connsEvent returns the event that reports an account's connection count and traffic.
func (s *System) connsEvent(st *monitor.AccountStat) any {
	e := s.newEvent(typeAccountConns)
	e["acc"] = st.Account
	e["name"] = st.Name
	e["conns"] = st.Conns
	e["leafnodes"] = st.Leafs
	e["total_conns"], e["num_subscriptions"] = st.TotalConns, st.NumSubs
	e["sent"] = st.Sent
	e["received"] = st.Received
	e["slow_consumers"] = st.SlowConsumers
	return e
}
