package agreement

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/midge-nats/midge/server"
)

// client is a connection inside the process. It speaks the protocol itself, because the client library keeps timers across
// connections, which bubbles of fake time may not share.
type client struct {
	name, user string
	nc         net.Conn

	mu  sync.Mutex
	got []string // the payloads that have arrived; guarded by mu
}

func connect(t *testing.T, srv *server.Server, user, name string) *client {
	nc, err := srv.InProcessConn()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() }) // the server may have closed it
	c := &client{name: name, user: user, nc: nc}
	go c.readLoop(bufio.NewReader(nc))
	c.send(`CONNECT {"verbose":false,"headers":true,"protocol":1,"echo":true,"name":%q,"user":%q,"pass":"x"}`, name, user)
	return c
}

func (c *client) send(format string, v ...any) {
	_, _ = fmt.Fprintf(c.nc, format+"\r\n", v...) // the read loop sees the end
}

// publish sends a message. Each header is a line without its end.
func (c *client) publish(subject, reply, payload string, headers ...string) {
	if len(headers) == 0 {
		c.send("PUB %s %s %d\r\n%s", subject, reply, len(payload), payload)
		return
	}
	block := "NATS/1.0\r\n" + strings.Join(headers, "\r\n") + "\r\n\r\n"
	c.send("HPUB %s %s %d %d\r\n%s%s", subject, reply, len(block), len(block)+len(payload), block, payload)
}

// take returns the payloads that have arrived since the last call.
func (c *client) take() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	got := c.got
	c.got = nil
	return got
}

func (c *client) readLoop(r *bufio.Reader) {
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		switch f := strings.Fields(line); f[0] {
		case "PING":
			go c.send("PONG")
		case "MSG", "HMSG":
			size, _ := strconv.Atoi(f[len(f)-1]) // the server sends numbers
			header := 0
			if f[0] == "HMSG" {
				header, _ = strconv.Atoi(f[len(f)-2])
			}
			body := make([]byte, size+len("\r\n"))
			if _, err := io.ReadFull(r, body); err != nil {
				return
			}
			c.mu.Lock()
			c.got = append(c.got, string(body[header:size]))
			c.mu.Unlock()
		}
	}
}
