package simulation

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"regexp"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/simnet"
)

// The fake clock stands still while a goroutine waits for a sync.Mutex, and nats.go holds one in three places while it
// waits for the network. This file times a client's bytes so that nobody needs such a lock meanwhile. It loses and
// reorders nothing.
//
//   - Conn.doReconnect holds the connection's lock during the handshake. So the link has no delay until the first PONG.
//   - orderedConsumer.reset holds the lock that its handler takes. So messages arrive a nanosecond apart, and the old
//     subscription is gone before the next one.
//   - kvs.WatchFiltered holds the lock that its handler takes until the consumer is created. So deliveries that
//     overtake that response wait for it here, instead of at the lock.

// maxClientDelay is the longest time that a client's link takes, one way.
const maxClientDelay = 3 * time.Millisecond

// pacedActivities reach the last two places.
var pacedActivities = []string{"ordered", "kv-watch", "kv-keys"}

var createWatcher = regexp.MustCompile(`PUB \$JS\.API\.CONSUMER\.CREATE\.KV_\S+ (\S+) `)

// dialer implements nats.CustomDialer for one client.
type dialer struct {
	host    *simnet.Host
	delay   time.Duration
	isPaced bool
	// reconnectWait stands for a library that waits before each reconnect. Dial cannot sleep, because of the
	// connection's lock.
	reconnectWait time.Duration

	// Owned by the goroutine that connects.
	hasConnected bool
	dialsAt      time.Time // when the reconnect wait ends

	mu       sync.Mutex // guards the fields below
	awaited  string     // the reply subject of the request that creates a watcher
	deadline time.Time  // of that request; zero once it is answered
	held     []byte     // messages that wait for the response
}

var errWaiting = errors.New("the reconnect wait has not ended")

// install is the nats.Option for d.
func (d *dialer) install(o *nats.Options) error {
	o.CustomDialer = d
	if d.reconnectWait > 0 {
		o.MaxReconnect = -1
		o.ReconnectWait = d.reconnectWait
		o.ReconnectJitter = 0
	}
	return nil
}

func (d *dialer) Dial(_, addr string) (net.Conn, error) {
	if d.hasConnected {
		d.hasConnected, d.dialsAt = false, time.Now().Add(d.reconnectWait)
	}
	if time.Now().Before(d.dialsAt) {
		return nil, errWaiting
	}
	nc, err := d.host.Dial(addr, time.Second)
	if err != nil {
		return nil, err
	}
	d.hasConnected = true
	return &clientConn{Conn: nc.(*simnet.Conn), dialer: d, in: bufio.NewReader(nc)}, nil
}

// admit returns the bytes that the client may read now that a message has arrived.
func (d *dialer) admit(subject string, message []byte) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.held = append(d.held, message...)
	if subject == d.awaited {
		d.deadline = time.Time{}
	}
	if time.Now().Before(d.deadline) {
		return nil
	}
	admitted := d.held
	d.held = nil
	return admitted
}

// clientConn is one connection of a dialer.
type clientConn struct {
	*simnet.Conn
	dialer      *dialer
	in          *bufio.Reader
	unread      []byte
	isConnected bool // the handshake is over
}

func (c *clientConn) Write(b []byte) (int, error) {
	if d := c.dialer; d.isPaced {
		if match := createWatcher.FindSubmatch(b); match != nil {
			d.mu.Lock()
			d.awaited, d.deadline = string(match[1]), time.Now().Add(requestTimeout)
			d.mu.Unlock()
		}
	}
	return c.Conn.Write(b)
}

func (c *clientConn) Read(b []byte) (n int, err error) {
	if c.isConnected && !c.dialer.isPaced {
		return c.in.Read(b)
	}
	for len(c.unread) == 0 {
		c.unread, err = c.readOperation()
		if err != nil {
			return 0, err
		}
	}
	n = copy(b, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// readOperation reads one operation of the client protocol, and returns what the client may read now.
func (c *clientConn) readOperation() ([]byte, error) {
	line, err := c.in.ReadBytes('\n')
	if err != nil {
		return nil, err
	}
	fields := bytes.Fields(line)
	switch string(fields[0]) {
	case "MSG", "HMSG":
		payload := make([]byte, must(strconv.Atoi(string(fields[len(fields)-1])))+len("\r\n"))
		if _, err := io.ReadFull(c.in, payload); err != nil {
			return nil, err
		}
		time.Sleep(time.Nanosecond)
		return c.dialer.admit(string(fields[1]), append(line, payload...)), nil
	case "PONG":
		if !c.isConnected {
			c.isConnected = true
			c.AddDelay(c.dialer.delay)
		}
	}
	return line, nil
}
