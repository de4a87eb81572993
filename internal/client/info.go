package client

import (
	"sync"

	"github.com/midge-nats/midge/protocol"
)

// infoLine is an INFO message with a buffer for its encoded line. Values are pooled, because each client is sent two
// INFOs when it connects, and thousands of clients may connect at once.
type infoLine struct {
	protocol.Info
	encoded []byte
}

var infoPool = sync.Pool{New: func() any { return new(infoLine) }}

// newInfo returns the server's INFO for this client. The caller must call free on the result.
func (c *Conn) newInfo() *infoLine {
	s := c.server.Settings()
	i := infoPool.Get().(*infoLine)
	c.server.fillInfo(&i.Info)
	i.Proto = 1
	i.Headers = !s.NoHeaders
	i.MaxPayload = c.conn.MaxPayload()
	i.ClientID = c.conn.ID()
	// Behind a proxy, the client's IP address is not known until the PROXY header has been read. [V-20]
	i.ClientIP = ""
	if c.proxy == nil || c.proxy.HeaderDone() {
		i.ClientIP, _ = c.conn.RemoteHost()
	}
	i.Nonce = c.conn.Nonce()
	i.AuthRequired = s.AuthRequired && !s.HasNoAuthUser
	if s.TLS != nil {
		i.TLSAvailable = s.AllowNonTLS || c.inProcess
		i.TLSRequired = !i.TLSAvailable
		i.TLSVerify = s.TLS.ClientAuth == requireVerifiedClientCert
	}
	return i
}

// encode returns the encoded INFO line, which is valid until free is called.
func (i *infoLine) encode() []byte {
	i.encoded = i.Append(i.encoded[:0])
	return i.encoded
}

// free returns the INFO to the pool; neither it nor its line may be used afterwards.
func (i *infoLine) free() { infoPool.Put(i) }
