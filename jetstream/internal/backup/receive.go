package backup

import (
	"bytes"
	"errors"
	"io"
	"time"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/internal/inflow"
)

// receiveTimeout is how long a restore waits for the client's next chunk, unless that may still be arriving.
const receiveTimeout = 5 * time.Second

// maxQueuedChunks is the maximum number of received chunks that are queued for reading.
const maxQueuedChunks = 16

var (
	errReceiveTimeout = errors.New("restore timed out")
	errNoReply        = errors.New("a chunk without a reply subject")

	// ErrStopped means that the server stopped before the archive was complete.
	ErrStopped = errors.New("server shutdown")
)

// chunk is one message from the client, carrying a part of the archive.
type chunk struct {
	reply, data []byte
}

// Receiver receives an archive from a client in chunks. It is the io.Reader to pass to the function Read.
type Receiver struct {
	// Immutable after construction.
	account *core.Account
	subject string
	sub     *core.Subscription
	quit    <-chan struct{}
	chunks  chan chunk

	client inflow.Watch

	// Publisher sends the responses; set it before the first Read.
	Publisher         *core.Publisher
	unread            []byte // unread part of the current chunk
	bytes             int64  // total size of the chunks received
	lastReply         []byte // reply subject of the last chunk
	expectsMoreChunks bool   // the restore has failed, and the client has more to send
}

// NewReceiver returns a Receiver that subscribes to a new, unique subject for the chunks of the named stream's
// archive. The first chunk is expected on the connection from, which may be nil. The Receiver stops when quit is
// closed.
func NewReceiver(acc *core.Account, stream string, from *core.Conn, quit <-chan struct{}) (rc *Receiver, err error) {
	rc = &Receiver{account: acc, subject: "$JS.SNAPSHOT.RESTORE." + stream + "." + nuid.Next(), quit: quit, chunks: make(chan chunk, maxQueuedChunks)}
	rc.client.RecordArrival(from)
	rc.sub, err = acc.AddHandler(rc.subject, "", func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		rc.client.RecordArrival(p.Conn())
		select {
		case rc.chunks <- chunk{bytes.Clone(m.Reply), bytes.Clone(m.Payload())}:
			return true
		default:
			// The queue is full, so drop the chunk. A client must wait for the response to a chunk before it sends
			// the next.
			return false
		}
	})
	return rc, err
}

// Subject returns the subject to which the client must send its chunks.
func (rc *Receiver) Subject() string { return rc.subject }

// Bytes returns how many bytes have arrived.
func (rc *Receiver) Bytes() int64 { return rc.bytes }

// Read implements io.Reader over the chunks. It acknowledges each chunk when it starts to read it.
func (rc *Receiver) Read(b []byte) (int, error) {
	select {
	// Check for shutdown on every call, not only between chunks: one chunk can decompress to gigabytes.
	case <-rc.quit:
		return 0, ErrStopped
	default:
	}
	for len(rc.unread) == 0 {
		c, err := rc.nextChunk()
		if err != nil {
			return 0, err
		}
		if len(c.reply) == 0 {
			return 0, errNoReply
		}
		if len(c.data) == 0 {
			rc.lastReply = c.reply
			return 0, io.EOF
		}
		rc.bytes += int64(len(c.data))
		rc.unread = c.data
		rc.Publisher.PublishToUserSubject(rc.account, c.reply, nil, nil, nil, nil)
		rc.Publisher.EndBatch()
	}
	n := copy(b, rc.unread)
	rc.unread = rc.unread[n:]
	return n, nil
}

// Close prepares for the final response of a restore, and normally unsubscribes from the chunks. If the restore has
// failed early, Close waits for the client's next chunk, so that the error can be sent as the response to it. If the
// client has still more chunks to send, the subscription stays open.
//
// After Close, the caller must call Respond, followed by RejectRemainingChunks.
func (rc *Receiver) Close(failed bool) {
	if failed && len(rc.lastReply) == 0 {
		// The error can be ignored: if no chunk arrives, c.reply is empty, and Respond sends nothing.
		c, _ := rc.nextChunk()
		rc.lastReply, rc.expectsMoreChunks = c.reply, len(c.data) > 0
	}
	if !rc.expectsMoreChunks {
		rc.account.RemoveHandler(rc.sub)
	}
}

// RejectRemainingChunks sends body, which is an error response, for every further chunk of a failed restore, up to and
// including the final chunk. Some clients check only the response to the final chunk.
func (rc *Receiver) RejectRemainingChunks(body []byte) {
	for rc.expectsMoreChunks {
		rc.lastReply = nil
		rc.Close(true)
		rc.Respond(core.StreamPosition{}, body)
		rc.Publisher.EndBatch()
	}
}

// nextChunk waits for the client's next chunk.
func (rc *Receiver) nextChunk() (chunk, error) {
	timeout := time.NewTimer(receiveTimeout)
	defer timeout.Stop()
	defer rc.client.EndSilence()
	for {
		select {
		case c := <-rc.chunks:
			return c, nil
		case <-timeout.C:
			if !rc.client.PollBusy() && len(rc.chunks) == 0 {
				return chunk{}, errReceiveTimeout
			}
			timeout.Reset(inflow.PollInterval)
		case <-rc.quit:
			return chunk{}, ErrStopped
		}
	}
}

// Respond sends body, the result of the restore, as the response to the last chunk that was read and to all queued
// chunks. streamPos is the position of the restored stream, or zero if no stream was restored.
func (rc *Receiver) Respond(streamPos core.StreamPosition, body []byte) {
	for reply := rc.lastReply; len(reply) > 0; reply = rc.popChunkReplySubject() {
		rc.Publisher.PublishAck(core.IntentUserSubject, streamPos, rc.account, reply, nil, body)
	}
}

// popChunkReplySubject removes the next chunk from the queue and returns its reply subject, or nil if the queue is
// empty.
func (rc *Receiver) popChunkReplySubject() []byte {
	select {
	case c := <-rc.chunks:
		return c.reply
	default:
		return nil
	}
}
