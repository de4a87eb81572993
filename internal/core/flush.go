package core

import (
	"errors"
	"net"
	"os"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/protocol"
)

// maxEncryptedReceivers is the most receivers of a batch for which the publisher's goroutine encrypts. With more, their
// writer goroutines are faster: they use the other cores, and each write carries the output of several batches.
const maxEncryptedReceivers = 16

// flush flushes the connections for which the current batch has queued data.
func (p *Publisher) flush() {
	if p.flusher != nil {
		p.flusher.toFlush = append(p.flusher.toFlush, p.toFlush...)
		clear(p.toFlush)
		p.toFlush = p.toFlush[:0]
	}
	switch len(p.toFlush) {
	case 0:
	case 1:
		c := p.toFlush[0]
		if c.flush(true, p.BatchStart()) {
			p.pauseForBacklog(c)
		}
		p.toFlush[0] = nil
	default:
		isWide := len(p.toFlush) > maxEncryptedReceivers
		for i, c := range p.toFlush {
			p.toFlush[i] = nil
			if isWide && c.isEncrypted.Load() {
				c.flush(false, p.BatchStart())
			} else {
				p.flushFanOutReceiver(c)
			}
		}
	}
	p.toFlush = p.toFlush[:0]
	if p.parallelFlush != nil {
		p.parallelFlush.Finish()
	}
}

// flushFanOutReceiver flushes c, which is one of several receivers of the batch. The publisher's own goroutine does the
// writing, which costs less than waking another goroutine and slows the publisher down to the pace of its receivers. If
// there is a lot to write, helper goroutines take over some of the receivers.
func (p *Publisher) flushFanOutReceiver(c *Conn) {
	if p.parallelFlush == nil {
		helper := func(fn func()) { p.broker.Go("writer", fn) }
		p.parallelFlush = newParallelBatch(p.broker.processorCount, helper, func(c *Conn) { c.flush(true, p.BatchStart()) })
	}
	p.parallelFlush.Do(c)
}

// BatchStart returns when the batch began.
func (p *Publisher) BatchStart() mono.Time {
	if p.conn != nil {
		return p.conn.lastRead.Load()
	}
	return mono.Now()
}

// flush starts a writer goroutine to write the queued data. If inline is set, flush first tries a non-blocking write
// itself, and starts the goroutine only if data remains. If another goroutine is already writing, there is nothing to
// do, because that goroutine continues until the queue is empty.
//
// The now argument is the approximate current time, which is recorded as the connection's last activity. The result
// reports whether another goroutine is writing and more than maxBacklog bytes are still queued.
func (c *Conn) flush(inline bool, now mono.Time) (behind bool) {
	o := &c.outbound
	o.mu.Lock()
	o.flags &^= outDirty
	if o.msgsAtLastActivity != o.sent.Msgs {
		o.msgsAtLastActivity = o.sent.Msgs
		c.lastActivity.Store(now)
	}
	if o.flags&outFlushing != 0 || o.pendingBytes == 0 {
		behind = o.pendingBytes > maxBacklog
		o.mu.Unlock()
		return behind
	}
	o.flags |= outFlushing
	if inline && c.tryWriter != nil && c.tryWriteLocked() {
		o.endFlushLocked()
		o.mu.Unlock()
		return false
	}
	o.mu.Unlock()
	c.broker.Go("writer", c.startWriter)
	return false
}

// endFlushLocked clears outFlushing, so that another goroutine may write, and wakes the goroutines that are waiting
// for the flush to end.
func (o *Outbound) endFlushLocked() {
	o.flags &^= outFlushing
	if o.flushEnded != nil {
		close(o.flushEnded)
		o.flushEnded = nil
	}
}

// claimFlushLocked waits until no other goroutine writes, and sets outFlushing. The lock is released while it waits.
func (o *Outbound) claimFlushLocked() {
	for o.flags&outFlushing != 0 {
		if o.flushEnded == nil {
			o.flushEnded = make(chan struct{})
		}
		done := o.flushEnded
		o.mu.Unlock()
		<-done
		o.mu.Lock()
	}
	o.flags |= outFlushing
}

// defaultDrainTimeout limits the final writes to a closing connection that has no write deadline configured.
const defaultDrainTimeout = 10 * time.Second

// drain closes the outbound queue to new data, and waits until the queued data is written or a write fails. All
// remaining writes share a single write deadline, so that a peer cannot keep a closing connection open by reading
// slowly. [client.md 8]
func (c *Conn) drain(nc net.Conn) {
	most := time.Duration(c.writeDeadline.Load())
	if most <= 0 {
		most = defaultDrainTimeout
	}
	by := time.Now().Add(most)
	c.drainDeadline.Store(mono.From(by))
	// Apply the deadline to a write that is already in progress, too.
	if err := nc.SetWriteDeadline(by); err != nil {
		c.broker.log.Debugf("%s - Write deadline: %v", c, err)
	}
	o := &c.outbound
	o.mu.Lock()
	o.flags |= outClosed
	switch {
	case o.flags&outFlushing != 0:
		if o.flushEnded == nil {
			o.flushEnded = make(chan struct{})
		}
		done := o.flushEnded
		o.mu.Unlock()
		<-done
	case o.pendingBytes > 0:
		o.flags |= outFlushing
		o.mu.Unlock()
		c.writeLoop()
	default:
		o.mu.Unlock()
	}
}

