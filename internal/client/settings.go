package client

import (
	"crypto/tls"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// Settings is the part of the server's configuration that applies to clients. It is immutable: a reload replaces the
// whole value.
type Settings struct {
	MaxPayload      int64 // maximum bytes of headers plus payload in a message; negative means unlimited
	MaxControlLine  int   // maximum length of a protocol control line, in bytes
	MaxConnectLine  int   // maximum length of the CONNECT line, in bytes
	MaxPending      int64 // maximum number of bytes queued for one client
	MaxSubs         int   // maximum subscriptions per connection; 0 means unlimited
	MaxSubTokens    int   // maximum tokens in a subscription's subject; 0 means unlimited
	WriteDeadline   time.Duration
	RetryWrites     bool // do not disconnect a client after a write timeout if the write made progress
	PingInterval    time.Duration
	MaxPingsOut     int  // maximum number of outstanding PINGs
	NoEarlyPing     bool // wait a full PingInterval before the first PING
	NoHeaders       bool // disable support for message headers
	AuthRequired    bool // CONNECT must carry credentials
	HasNoAuthUser   bool // no_auth_user is configured: clients without credentials log in as that user
	ConnectOptional bool // a client may begin without CONNECT, even though AuthRequired is set
	AuthTimeout     time.Duration
	SendNonce       bool // INFO carries a nonce for the client to sign
	TLS             *tls.Config
	TLSTimeout      time.Duration
	AllowNonTLS     bool // TLS is offered, not required
	// HandshakeFirst makes the TLS handshake precede INFO. If TLSFallback is set, the server waits only that long for
	// the handshake to begin, and then sends INFO unencrypted. [P-25]
	HandshakeFirst      bool
	TLSFallback         time.Duration     // how long HandshakeFirst waits before sending INFO unencrypted
	MaxTLSHandshakeRate int64             // maximum TLS handshakes per second; 0 means unlimited
	ProtocolLog         *core.ProtocolLog // how operations are logged; nil disables the protocol log
	// HandshakeFailed, if not nil, is called with the error of a TLS handshake.
	HandshakeFailed func(c *core.Conn, err error)
}
