package core

import (
	"fmt"
	"net"
	"strings"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/base/redact"
)

// setLogPrefix sets how log lines name the connection: by its address and id, and after
// CONNECT also by its software, account and user. [C-14]
func (c *Conn) setLogPrefix() {
	remote := "pipe"
	if c.nc != nil && c.nc.RemoteAddr() != nil {
		remote = c.nc.RemoteAddr().String()
	}
	if client := netx.ForwardedFor(c.nc); client != "" {
		remote = client + "/" + remote
	}
	kind := kindInfo[c.Kind()].prefix
	if netx.IsWebSocket(c.nc) {
		kind = kindInfo[c.Kind()].web
	}
	if c.mqtt != nil {
		kind = "mid"
	}
	prefix := fmt.Sprintf("%s - %s:%d", remote, kind, c.id)
	if s := c.clientDescription(); s != "" {
		prefix += fmt.Sprintf(" - %q", s)
	}
	if g := c.grant.Load(); g != nil && g.User != "" {
		prefix += fmt.Sprintf(" - %q", g.Account.name+"/user:"+redact.Truncate(g.User))
	}
	c.logPrefix.Store(&prefix)
}

// clientDescription returns the client's version, language and name from CONNECT, joined by colons. It returns "" for a
// link, and before CONNECT. For an MQTT client it returns the client ID.
func (c *Conn) clientDescription() string {
	if c.mqtt != nil {
		return redact.Truncate(c.Name())
	}
	o := c.connect.Load()
	if o == nil || !c.Kind().IsClient() {
		return ""
	}
	var words []string
	lang, version := c.ShownSoftware()
	if version != "" {
		words = append(words, "v"+version)
	}
	for _, w := range []string{lang, redact.Truncate(c.broker.ShownName(o.Name, o))} {
		if w != "" {
			words = append(words, w)
		}
	}
	return strings.Join(words, ":")
}

// ClientType returns the connection's transport as monitoring and events report it: "mqtt", "websocket" or "nats".
func (c *Conn) ClientType() string {
	if c.mqtt != nil {
		return "mqtt"
	}
	if netx.IsWebSocket(c.Transport()) {
		return "websocket"
	}
	return "nats"
}

// RemoteHost returns the peer's address and port; "" and 0 for a connection
// within the process.
func (c *Conn) RemoteHost() (host string, port int) {
	if a, ok := c.Transport().RemoteAddr().(*net.TCPAddr); ok {
		return a.IP.String(), a.Port
	}
	return "", 0
}
