package mqtt

// This file publishes the will of a closed connection, at once or after its delay.

import (
	"bytes"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/mqtt/packet"
	"github.com/midge-nats/midge/protocol"
)

// willUsage measures the wills that wait for their delay.
type willUsage struct {
	count int
	bytes int // the sizes of their CONNECT packets
}

// The limits of the waiting wills. One account cannot use up the limit of the server.
var (
	maxAccountWills = willUsage{count: 32 << 10, bytes: 16 << 20}
	maxServerWills  = willUsage{count: 64 << 10, bytes: 64 << 20}
)

// willQuota counts the waiting wills of an account or of the server.
type willQuota struct {
	mu   sync.Mutex
	used willUsage
}

// reserve counts a will of the given size, unless that would exceed limit. It reports whether it did.
func (q *willQuota) reserve(size int, limit willUsage) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.used.count >= limit.count || q.used.bytes+size > limit.bytes {
		return false
	}
	q.used = willUsage{q.used.count + 1, q.used.bytes + size}
	return true
}

func (q *willQuota) release(size int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.used = willUsage{q.used.count - 1, q.used.bytes - size}
}

// reserveWill counts a waiting will against the limits of the account and the server, and reports whether it fits both.
func (a *account) reserveWill(size int) bool {
	if !a.willQuota.reserve(size, maxAccountWills) {
		return false
	}
	if !a.server.willQuota.reserve(size, maxServerWills) {
		a.willQuota.release(size)
		return false
	}
	return true
}

// releaseWill undoes reserveWill.
func (a *account) releaseWill(size int) {
	a.willQuota.release(size)
	a.server.willQuota.release(size)
}

// hasLostAuthorization reports whether the connection was closed because its user may no longer connect.
func (c *Conn) hasLostAuthorization() bool {
	reason, closed := c.conn.Closed()
	return closed && slices.Contains(unauthorizedReasons, reason)
}

var unauthorizedReasons = []protocol.CloseReason{
	protocol.AuthenticationFailure, protocol.AuthenticationExpired, protocol.CredentialsRevoked, protocol.MissingAccount,
}

// willFate is what happens to a will when its connection ends.
type willFate uint8

const (
	willDropped willFate = iota
	willDue
	willDelayed
	willOverLimit // it has a delay, but is published at once
)

// scheduleWill publishes the will of a closed connection, drops it, or starts its delay.
func (c *Conn) scheduleWill() {
	fate := willDropped
	if c.will != nil { // a DISCONNECT removes it
		if c.hasLostAuthorization() {
			c.server.log.Debugf("%s - MQTT: the will is not published: its user is no longer authorized", c.conn)
		} else {
			fate = c.tryDelayWill()
		}
	}
	switch fate {
	case willDropped:
		c.account.forgetWill(c.pendingWill)
	case willOverLimit:
		c.account.warnf("too many wills wait for their delay; further wills are published at once")
		c.publishWill()
	case willDue:
		c.publishWill()
	}
}

// tryDelayWill starts the delay of the will, if it has one and is within the limits.
func (c *Conn) tryDelayWill() willFate {
	a := c.account
	delay := min(time.Duration(c.will.Properties.Int(packet.WillDelay, 0))*time.Second, c.sessionLifetime())
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case c.takenOver && c.version != packet.V5, c.resumed && delay > 0:
		return willDropped
	case delay == 0, c.takenOver, c.server.isStopping():
		return willDue
	case !a.reserveWill(c.connectBytes):
		return willOverLimit
	}
	c.server.unfinished.Add(1)
	w := c.copyForWill()
	a.wills[w.clientID] = w
	w.willTimer = time.AfterFunc(delay, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.wills[w.clientID] == w {
			a.endWillDelayLocked(w.clientID, true)
		}
	})
	return willDelayed
}

// copyForWill returns a closed connection with only the state that publishing the will needs. A delay may last for
// years, and must not keep the session, the aliases and the buffers of c in memory.
func (c *Conn) copyForWill() *Conn {
	will := *c.will
	will.Topic = bytes.Clone(will.Topic)
	will.Properties = bytes.Clone(will.Properties)
	will.Payload = bytes.Clone(will.Payload)
	w := c.copyIdentity()
	w.will = &will
	w.pendingWill = c.pendingWill
	w.sessionEnd = c.sessionEnd
	w.connectBytes = c.connectBytes
	if len(c.noLocalKeys) > 0 { // convertPublish only asks whether there are any
		w.noLocalKeys = map[string]struct{}{"": {}}
	}
	return w
}

// copyIdentity returns a closed connection with only the state that identifies the client and its user.
func (c *Conn) copyIdentity() *Conn {
	w := &Conn{server: c.server, account: c.account, version: c.version, clientID: c.clientID, hash: c.hash, token: c.token, closed: true}
	w.level.Store(c.level.Load())
	w.conn = c.conn.ClosedCopy(w)
	return w
}

// endWillDelayLocked publishes or drops the delayed will of a client ID, if there is one.
func (a *account) endWillDelayLocked(clientID string, publish bool) {
	c := a.wills[clientID]
	if c == nil {
		return
	}
	delete(a.wills, clientID)
	c.willTimer.Stop()
	a.server.deps.Broker.Go("mqtt will", func() {
		defer a.server.unfinished.Done()
		defer a.releaseWill(c.connectBytes)
		if publish {
			<-c.sessionEnd
		}
		if publish && c.reauthorize() {
			c.publishWill()
		} else {
			a.forgetWill(c.pendingWill)
		}
	})
}

const unauthorizedWillFormat = "%s - MQTT: the will is not published: its user is no longer authorized (%v)"

// reauthorize gives a closed connection the present permissions and limits of its user. It returns false if the user
// may no longer connect. Reloads and account updates check only the connections that are open.
func (c *Conn) reauthorize() bool {
	g, err := c.server.deps.Reauthorize(c.conn)
	if err != nil {
		c.server.log.Noticef(unauthorizedWillFormat, c.conn, err)
		return false
	}
	c.Regrant(g)
	return true
}

func (a *account) publishDelayedWills() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, clientID := range slices.Collect(maps.Keys(a.wills)) {
		a.endWillDelayLocked(clientID, true)
	}
}

// publishWill publishes the will unless a later connection has overtaken it, and waits for the responses of the
// streams.
func (c *Conn) publishWill() {
	w := &willPublication{pendingWill: c.pendingWill, account: c.account, author: c.copyIdentity().conn}
	defer w.finish()
	var m message
	e := c.convertPublish(c.will, &m)
	if e == nil && c.exceedsMaxPayload(len(m.header)+len(m.payload)-c.noLocalHeaderSize()) {
		c.dropTooLarge(c.will)
		e = errTooLarge
	}
	if e != nil { // a limit has been lowered since CONNECT
		c.server.log.Errorf("%s - MQTT: the will is not published: %s", c.conn, e.Text)
		return
	}
	w.header = bytes.Clone(m.header)
	ack := c.newAck(0, 0)
	ack.will = w
	c.publish(&m, ack)
	c.conn.Publisher().EndBatchAndFreeBuffers()
	c.awaitAckQueueAtMost(0)
}

// noLocalHeaderSize returns the size of the header that convertPublish adds for No Local. The will did not have it yet
// when CONNECT checked its size.
func (c *Conn) noLocalHeaderSize() int {
	if len(c.noLocalKeys) == 0 {
		return 0
	}
	return len(appendHeader(nil, fromHeader, c.hash))
}