// tryWriteLocked writes queued data with non-blocking writes, until the queue is empty or the socket is full. It
// reports whether the queue is empty. The lock is released around each write.
func (c *Conn) tryWriteLocked() bool {
	o := &c.outbound
	for {
		b := o.popBlockLocked()
		if b.bytes == nil {
			return true
		}
		if b.shared != nil && b.shared.size > minChunkBytes && c.isEncrypted.Load() { // too much to encrypt here
			o.blocks.PushFront(b)
			return false
		}
		o.mu.Unlock()
		n, isAll := c.tryWrite(&b)
		isComplete := b.advance(n)
		o.mu.Lock()
		o.endWriteLocked(&b, n, isComplete)
		if !isAll {
			// If the write failed, the writer goroutine will get the same error and handle it.
			return false
		}
	}
}

// writeLoop writes queued data until the queue is empty. Each write may block until the write deadline. writeLoop runs
// only while there is something to write, so an idle connection has no writer goroutine.
func (c *Conn) writeLoop() {
	o := &c.outbound
	o.mu.Lock()
	err := c.writeAllLocked()
	o.endFlushLocked()
	o.mu.Unlock()
	if err != nil {
		c.closeAfterWriteError(err)
	}
}

// writeAllLocked writes blocks until nothing is queued. The lock is released around each write.
func (c *Conn) writeAllLocked() error {
	o := &c.outbound
	for {
		b := o.popBlockLocked()
		if b.bytes == nil {
			return nil
		}
		o.mu.Unlock()
		n, err := c.writeBlock(&b)
		isComplete := b.advance(n)
		o.mu.Lock()
		o.endWriteLocked(&b, n, isComplete)
		switch {
		case err == nil, n > 0 && c.mayRetryWrite(err):
		case errors.Is(err, os.ErrDeadlineExceeded) && c.drainDeadline.Load() == 0:
			c.discardForSlowConsumerLocked()
			return err
		default:
			o.discardLocked()
			o.flags |= outClosed
			return err
		}
	}
}

// WrapTransport writes the queued data followed by lastBytes, and then replaces the socket with wrap(socket). All later
// data, in both directions, passes through the wrapper. Call it on the read loop, while the peer is waiting to receive
// lastBytes.
func (c *Conn) WrapTransport(lastBytes []byte, wrap func(net.Conn) net.Conn) {
	o := &c.outbound
	o.mu.Lock()
	if o.flags&outClosed != 0 {
		o.mu.Unlock()
		return
	}
	o.appendLocked(lastBytes)
	// No flushing goroutine may use the transport while it is replaced.
	o.claimFlushLocked()
	err := c.writeAllLocked()
	o.mu.Unlock()
	if err == nil {
		c.SetTransport(wrap(c.Transport()))
	}
	o.mu.Lock()
	o.endFlushLocked()
	again := o.pendingBytes > 0
	o.mu.Unlock()
	if err != nil {
		c.closeAfterWriteError(err)
	} else if again {
		c.flush(false, mono.Now())
	}
}

// writeBlock writes b, or the next blockBytes of it at most, within the write deadline and, if the connection is
// closing, by drainDeadline.
func (c *Conn) writeBlock(b *outboundBlock) (int, error) {
	if c.valve != nil {
		if err := c.valve.Wait(); err != nil {
			return 0, err
		}
	}
	var by time.Time
	if d := time.Duration(c.writeDeadline.Load()); d > 0 {
		by = time.Now().Add(d)
	}
	if end := c.drainDeadline.Load(); end != 0 && (by.IsZero() || mono.From(by) > end) {
		by = end.Time()
	}
	if !by.IsZero() {
		if err := c.nc.SetWriteDeadline(by); err != nil {
			return 0, err
		}
		defer c.clearWriteDeadline()
	}
	n, err := c.write(b)
	if n > 0 || !c.mayRetryWrite(err) {
		return n, err
	}
	// The kernel wakes a blocked writer only when much of the socket's buffer is free, which may be megabytes. Only
	// another write tells a slow peer from one that has stopped. If that fails, the timeout stands.
	n, isAll := c.tryWrite(b)
	if isAll {
		return n, nil
	}
	return n, err
}

// clearWriteDeadline keeps a deadline from outlasting its write. The read loop writes too, when TLS responds to a key
// update, and an expired deadline would end the connection then. [RFC 8446 4.6.3]
func (c *Conn) clearWriteDeadline() {
	_ = c.nc.SetWriteDeadline(time.Time{}) // fails only on a closed socket, which the next write reports
}

// mayRetryWrite reports whether a write that ended with err may be continued. Writes are never continued on a closing
// connection. TLS cannot resume a write, so its next one fails with the same error.
func (c *Conn) mayRetryWrite(err error) bool {
	return c.tryWriter != nil && c.retriesWrites.Load() && c.drainDeadline.Load() == 0 && errors.Is(err, os.ErrDeadlineExceeded)
}

// A server that refuses a link sends -ERR and closes the socket, so a write may fail before that error has been read.
// In the first refusalWindow of a link, the read loop therefore gets refusalReadTime to reach the end of the input.
// [I-24]
const (
	refusalWindow   = 10 * time.Second
	refusalReadTime = 100 * time.Millisecond
)

// closeAfterWriteError closes the connection with the reason that fits err.
func (c *Conn) closeAfterWriteError(err error) {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.closeSlowConsumer(protocol.SlowConsumerWriteDeadline)
	case c.Kind().IsLink() && time.Since(c.startTime) < refusalWindow:
		time.AfterFunc(refusalReadTime, func() { c.Close(protocol.WriteError) })
	case errors.Is(err, net.ErrClosed):
		c.Close(protocol.ClientClosed)
	default:
		c.Close(protocol.WriteError)
	}
}
