//go:build unix

package server_test

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/server"
)

func TestShutdownClosesSyslog(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	s := newUnstartedServer(t, server.Options{RemoteSyslog: "tcp://" + l.Addr().String()})
	s.ConfigureLogger()
	c, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	s.Start()
	s.Shutdown()
	if err := c.SetReadDeadline(time.Now().Add(5 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(c); err != nil || !strings.Contains(string(text), "Server Exiting..") {
		t.Errorf("read %q, %v; want the whole log and the end of the connection", text, err)
	}
}
