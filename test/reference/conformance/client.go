package conformance

import (
	"bufio"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// smallBufferBytes is the receive buffer of a client that is to be a slow consumer.
const smallBufferBytes = 4096

// connSpec describes a client connection in scenario.json.
type connSpec struct {
	ID       string  `json:"id"`
	Server   string  `json:"server"`
	User     string  `json:"user"`
	Pass     string  `json:"pass"`
	Token    string  `json:"token"`
	JWT      string  `json:"jwt"`
	Seed     string  `json:"seed"`
	NKey     string  `json:"nkey"`
	Name     *string `json:"name"`
	NoEcho   bool    `json:"no_echo"`
	NoHeader bool    `json:"no_header"`
	Pedantic bool    `json:"pedantic"`
	Verbose  bool    `json:"verbose"`
	TLS      string  `json:"tls"`
	TLSCert  string  `json:"tls_cert"`

	Raw         bool     `json:"raw"`
	Send        string   `json:"send"`
	Info        []string `json:"info"`
	Pings       bool     `json:"pings"`
	SmallBuffer bool     `json:"small_buffer"`
}

// serverInfo holds the fields of INFO that the scenario runner uses.
type serverInfo struct {
	ServerID   string `json:"server_id"`
	ServerName string `json:"server_name"`
	ClientID   uint64 `json:"client_id"`
	Nonce      string `json:"nonce"`
	LameDuck   bool   `json:"ldm"`
}

// client is a minimal NATS client. A client library would not do, because scenarios must control the exact header
// bytes, see every -ERR and INFO, and never reconnect.
type client struct {
	// Immutable after dial.
	spec   connSpec
	tls    *tls.Config
	conn   net.Conn
	reader *bufio.Reader
	report func(event)
	ended  chan struct{} // closed when the read loop has reported everything

	closing     chan struct{} // closed when the scenario ends the connection, not the server
	markClosing func()
	paused      atomic.Bool
	writeMu     sync.Mutex // keeps a PONG out of an operation that is sent in pieces

	// Guarded by mu.
	mu       sync.Mutex
	info     serverInfo
	handlers map[string]func(*message) // by sid
	pongs    []chan struct{}           // one for each PING that still awaits its PONG
}

var errHandshake = errors.New("TLS handshake failed")

func newClient(spec connSpec, report func(event)) *client {
	closing := make(chan struct{})
	return &client{
		spec: spec, report: report, ended: make(chan struct{}), handlers: make(map[string]func(*message)),
		closing: closing, markClosing: sync.OnceFunc(func() { close(closing) }),
	}
}

// dial connects, and starts the read loop if the server accepts the client.
func (c *client) dial(addr string) error {
	conn, err := net.DialTimeout("tcp", addr, waitTimeout)
	if err != nil {
		return err
	}
	c.conn, c.reader = conn, bufio.NewReader(conn)
	if err := c.handshake(); err != nil {
		conn.Close()
		return err
	}
	go c.readLoop()
	return nil
}

func (c *client) handshake() error {
	if tcp, ok := c.conn.(*net.TCPConn); ok && c.spec.SmallBuffer {
		if err := tcp.SetReadBuffer(smallBufferBytes); err != nil {
			return err
		}
	}
	if err := c.conn.SetDeadline(time.Now().Add(waitTimeout)); err != nil {
		return err
	}
	steps := []func() error{c.readGreeting}
	switch c.spec.TLS {
	case "first":
		steps = []func() error{c.upgradeToTLS, c.readGreeting}
	case "upgrade":
		steps = append(steps, c.upgradeToTLS)
	}
	if !c.spec.Raw {
		steps = append(steps, c.logIn)
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return c.conn.SetDeadline(time.Time{})
}

func (c *client) upgradeToTLS() error {
	conn := tls.Client(c.conn, c.tls)
	if conn.Handshake() != nil {
		return errHandshake
	}
	c.conn, c.reader = conn, bufio.NewReader(conn)
	return nil
}

// readGreeting reads the first INFO. On a raw connection, any other first line becomes part of the outcome.
func (c *client) readGreeting() error {
	if c.spec.Raw {
		_ = c.readRaw() // the read loop gets the same error, and reports it
		return nil
	}
	op, args, err := c.readLine()
	if err != nil {
		return fmt.Errorf("no INFO: %w", err)
	}
	if op != "INFO" {
		return fmt.Errorf("expected INFO, got %q", op+" "+args)
	}
	return json.Unmarshal([]byte(args), &c.info)
}

// logIn sends CONNECT, followed by a PING to find out whether the server accepted it.
func (c *client) logIn() error {
	options, err := c.spec.connectOptions(c.info.Nonce)
	if err != nil {
		return err
	}
	c.send("CONNECT " + canonicalJSON(options) + "\r\nPING\r\n")
	for {
		switch op, args, err := c.readLine(); {
		case err != nil:
			return fmt.Errorf("connection ended during CONNECT: %w", err)
		case op == "-ERR":
			return errors.New(errorText(args))
		case op == "PING":
			c.send("PONG\r\n")
		case op == "PONG":
			return nil
		}
	}
}

func (spec connSpec) connectOptions(nonce string) (map[string]any, error) {
	options := map[string]any{
		"verbose": spec.Verbose, "pedantic": spec.Pedantic, "tls_required": spec.TLS != "",
		"lang": "go", "version": "1.0.0", "protocol": 1, "echo": !spec.NoEcho,
		"headers": !spec.NoHeader, "no_responders": !spec.NoHeader,
	}
	name := spec.ID
	if spec.Name != nil {
		name = *spec.Name
	}
	for key, value := range map[string]string{"name": name, "auth_token": spec.Token, "nkey": spec.NKey, "jwt": spec.JWT} {
		if value != "" {
			options[key] = value
		}
	}
	if spec.User != "" {
		options["user"], options["pass"] = spec.User, spec.Pass
	}
	if spec.Seed == "" {
		return options, nil
	}
	signature, err := sign(spec.Seed, nonce)
	options["sig"] = base64.RawURLEncoding.EncodeToString(signature)
	return options, err
}

func (c *client) serverInfo() serverInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.info
}

// send writes text in one piece. It ignores errors: they mean that the server has closed the connection, and the read
// loop records that.
func (c *client) send(text string) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	c.sendLocked(text)
}

