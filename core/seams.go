package core

import "github.com/midge-nats/midge/protocol"

// Peer is the protocol's half of a connection. It brings the parser, and may replace the
// format of messages with [Conn.SetFormat]; peers that speak NATS use [Operations].
type Peer interface {
	// Process handles all complete input in buf, on the connection's read loop. It returns the number
	// of bytes used and how many more it needs; buf is valid only during the call. An error closes the
	// connection, and is sent first if it is a *protocol.Error.
	Process(buf []byte) (used, need int, err error)
	// Regrant replaces the user's permissions and limits, in the same account.
	Regrant(g *Grant)
	// Closed is called once, after the connection's subscriptions are gone.
	Closed(reason protocol.CloseReason)
}

// SubscriptionObserver is notified of every subscription, including those that links hold:
// leafnodes are sent some of them.
type SubscriptionObserver interface {
	// SubscriptionChanged is called when the member count of s changes by by: by its whole weight when
	// it begins or ends. It is called under the account's interest lock, so implementations queue
	// bytes and return.
	SubscriptionChanged(s *Subscription, by int32)
}

// LinkStyle writes the control line of a message for one link.
type LinkStyle func(dst []byte, m *protocol.LinkMsg) []byte

// Gateways carries messages to other clusters. Nil when none are configured.
type Gateways interface {
	// AddTargets calls p.AddTarget for each other cluster with interest in m, except
	// for the queue groups already served here.
	AddTargets(p *Publisher, m *Msg, served []string)
	// ForwardReply sends m, whose subject is a mapped reply, on its way back, or
	// delivers it if this is where it was going. [gateway.md 8.3]
	ForwardReply(p *Publisher, m *Msg) bool
	// HasInterest reports whether anybody in another cluster listens to a subject.
	HasInterest(acc *Account, subject []byte) bool
	// HasSubscription reports whether another cluster has a subscription to exactly
	// this subject: in the queue group, or a plain one if queue is empty.
	HasSubscription(acc *Account, subject []byte, queue string) bool
}

// Authenticator turns a CONNECT into a Grant.
type Authenticator interface {
	// Authenticate runs on the connection's read loop and may block on it.
	// An error that is a *protocol.Error is sent to the peer; for any other it
	// gets an authorization violation. [P-21]
	Authenticate(c *Conn, req *protocol.Connect) (*Grant, error)
}

// Events is notified when connections open and close, for advisories and monitoring.
type Events interface {
	// Opened is called when a connection has its grant.
	Opened(c *Conn)
	// Left is called when a connection moves from acc to another account.
	Left(acc *Account)
	// Closed is called once for each connection that NewConn made, at the end of its
	// cleanup.
	Closed(c *Conn, reason protocol.CloseReason)
}

// Latencies receives the latencies of services whose exports ask for them. It is called
// on a publisher's goroutine, or on one of its own without any lock, and must not block.
//
type Latencies interface {
	// Measured is called when a request that this server measures has ended.
	Measured(m *Measurement)
	// Timed is called when a client of this server has responded to a request that another server measures.
	Timed(a *TimedAnswer)
}

// MsgHandler receives messages for an internal subscription, inline, on the
// publisher's goroutine. It must copy what it keeps and must not block. It
// reports whether it took the message.
type MsgHandler func(p *Publisher, sub *Subscription, m *Msg) (delivered bool)

// Worker is work that a publisher defers to the end of its batch.
type Worker interface {
	// Work is called once, on the goroutine of the publisher that deferred it, after everything that
	// the batch queued has been sent. It must not block.
	Work()
}

// Logger is the part of a log that core needs.
type Logger interface {
	Noticef(format string, v ...any)
	Warnf(format string, v ...any)
	Errorf(format string, v ...any)
	Debugf(format string, v ...any)
	Tracef(format string, v ...any)
}
