package model_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/midge-nats/midge/server"
)

// waitTimeout is how long a response may take before the test gives up.
const waitTimeout = 20 * time.Second

// client is the client's end of an in-memory connection. It collects everything that it receives.
type client struct {
	conn  net.Conn
	pongs chan struct{}

	mu   sync.Mutex // guards the fields below
	msgs []received
	errs []string
}

// received is a message as it came.
type received struct{ sid, subject, reply string }

func dial(t *testing.T, srv *server.Server, name string) *client {
	t.Helper()
	conn, err := srv.InProcessConn()
	if err != nil {
		t.Fatal(err)
	}
	c := &client{conn: conn, pongs: make(chan struct{}, 1)}
	go c.read()
	c.send(t, fmt.Sprintf(`CONNECT {"verbose":false,"protocol":1,"headers":true,"user":%q,"pass":"pw"}`+"\r\n", name))
	c.flush(t)
	return c
}

func (c *client) send(t *testing.T, text string) {
	t.Helper()
	if _, err := io.WriteString(c.conn, text); err != nil {
		t.Fatal(err)
	}
}

// flush waits until the server has done all it was sent, and what it had for
// this client has come.
func (c *client) flush(t *testing.T) {
	t.Helper()
	c.send(t, "PING\r\n")
	select {
	case _, open := <-c.pongs:
		if !open {
			t.Fatal("the server closed the connection")
		}
	case <-time.After(waitTimeout):
		t.Fatal("no PONG")
	}
}

// take returns what has come since the last call.
func (c *client) take() ([]received, []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	msgs, errs := c.msgs, c.errs
	c.msgs, c.errs = nil, nil
	return msgs, errs
}

// read collects until the connection ends.
func (c *client) read() {
	defer close(c.pongs)
	r := bufio.NewReader(c.conn)
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		f := strings.Fields(line)
		switch {
		case len(f) == 0:
		case f[0] == "PONG":
			c.pongs <- struct{}{}
		case f[0] == "-ERR":
			c.mu.Lock()
			c.errs = append(c.errs, strings.TrimSpace(line))
			c.mu.Unlock()
		case f[0] == "MSG" || f[0] == "HMSG":
			if !c.message(r, f) {
				return
			}
		}
	}
}

// message takes a message whose control line has come.
func (c *client) message(r *bufio.Reader, f []string) bool {
	size, err := strconv.Atoi(f[len(f)-1])
	if err != nil {
		return false
	}
	if _, err := r.Discard(size + len("\r\n")); err != nil {
		return false
	}
	m := received{sid: f[2], subject: f[1]}
	if bare := map[string]int{"MSG": 4, "HMSG": 5}[f[0]]; len(f) > bare {
		m.reply = f[3]
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.msgs = append(c.msgs, m)
	return true
}