func (c *client) sendLocked(text string) {
	if text != "" && c.conn.SetWriteDeadline(time.Now().Add(waitTimeout)) == nil {
		_, _ = io.WriteString(c.conn, text) // the read loop reports a closed connection
	}
}

// subscribe subscribes and returns the sid. The handler runs in the read loop.
func (c *client) subscribe(subject, queue string, maxMessages int, handler func(*message)) string {
	c.mu.Lock()
	sid := strconv.Itoa(len(c.handlers) + 1)
	c.handlers[sid] = handler
	c.mu.Unlock()
	if queue != "" {
		subject += " " + queue
	}
	ops := "SUB " + subject + " " + sid + "\r\n"
	if maxMessages > 0 {
		ops += unsubscribeOp(sid, maxMessages)
	}
	c.send(ops)
	return sid
}

// unsubscribe ends a subscription and ignores what is still on its way to it.
func (c *client) unsubscribe(sid string) {
	c.mu.Lock()
	c.handlers[sid] = func(*message) {}
	c.mu.Unlock()
	c.send(unsubscribeOp(sid, 0))
}

// flush waits for the response to a PING, or for the end of the connection.
func (c *client) flush() error {
	pong := make(chan struct{})
	c.mu.Lock()
	c.pongs = append(c.pongs, pong)
	c.mu.Unlock()
	c.send("PING\r\n")
	select {
	case <-pong:
	case <-c.ended:
	case <-time.After(waitTimeout):
		return fmt.Errorf("connection %s: no PONG", c.spec.ID)
	}
	return nil
}

// close ends the connection and waits until the server has closed its side, so
// that the next step finds the client gone.
func (c *client) close() error {
	defer c.abort()
	c.markClosing()
	if half, ok := c.conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil && !closesBeforeTimeout(c.ended) {
		return fmt.Errorf("connection %s: the server keeps it open", c.spec.ID)
	}
	return nil
}

// abort ends the connection and its read loop at once.
func (c *client) abort() {
	c.markClosing()
	c.conn.Close()
	<-c.ended
}

func (c *client) readLoop() {
	defer close(c.ended)
	read := c.readOp
	if c.spec.Raw {
		read = c.readRaw
	}
	for read() == nil {
	}
	c.conn.Close()
	if !isClosed(c.closing) {
		c.reportEvent(kindClosed, "")
	}
}

// reportEvent reports something that happened to the connection.
func (c *client) reportEvent(kind, text string) {
	c.report(event{kind: kind, source: c.spec.ID, text: text})
}

func (c *client) readLine() (op, args string, err error) {
	line, err := c.reader.ReadString('\n')
	op, args, _ = strings.Cut(strings.TrimRight(line, "\r\n"), " ")
	return op, args, err
}

// readOp handles one operation of the server.
func (c *client) readOp() error {
	op, args, err := c.readLine()
	if err != nil {
		return err
	}
	switch op {
	case "+OK":
	case "PING":
		c.send("PONG\r\n")
	case "PONG":
		c.handlePong()
	case "-ERR":
		c.reportEvent(kindError, hideInboxes(errorText(args)))
	case "INFO":
		var info serverInfo
		if json.Unmarshal([]byte(args), &info) == nil && info.LameDuck {
			c.reportEvent(kindInfo, "ldm")
		}
	case "MSG", "HMSG":
		m, err := readMessage(c.reader, op == "HMSG", strings.Fields(args))
		if err != nil {
			c.reportEvent(kindError, "malformed delivery: "+err.Error())
			return err
		}
		c.deliver(m)
	default:
		c.reportEvent(kindError, "unknown operation: "+op+" "+args)
	}
	return nil
}

func (c *client) handlePong() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.pongs) > 0 {
		close(c.pongs[0])
		c.pongs = c.pongs[1:]
	}
}

func (c *client) deliver(m *message) {
	c.mu.Lock()
	handler := c.handlers[m.sid]
	c.mu.Unlock()
	if handler != nil {
		handler(m)
	} else {
		c.report(event{kind: kindMessage, source: "(unknown sid " + m.sid + ")", message: m})
	}
}
