package client

import (
	"sync"

	"github.com/midge-nats/midge/protocol"
)

// infoLine is an INFO and the buffer for its line. It is pooled: each client is sent two on
// connecting, and thousands may connect at once.
type infoLine struct {
	protocol.Info
	line []byte
}

var infos = sync.Pool{New: func() any { return new(infoLine) }}

// newInfo returns the server's INFO for this client. The caller must free it.
func (c *Conn) newInfo() *infoLine {
	s := c.server.Settings()
	i := infos.Get().(*infoLine)
	c.server.info(&i.Info)
	i.Proto = 1
	i.Headers = !s.NoHeaders
	i.MaxPayload = c.conn.MaxPayload()
	i.ClientID = c.conn.ID()
	if i.ClientIP = ""; c.proxy == nil || c.proxy.Decided() { // [V-20]
		i.ClientIP, _ = c.conn.RemoteHost()
	}
	i.Nonce = c.conn.Nonce()
	i.AuthRequired = s.AuthRequired && !s.DefaultUser
	if s.TLS != nil {
		i.TLSRequired = !s.AllowNonTLS
		i.TLSAvailable = s.AllowNonTLS
		i.TLSVerify = s.TLS.ClientAuth == requireCert
	}
	return i
}

// text returns the line to send, which is valid until free.
func (i *infoLine) text() []byte {
	i.line = i.Append(i.line[:0])
	return i.line
}

// free returns the INFO to the pool; neither it nor its line may be used afterwards.
func (i *infoLine) free() { infos.Put(i) }
