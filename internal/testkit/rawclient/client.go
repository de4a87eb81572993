// Package rawclient is a minimal NATS client for tests of whole servers. It collects all that it receives. Unlike
// nats.go, it shares no timers between connections, so bubbles of fake time may use it in parallel.
package rawclient

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
)

// flushTimeout only catches a server that hangs.
const flushTimeout = 20 * time.Second

// Msg is a message that has arrived.
type Msg struct{ Subject, SID, Reply, Payload string }

// Client is one connection.
type Client struct {
	nc         net.Conn
	goroutines group.Group
	pongs      chan struct{} // closed when the connection has ended

	mu   sync.Mutex // guards the fields below
	msgs []Msg
	errs []string
}

// Connect logs in on nc. It does not wait for the server's response.
func Connect(nc net.Conn, name, user, password string) *Client {
	c := &Client{nc: nc, pongs: make(chan struct{}, 1)}
	c.goroutines.Go("read", c.readLoop)
	c.Send(`CONNECT {"verbose":false,"headers":true,"protocol":1,"echo":true,"name":%q,"user":%q,"pass":%q}`, name, user, password)
	return c
}

// Close closes the connection, and waits for the client's goroutines.
func (c *Client) Close() {
	_ = c.nc.Close() // the server may have closed it
	c.goroutines.Wait()
}

// Send formats a line and adds its end. It has no effect once the connection has ended.
func (c *Client) Send(format string, v ...any) {
	_, _ = fmt.Fprintf(c.nc, format+"\r\n", v...) // the read loop sees the end
}

// Publish sends a message. Each header is a line without its end.
func (c *Client) Publish(subject, reply, payload string, headers ...string) {
	if len(headers) == 0 {
		c.Send("PUB %s %s %d\r\n%s", subject, reply, len(payload), payload)
		return
	}
	block := "NATS/1.0\r\n" + strings.Join(headers, "\r\n") + "\r\n\r\n"
	c.Send("HPUB %s %s %d %d\r\n%s%s", subject, reply, len(block), len(block)+len(payload), block, payload)
}

// Flush waits until the server has processed all that was sent, and what it had for this client has arrived.
func (c *Client) Flush() error {
	c.Send("PING")
	select {
	case _, isOpen := <-c.pongs:
		if !isOpen {
			return errors.New("the server has closed the connection")
		}
		return nil
	case <-time.After(flushTimeout):
		return fmt.Errorf("no PONG within %v", flushTimeout)
	}
}

// TakeMsgs returns the messages that have arrived since the last call.
func (c *Client) TakeMsgs() []Msg {
	c.mu.Lock()
	defer c.mu.Unlock()
	msgs := c.msgs
	c.msgs = nil
	return msgs
}

// TakeErrors returns the -ERR lines that have arrived since the last call.
func (c *Client) TakeErrors() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	errs := c.errs
	c.errs = nil
	return errs
}

func (c *Client) readLoop() {
	defer close(c.pongs)
	r := bufio.NewReader(c.nc)
	for {
		line, err := r.ReadString('\n')
		if err != nil {
			return
		}
		line = strings.TrimSpace(line)
		switch op, _, _ := strings.Cut(line, " "); op {
		case "PING":
			c.goroutines.Go("pong", func() { c.Send("PONG") }) // a pipe has no buffer, and the server may be writing
		case "PONG":
			c.pongs <- struct{}{}
		case "-ERR":
			c.mu.Lock()
			c.errs = append(c.errs, line)
			c.mu.Unlock()
		case "MSG", "HMSG":
			m, err := readMsg(r, strings.Fields(line))
			if err != nil {
				return
			}
			c.mu.Lock()
			c.msgs = append(c.msgs, m)
			c.mu.Unlock()
		}
	}
}

// readMsg reads the message after a control line with the given fields: MSG subject sid [reply] size. HMSG also has the
// size of the headers before the total size.
func readMsg(r io.Reader, fields []string) (Msg, error) {
	takeSize := func() int {
		size, _ := strconv.Atoi(fields[len(fields)-1]) // the server sends numbers
		fields = fields[:len(fields)-1]
		return size
	}
	size, headerSize := takeSize(), 0
	if fields[0] == "HMSG" {
		headerSize = takeSize()
	}
	body := make([]byte, size+len("\r\n"))
	if _, err := io.ReadFull(r, body); err != nil {
		return Msg{}, err
	}
	m := Msg{Subject: fields[1], SID: fields[2], Payload: string(body[headerSize:size])}
	if len(fields) > 3 {
		m.Reply = fields[3]
	}
	return m, nil
}
