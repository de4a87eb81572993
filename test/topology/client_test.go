package topology

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"

	"github.com/midge-nats/midge/trace"
)

// client is a connection inside the process. It speaks the protocol itself:
// the client library keeps timers across connections, which bubbles of fake
// time may not share.
type client struct {
	name    string
	account string
	node    *node
	nc      net.Conn
	subs    map[int]*subscription
	next    int // the next subscription id

	mu     sync.Mutex // guards the fields below
	got    []delivery
	errors []string
}

// subscription is one of a client's.
type subscription struct {
	client  *client
	sid     int
	subject string
	queue   string
}

func (s *subscription) String() string {
	return fmt.Sprintf("%s#%d %s %s", s.client.name, s.sid, s.subject, s.queue)
}

// delivery is a message that came.
type delivery struct {
	sid     int
	payload string
	header  string
}

func open(n *node, account, name string) (*client, error) {
	nc, err := n.srv.InProcessConn()
	if err != nil {
		return nil, err
	}
	c := &client{name: name, account: account, node: n, nc: nc, subs: make(map[int]*subscription), next: 1}
	go c.readLoop(bufio.NewReader(nc))
	c.say("CONNECT {\"verbose\":false,\"headers\":true,\"protocol\":1,\"echo\":true,\"name\":%q,\"user\":%q,\"pass\":\"x\"}", name, account)
	return c, nil
}

// say sends lines. A server that has stopped does not hear them.
func (c *client) say(format string, v ...any) {
	_, _ = fmt.Fprintf(c.nc, format+"\r\n", v...) // the read loop sees the end
}

func (c *client) subscribe(subject, queue string) *subscription {
	s := &subscription{client: c, sid: c.next, subject: subject, queue: queue}
	c.next++
	c.subs[s.sid] = s
	c.say("SUB %s %s %d", subject, queue, s.sid)
	return s
}

func (c *client) unsubscribe(sid int) {
	delete(c.subs, sid)
	c.say("UNSUB %d", sid)
}

// publish sends a message, with a trace to dest unless that is empty.
func (c *client) publish(subject, dest, payload string) {
	if dest == "" {
		c.say("PUB %s %d\r\n%s", subject, len(payload), payload)
		return
	}
	header := "NATS/1.0\r\n" + trace.DestHeader + ": " + dest + "\r\n\r\n"
	c.say("HPUB %s %d %d\r\n%s%s", subject, len(header), len(header)+len(payload), header, payload)
}

// take returns what has come since the last call.
func (c *client) take() []delivery {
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
		f := strings.Fields(line)
		switch f[0] {
		case "PING":
			c.say("PONG")
		case "-ERR":
			c.mu.Lock()
			c.errors = append(c.errors, strings.TrimSpace(line))
			c.mu.Unlock()
		case "MSG", "HMSG":
			if !c.receive(f, r) {
				return
			}
		}
	}
}

// receive reads the payload that follows a control line, whose fields are f: MSG subject sid [reply] size. HMSG also
// has the header size before the total size.
func (c *client) receive(f []string, r io.Reader) bool {
	size, _ := strconv.Atoi(f[len(f)-1]) // malformed numbers are covered by the parser's tests
	body := make([]byte, size+2)
	if _, err := io.ReadFull(r, body); err != nil {
		return false
	}
	body = body[:size]
	sid, _ := strconv.Atoi(f[2])
	d := delivery{sid: sid}
	if f[0] == "HMSG" {
		n, _ := strconv.Atoi(f[len(f)-2])
		d.header, body = string(body[:n]), body[n:]
	}
	d.payload = string(bytes.Clone(body))
	c.mu.Lock()
	c.got = append(c.got, d)
	c.mu.Unlock()
	return true
}
