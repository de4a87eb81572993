package backup

import (
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
)

// Chunk sizes, window sizes and timeouts for sending an archive.
const (
	defaultChunkBytes  = 128 << 10
	minChunkBytes      = 1 << 10
	maxChunkBytes      = 1 << 20
	defaultWindowBytes = 8 << 20
	maxWindowBytes     = 32 << 20
	interestTimeout    = 2 * time.Second // how long to wait for a subscription to the deliver subject
	minAckTimeout      = 5 * time.Second
	// minBytesPerSecond is the slowest progress that a backup waits for. Acknowledgements are the only sign of progress
	// that a sender gets, so a large chunk needs a longer timeout.
	minBytesPerSecond = 32 << 10
)

var (
	errNoInterest      = errors.New("408 No Interest")
	errChunkAckTimeout = errors.New("408 No Flow Response")
	errInterrupted     = errors.New("409 Leadership Change")
	errStreamGone      = errors.New("stream is gone")
)

// Sender sends an archive to a client in chunks. It is the io.Writer to pass to the function Write.
type Sender struct {
	// Immutable after construction.
	stream         string
	id             string // unique token in the reply subjects of the chunks
	deliverSubject []byte
	interest       *wake.Signal // notified when a subject gains subscribers
	quit           <-chan struct{}
	window         int           // maximum number of unacknowledged chunks
	acks           chan struct{} // one element for each acknowledgement received

	account       *core.Account
	publisher     *core.Publisher
	buf           []byte // the chunk being filled; its capacity is the chunk size
	unackedChunks int    // number of unacknowledged chunks
	sentChunks    int    // number of full chunks sent
}

// NewSender returns a sender for a client's snapshot request. interest must be notified when a subject gains
// subscribers. The sender stops when quit is closed.
func NewSender(stream string, q *api.SnapshotRequest, interest *wake.Signal, quit <-chan struct{}) *Sender {
	chunk := clamp(q.ChunkSize, defaultChunkBytes, minChunkBytes, maxChunkBytes)
	return &Sender{
		stream: stream, id: nuid.Next(), deliverSubject: []byte(q.DeliverSubject), interest: interest, quit: quit,
		window: max(clamp(q.WindowSize, defaultWindowBytes, minChunkBytes, memlimit.Cap(maxWindowBytes, 32))/chunk, 1),
		acks:   make(chan struct{}, maxWindowBytes/minChunkBytes), buf: make([]byte, 0, chunk),
	}
}

// clamp returns v limited to the range from low to high, or def if v is not positive.
func clamp(v, def, low, high int) int {
	if v <= 0 {
		return def
	}
	return min(max(v, low), high)
}

// Send waits for the client to subscribe, calls writeArchive, which must write the archive to sn, and sends a final
// message with the status.
//
// After a failure, Send calls wasInterrupted to learn whether the stream was closed on this server but still exists. If
// so, the status is "409 Leadership Change", so that the client can repeat its request.
func (sn *Sender) Send(p *core.Publisher, acc *core.Account, writeArchive func() error, wasInterrupted func() bool) error {
	sn.publisher, sn.account = p, acc
	sub, err := acc.AddHandler("$JS.SNAPSHOT.ACK."+sn.stream+"."+sn.id+".*.*", "", func(*core.Publisher, *core.Subscription, *core.Msg) bool {
		select {
		case sn.acks <- struct{}{}:
		// The channel is full only if the client sends more acknowledgements than chunks.
		default:
		}
		return true
	})
	if err == nil {
		defer acc.RemoveHandler(sub)
		err = sn.waitForInterest()
	}
	if err == nil {
		err = writeArchive()
	}
	if err != nil && wasInterrupted() {
		err = errInterrupted
	}
	if err == nil && len(sn.buf) > 0 {
		p.PublishToUserSubject(acc, sn.deliverSubject, nil, nil, nil, sn.buf)
	}
	p.PublishToUserSubject(acc, sn.deliverSubject, nil, nil, sn.finalStatusHeader(err), nil)
	return err
}

// finalStatusHeader returns the header block of the final message.
func (sn *Sender) finalStatusHeader(err error) []byte {
	switch {
	case errors.Is(err, errNoInterest) || errors.Is(err, errChunkAckTimeout) || errors.Is(err, errInterrupted):
		return fmt.Appendf(nil, "NATS/1.0 %v\r\n\r\n", err)
	case err != nil:
		return fmt.Appendf(nil, "NATS/1.0 500 %v\r\n\r\n", err)
	case sn.sentChunks > 0:
		return []byte("NATS/1.0 204\r\n\r\n")
	}
	return nil
}

// waitForInterest waits until the client has subscribed to the deliver subject. The client subscribes only after it
// has received the API response, but its wildcard subscription for all inboxes may match the subject before then. So
// a wildcard match is accepted only at the end of interestTimeout.
func (sn *Sender) waitForInterest() error {
	if sn.interest.Await(interestTimeout, sn.quit, sn.hasLiteralSubscription) || sn.account.HasInterest(sn.deliverSubject) {
		return nil
	}
	select {
	case <-sn.quit:
		return errStreamGone
	default:
		return errNoInterest
	}
}

// hasLiteralSubscription reports whether the deliver subject has a subscription without wildcards.
func (sn *Sender) hasLiteralSubscription() bool {
	for _, sub := range sn.account.Sublist().Match(sn.deliverSubject).Plain {
		if sub.Subject() == string(sn.deliverSubject) {
			return true
		}
	}
	return false
}

// Write implements io.Writer: it splits the data into chunks, and waits while the window is full.
func (sn *Sender) Write(b []byte) (int, error) {
	n := len(b)
	for len(b) > 0 {
		size := min(cap(sn.buf)-len(sn.buf), len(b))
		sn.buf = append(sn.buf, b[:size]...)
		b = b[size:]
		if len(sn.buf) == cap(sn.buf) {
			if err := sn.sendChunk(); err != nil {
				return 0, err
			}
		}
	}
	return n, nil
}

// sendChunk waits until fewer than sn.window chunks are unacknowledged, and then sends the full chunk in buf.
func (sn *Sender) sendChunk() error {
	timeout := time.NewTimer(max(minAckTimeout, time.Duration(len(sn.buf))*time.Second/minBytesPerSecond))
	defer timeout.Stop()
	for sn.unackedChunks >= sn.window {
		select {
		case <-sn.acks:
			sn.unackedChunks--
		case <-timeout.C:
			return errChunkAckTimeout
		case <-sn.quit:
			return errStreamGone
		}
	}
	sn.unackedChunks++
	sn.sentChunks++
	reply := fmt.Appendf(nil, "$JS.SNAPSHOT.ACK.%s.%s.%d.%d", sn.stream, sn.id, len(sn.buf), sn.sentChunks)
	if !sn.publisher.PublishToUserSubject(sn.account, sn.deliverSubject, reply, nil, nil, sn.buf) {
		return errNoInterest
	}
	sn.publisher.EndBatch()
	sn.buf = sn.buf[:0]
	return nil
}
