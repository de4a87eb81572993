package mqtt

// This file keeps the late writes of a connection from being stored after those of a later connection with the same
// client ID. Each connection has an epoch, which its writes carry. A stream's leader refuses a write if it has seen a
// higher epoch for the client ID.

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// maxRefusalDelay is how long a stream's refusal is assumed to travel at most. The other connection is that much older
// than the refusal says.
const maxRefusalDelay = 500 * time.Millisecond

// errSuperseded is the result of a write that has come too late. It is a failure, so the message is never acknowledged.
var errSuperseded = errors.New("a later connection has the same client ID")

// writeFence is what a connection tells the streams about itself. Only connections to a server with links have one.
type writeFence struct {
	// Immutable after construction.
	client    uint64    // hash of the client ID; longer than Conn.hash, because clean sessions do not notice collisions
	startedAt time.Time // when the connection took over the client ID

	epoch  uint64                 // guarded by account.mu
	fields atomic.Pointer[string] // the end of protocol.WriteOrderHeader
}

// newWriteFenceLocked returns the fence of a new connection.
func (a *account) newWriteFenceLocked(clientID string) *writeFence {
	sum := sha256.Sum256([]byte(a.domain + " " + clientID)) // a takeover does not cross domains either
	f := &writeFence{client: binary.BigEndian.Uint64(sum[:]), startedAt: time.Now()}
	a.assignEpochLocked(f)
	return f
}

// assignEpochLocked gives f an epoch above all that this server knows of. The clock orders the connections whose
// announcements have been missed.
func (a *account) assignEpochLocked(f *writeFence) {
	a.lastEpoch = max(a.lastEpoch+1, uint64(max(a.server.tokenClock().UnixMicro(), 0)))
	f.epoch = a.lastEpoch
	f.fields.Store(new(" " + strconv.FormatUint(f.client, 36) + " " + strconv.FormatUint(f.epoch, 36)))
}

// noteEpochLocked notes the epoch in another server's announcement.
func (a *account) noteEpochLocked(text string) {
	if epoch, err := strconv.ParseUint(text, 10, protocol.EpochBits); err == nil {
		a.lastEpoch = max(a.lastEpoch, epoch)
	}
}

// parseFenceRefusal returns the epoch for which a stream has refused a write, and how long the stream has known that
// epoch. It returns false if err is anything else.
func parseFenceRefusal(err error) (epoch uint64, age time.Duration, ok bool) {
	e, isAPIError := errors.AsType[*apiError](err)
	if !isAPIError || e.Code != codeWrongLastSequence {
		return 0, 0, false
	}
	_, err = fmt.Sscanf(e.Description, protocol.SupersededWriteFormat, &epoch, &age)
	return epoch, age, err == nil && epoch < 1<<protocol.EpochBits
}

// handleFenceRefusal handles a stream's refusal of a write of c, and reports whether the write is to be repeated. If
// the stream knew the other connection before c began, then c is the later one whatever the clocks say, and gets a
// higher epoch. Otherwise c has been taken over, and is closed.
func (c *Conn) handleFenceRefusal(epoch uint64, age time.Duration) (mustRepeat bool) {
	a, f := c.account, c.fence
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lastEpoch = max(a.lastEpoch, epoch)
	if isUncontested := a.conns[c.clientID] == c && len(c.rivals) == 0; isUncontested {
		age += maxRefusalDelay
	}
	if f.epoch > epoch {
		return true // an earlier refusal has raised it
	}
	if age > time.Since(f.startedAt) {
		a.assignEpochLocked(f)
		return true
	}
	if !c.takenOver {
		c.evictLocked(false)
	}
	return false
}
