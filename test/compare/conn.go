package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	connectLine = `CONNECT {"verbose":false,"pedantic":false,"headers":true,"no_responders":true,"protocol":1}` + "\r\n"
	writeBytes  = 64 << 10  // approximate size of one write of a publisher
	drainBytes  = 256 << 10 // size of one read of a subscriber
)

// conn is a raw client connection: no client library stands between the load and the server.
type conn struct {
	net.Conn
	reader *bufio.Reader
	line   []byte       // the last control line
	queued bytes.Buffer // output that is sent before the next blocking read
}

// message is a received message. It is valid until the next read from its connection.
type message struct {
	subject, reply []byte
	data           []byte // header block and payload
}

func newConn(socket net.Conn) *conn {
	c := &conn{Conn: socket}
	c.reader = bufio.NewReaderSize(c, writeBytes)
	return c
}

// dial connects with a CONNECT line, and waits until the server has accepted the connection.
func dial(addr, connect string) (*conn, error) {
	socket, err := net.DialTimeout("tcp", addr, stallTimeout)
	if err != nil {
		return nil, err
	}
	c := newConn(socket)
	err = c.await("INFO ")
	if err == nil {
		err = c.send(connect)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// dial connects to a server. If a subject is given, optionally followed by a queue group, it subscribes with sid 1. A
// server may send an INFO after its first PONG, so dial makes a second round trip to keep those bytes out of the
// measurement.
func (e *benchEnv) dial(s *server, subject ...string) (*conn, error) {
	c, err := dial(s.addr, connectLine)
	if err != nil {
		return nil, err
	}
	e.closers = append(e.closers, func() { _ = c.Close() }) // nothing is left to send
	if len(subject) == 0 {
		return c, c.send("")
	}
	return c, c.send("SUB " + strings.Join(subject, " ") + " 1\r\n")
}

// awaitInterest waits until all current subscriptions on the receiving server (to) have propagated to the publishing
// server (from). Links carry subscriptions in order, so it is enough to wait until a new subscription receives a
// message.
func (e *benchEnv) awaitInterest(from, to *server) error {
	if from == to {
		return nil
	}
	e.probeCount++
	subject := fmt.Sprint("probe.", e.probeCount)
	sub, err := e.dial(to, subject)
	if err != nil {
		return err
	}
	pub, err := e.dial(from)
	if err != nil {
		return err
	}
	var arrived atomic.Bool
	go func() { arrived.Store(sub.skipMessages(1) == nil) }()
	return retry(e.ctx, 5*time.Millisecond, func() error {
		if arrived.Load() {
			return nil
		}
		return errors.Join(fmt.Errorf("no message from %s reaches %s", from.name, to.name), pub.send(pubLine(subject, 0)))
	})
}

// Read implements io.Reader, with a deadline of stallTimeout.
func (c *conn) Read(b []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

// write sends data, with a deadline of stallTimeout.
func (c *conn) write(b []byte) error {
	if err := c.SetWriteDeadline(time.Now().Add(stallTimeout)); err != nil {
		return err
	}
	_, err := c.Write(b)
	return err
}

// send writes operations and waits until the server has processed them.
func (c *conn) send(operations string) error {
	if err := c.write([]byte(operations + "PING\r\n")); err != nil {
		return err
	}
	return c.await("PONG")
}

// writeRepeated writes an operation n times.
func (c *conn) writeRepeated(operation string, n int) error {
	perWrite := 1 + writeBytes/len(operation)
	chunk := []byte(strings.Repeat(operation, perWrite))
	for ; n > 0; n -= perWrite {
		if err := c.write(chunk[:min(n, perWrite)*len(operation)]); err != nil {
			return err
		}
	}
	return nil
}

// await reads up to a control line with one of the prefixes. On the way it responds to PING.
func (c *conn) await(prefixes ...string) error {
	for {
		if c.queued.Len() > 0 && c.reader.Buffered() == 0 {
			if err := c.write(c.queued.Next(c.queued.Len())); err != nil {
				return err
			}
		}
		line, err := c.reader.ReadSlice('\n')
		if err != nil {
			return err
		}
		for _, prefix := range prefixes {
			if bytes.HasPrefix(line, []byte(prefix)) {
				c.line = append(c.line[:0], line...)
				return nil
			}
		}
		switch {
		case bytes.HasPrefix(line, []byte("-ERR")):
			return fmt.Errorf("the server says %s", bytes.TrimSpace(line))
		case bytes.HasPrefix(line, []byte("PING")):
			c.queued.WriteString("PONG\r\n")
		}
	}
}

// next reads a message, which must fit into the reader's buffer.
func (c *conn) next() (m message, err error) {
	if err := c.await("MSG ", "HMSG "); err != nil {
		return m, err
	}
	var buffer [6][]byte
	fields := buffer[:0]
	for field := range bytes.FieldsSeq(c.line) {
		fields = append(fields, field)
	}
	withoutReply := 4 // MSG subject sid size
	if c.line[0] == 'H' {
		withoutReply++
	}
	size, err := strconv.Atoi(string(fields[len(fields)-1]))
	if err != nil || size < 0 || len(fields) < withoutReply {
		return m, fmt.Errorf("invalid control line %q", c.line)
	}
	m.subject = fields[1]
	if len(fields) > withoutReply {
		m.reply = fields[3]
	}
	m.data, err = c.reader.Peek(size + len("\r\n"))
	if err != nil {
		return m, err
	}
	_, err = c.reader.Discard(len(m.data))
	m.data = m.data[:size]
	return m, err
}

// skipMessages reads n messages.
func (c *conn) skipMessages(n int) error {
	return repeat(n, func(i int) error {
		if _, err := c.next(); err != nil {
			return fmt.Errorf("after %d of %d messages: %w", i, n, err)
		}
		return nil
	})
}

// discardBytes reads and discards input, subtracting the bytes read from *left, until that counter reaches zero.
// Several connections may share the counter. The bytes of PINGs are counted too, but the error is negligible.
func (c *conn) discardBytes(left *atomic.Int64) error {
	buffer := make([]byte, min(max(left.Load(), 1), drainBytes))
	for left.Load() > 0 {
		n, err := c.reader.Read(buffer)
		if err != nil {
			return fmt.Errorf("%d bytes are missing: %w", left.Load(), err)
		}
		left.Add(-int64(n))
	}
	return nil
}

// newExpectedBytesCounter returns a counter for drain. It starts at the number of bytes that a subscriber with sid 1
// receives for n publishes.
func newExpectedBytesCounter(operation string, n int) *atomic.Int64 {
	var count atomic.Int64
	count.Store(int64(n) * int64(len(operation)+len(" 1")))
	return &count
}

// pubLine returns a PUB with its payload.
func pubLine(subject string, size int) string {
	return fmt.Sprintf("PUB %s %d\r\n%s\r\n", subject, size, strings.Repeat("x", size))
}
