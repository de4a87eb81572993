package main

import (
	"bytes"
	"net"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	info      = `INFO {"server_id":"floor","max_payload":65536}` + "\r\n"
	readBytes = 128 << 10 // size of the read buffer, which must hold a whole operation
)

// table has all subscriptions. None is ever removed.
type table struct {
	version atomic.Int64 // changes with each subscription

	mu        sync.Mutex
	bySubject map[string][]subscription
}

type subscription struct {
	conn       *conn
	linePrefix string // the start of the control line of each delivery
}

type conn struct {
	// Immutable after construction.
	socket net.Conn
	table  *table

	// Owned by serve.
	subject   []byte // the subject of the last message
	receivers []subscription
	version   int64   // the table's version when the receivers were looked up
	toFlush   []*conn // connections to flush at the end of this read

	// Guarded by mu, which is also held while writing.
	mu      sync.Mutex
	pending []byte
}

func (c *conn) serve() {
	defer c.socket.Close()
	c.reply(info)
	buffer, have := make([]byte, readBytes), 0
	for have < len(buffer) {
		for _, to := range c.toFlush {
			to.flush()
		}
		c.toFlush = c.toFlush[:0]
		n, err := c.socket.Read(buffer[have:])
		if err != nil {
			return
		}
		have = copy(buffer, c.process(buffer[:have+n]))
	}
}

// process handles the complete operations in data, and returns the rest.
func (c *conn) process(data []byte) []byte {
	for {
		end := bytes.IndexByte(data, '\n') + 1
		if end == 0 {
			return data
		}
		switch line := data[:end]; {
		case bytes.HasPrefix(line, []byte("PUB ")):
			start, size := bytes.LastIndexByte(line, ' ')+1, 0
			for _, digit := range line[start : end-len("\r\n")] {
				size = size*10 + int(digit-'0')
			}
			if end += size + len("\r\n"); end > len(data) {
				return data
			}
			arguments := data[len("PUB "):end]
			blank := bytes.IndexByte(arguments, ' ')
			c.publish(arguments[:blank], arguments[blank:])
		case bytes.HasPrefix(line, []byte("SUB ")):
			fields := strings.Fields(string(line))
			c.subscribe(fields[1], fields[len(fields)-1])
		case bytes.HasPrefix(line, []byte("PING")):
			c.reply("PONG\r\n")
		}
		data = data[end:]
	}
}

// publish queues a message for its subscribers. rest is all that follows the subject.
func (c *conn) publish(subject, rest []byte) {
	if version := c.table.version.Load(); version != c.version || !bytes.Equal(subject, c.subject) {
		c.table.mu.Lock()
		c.subject, c.version, c.receivers = append(c.subject[:0], subject...), version, c.table.bySubject[string(subject)]
		c.table.mu.Unlock()
	}
	for _, sub := range c.receivers {
		c.enqueue(sub.conn, sub.linePrefix, rest)
	}
}

func (c *conn) subscribe(subject, sid string) {
	t := c.table
	t.mu.Lock()
	defer t.mu.Unlock()
	t.bySubject[subject] = append(t.bySubject[subject], subscription{c, "MSG " + subject + " " + sid})
	t.version.Add(1)
}

func (c *conn) reply(line string) { c.enqueue(c, line, nil) }

// enqueue appends to a connection's output buffer. The publisher that finds the buffer empty must flush it later.
func (c *conn) enqueue(to *conn, lead string, rest []byte) {
	to.mu.Lock()
	if len(to.pending) == 0 {
		c.toFlush = append(c.toFlush, to)
	}
	to.pending = append(append(to.pending, lead...), rest...)
	to.mu.Unlock()
}

func (c *conn) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _ = c.socket.Write(c.pending) // after an error, the connection's read loop fails too and closes it
	c.pending = c.pending[:0]
}
