package link

// This file says why a link is down. [I-24]

import (
	"os"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/recent"
	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// Cause is why a link is down. Its texts are fixed, so any user may see them.
type Cause struct{ Text, Remedy string }

// The causes.
var (
	causeUntried     = Cause{"the first attempt to connect has not ended", "check the address, and the network to it"}
	causeUnreachable = Cause{"it cannot be reached", "start the other server, or correct its address"}
	causeClosed      = Cause{"the connection has closed", "look for the reason in the log of the other server"}
	causeHandshake   = Cause{"the handshake has failed", "check the port, that both servers or neither use TLS on it, and the log of the other server"}
	causeRefused     = Cause{
		"one server rejects the other", "correct what the error names, with a restart if a reload refuses the change; the logs of both servers have it too",
	}
	causeSilent = Cause{
		"the port accepts the connection but does not answer", "check whether the other server is stalled; if not, check the port and handshake_first",
	}
	causeAccountFull = Cause{
		"the account has reached its limit of leafnode connections", "raise max_leafnodes of the hub's account, or the leafnode limit in its JWT",
	}
	causeTLS         = Cause{"the TLS handshake has failed", "check that both servers use TLS, and that each trusts the other's certificate and its names"}
	causeLogin       = Cause{"the credentials are refused", "give the dialing server credentials that the other one accepts, for the right account"}
	causeAccount     = Cause{"its account does not exist", "define the account, or correct its name"}
	causeClusterName = Cause{"the cluster names differ", "give all servers of the cluster the same cluster name, and restart those that change"}
	causeSameCluster = Cause{"leafnode and hub have the same cluster name", "give the leafnode another cluster name, and restart it"}
	causeServerName  = Cause{"two servers have the same name", "give each server its own server_name, and restart those that change"}
	causeWrongPort   = Cause{
		"the port does not answer as this kind of link does",
		"dial the port of the other server's cluster, gateway or leafnodes block, with the same handshake_first",
	}
	causeGateway = Cause{
		"the gateway's name or port is not the expected one",
		"check the names and addresses in the gateway blocks of both clusters, and reject_unknown_cluster; restart the servers that change",
	}
)

// IsGone reports whether the other server is gone, rather than that one refuses the other.
func (c Cause) IsGone() bool { return c == causeUnreachable || c == causeClosed }

// causesByReason has the close reasons that point to a fault in a configuration.
var causesByReason = map[protocol.CloseReason]Cause{
	protocol.TLSHandshakeFailure: causeTLS, protocol.AuthenticationFailure: causeLogin, protocol.MissingAccount: causeAccount,
	protocol.ClusterNameConflict: causeClusterName, protocol.ClusterNamesIdentical: causeSameCluster, protocol.DuplicateServerName: causeServerName,
	protocol.WrongPort: causeWrongPort, protocol.WrongGateway: causeGateway,
	protocol.MinimumVersionRequired: causeRefused, protocol.MaxAccountConnectionsExceeded: causeAccountFull,
}

// causesByError has parts of the errors with which other servers refuse a connection. The first match counts.
var causesByError = []struct {
	part  string
	cause Cause
}{
	{protocol.ErrAuthorization.Text, causeLogin}, {"Authentication Expired", causeLogin}, {"Authentication Revoked", causeLogin},
	{"same cluster name", causeSameCluster}, {"Rejecting connection, cluster name", causeClusterName},
	{"Connection to gateway", causeGateway}, {"remote error: tls", causeTLS}, {protocol.ErrMaxAccountConnections.Text, causeAccountFull},
}

// peerErrorPrefix marks a close detail that the other server has sent.
const peerErrorPrefix = "the other server says: "

// RecordPeerError keeps the text of an -ERR after which the connection ends.
func RecordPeerError(c *core.Conn, text string) {
	c.SetCloseDetail(peerErrorPrefix + strings.Trim(text, "'"))
}

// Failure is how an attempt to connect, or the connection that it made, has ended.
type Failure struct {
	Cause
	// Detail is the error. It may have names and addresses from the configuration, and is only for system users.
	Detail string
	// Since is when the link was lost. It is zero if that is not known.
	Since time.Time
}

// Following gives f the time of the failure before it, unless the link was up in between. last may be nil.
func (f *Failure) Following(last *Failure) *Failure {
	if f.Since.IsZero() && last != nil {
		f.Since = last.Since
	}
	return f
}

// NewDialFailure returns the Failure for a server that could not be dialed.
func NewDialFailure(err error) *Failure { return newFailure(causeUnreachable, err.Error()) }

// NewAccountFailure returns the Failure for a leafnode remote whose local account cannot be found.
func NewAccountFailure(err error) *Failure { return newFailure(causeAccount, err.Error()) }

// NewServerNameFailure returns the Failure for a server that has this server's name. It closes the connection without
// an error.
func NewServerNameFailure(name string) *Failure { return newFailure(causeServerName, name) }

func newFailure(cause Cause, detail string) *Failure {
	return &Failure{Cause: cause, Detail: redact.Truncate(redact.Text(detail))}
}

// NewCloseFailure returns the Failure for a closed connection. wasUp tells whether its handshake was complete.
func NewCloseFailure(c *core.Conn, wasUp bool) *Failure {
	f := explainClosing(c, wasUp)
	if wasUp {
		f.Since = c.LostAt()
	}
	return f
}

func explainClosing(c *core.Conn, wasUp bool) *Failure {
	reason, _ := c.Closed()
	detail := c.CloseDetail()
	if reason == protocol.WrongPort && strings.Contains(detail, os.ErrDeadlineExceeded.Error()) {
		return newFailure(causeSilent, detail)
	}
	if cause, ok := causesByReason[reason]; ok {
		return newFailure(cause, detail)
	}
	for _, e := range causesByError {
		if strings.Contains(detail, e.part) {
			return newFailure(e.cause, detail)
		}
	}
	if detail == "" && reason != protocol.ClientClosed && reason != protocol.DuplicateRoute {
		detail = reason.String()
	}
	switch {
	case strings.HasPrefix(detail, peerErrorPrefix):
		return newFailure(causeRefused, detail)
	case wasUp:
		return newFailure(causeClosed, detail)
	}
	return newFailure(causeHandshake, detail)
}

// Outage is a link that is down.
type Outage struct {
	Peer string // the other server's address or host, or the name of its cluster; never credentials
	Failure
}

// NewOutage returns the Outage of a link whose latest attempt has ended in f. f is nil if no attempt has ended yet.
func NewOutage(peer string, f *Failure) Outage {
	if f == nil {
		f = &Failure{Cause: causeUntried}
	}
	return Outage{peer, *f}
}

const (
	// refusalAge is how long a refusal is reported. It exceeds the longest pause between a server's attempts.
	refusalAge  = time.Minute
	maxRefusals = 16
)

// refusal is a connection that another server has dialed, and this one has refused.
type refusal struct {
	Outage
	kind core.Kind
	time time.Time
}

// RecordRefusal remembers an accepted connection that has closed before its handshake was complete, if this server has
// refused it.
func (a *Acceptor) RecordRefusal(c *core.Conn) {
	reason, _ := c.Closed()
	if _, isFault := causesByReason[reason]; !isFault || (reason == protocol.TLSHandshakeFailure && c.CloseDetail() == "") { // a port scan has none
		return
	}
	host, _ := c.RemoteHost()
	r := refusal{NewOutage(host, NewCloseFailure(c, false)), c.Kind(), time.Now()}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refusals = slices.DeleteFunc(a.refusals, func(o refusal) bool { return o.Peer == r.Peer && o.Cause == r.Cause })
	a.refusals = recent.Append(a.refusals, r, maxRefusals)
}

// ListRefusals returns the connections of other servers that this one has refused within the last minute, unless their
// host has connected since. If that was another server of the host, the next attempt brings the refusal back.
func (a *Acceptor) ListRefusals() (list []Outage) {
	a.mu.Lock()
	refusals := slices.Clone(a.refusals)
	a.mu.Unlock()
	refusals = slices.DeleteFunc(refusals, func(r refusal) bool { return time.Since(r.time) >= refusalAge })
	a.broker.EachConn(func(c *core.Conn) bool {
		if c.Kind().IsLink() && c.IsEstablished() {
			host, _ := c.RemoteHost()
			refusals = slices.DeleteFunc(refusals, func(r refusal) bool {
				return r.kind == c.Kind() && r.Peer == host && c.StartTime().After(r.time)
			})
		}
		return len(refusals) > 0
	})
	for _, r := range refusals {
		list = append(list, r.Outage)
	}
	return list
}
