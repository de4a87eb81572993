package backup

import (
	"bytes"
	"errors"
	"io"
	"time"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/core"
)

// receiveTimeout is how long the client may be silent.
const receiveTimeout = 5 * time.Second

// maxWaiting is how many chunks may wait.
const maxWaiting = 16

var (
	errSilent  = errors.New("restore timed out")
	errNoReply = errors.New("a chunk without a reply subject")

	// ErrStopped means that the server stopped before the archive was complete.
	ErrStopped = errors.New("server shutdown")
)

// chunk is one message of the client's.
type chunk struct {
	reply, data []byte
}

// Receiver receives an archive from a client: it is the reader that Read reads from.
type Receiver struct {
	// Immutable after construction.
	account *core.Account
	subject string
	sub     *core.Subscription
	quit    <-chan struct{}
	chunks  chan chunk

	// Publisher sends the responses; set it before the first Read.
	Publisher  *core.Publisher
	rest       []byte // unread part of the current chunk
	bytes      int64
	end        []byte // reply subject of the last chunk
	unfinished bool   // the restore has failed, and the client has more to send
}

// NewReceiver returns a receiver that listens on a subject of its own for the chunks
// of a stream's archive. It stops when quit is closed.
func NewReceiver(acc *core.Account, stream string, quit <-chan struct{}) (rc *Receiver, err error) {
	rc = &Receiver{account: acc, subject: "$JS.SNAPSHOT.RESTORE." + stream + "." + nuid.Next(), quit: quit, chunks: make(chan chunk, maxWaiting)}
	rc.sub, err = acc.Handle(rc.subject, "", func(_ *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		select {
		case rc.chunks <- chunk{bytes.Clone(m.Reply), bytes.Clone(m.Payload())}:
			return true
		default:
			return false // a client must wait for a response before it sends more
		}
	})
	return rc, err
}

// Subject returns where the client sends its chunks.
func (rc *Receiver) Subject() string { return rc.subject }

// Bytes returns how many bytes have arrived.
func (rc *Receiver) Bytes() int64 { return rc.bytes }

// Read implements io.Reader over the chunks. It acknowledges each chunk when it starts to read it.
func (rc *Receiver) Read(b []byte) (int, error) {
	select {
	case <-rc.quit: // one chunk can unpack to gigabytes
		return 0, ErrStopped
	default:
	}
	for len(rc.rest) == 0 {
		c, err := rc.next()
		if err != nil {
			return 0, err
		}
		if len(c.reply) == 0 {
			return 0, errNoReply
		}
		if len(c.data) == 0 {
			rc.end = c.reply
			return 0, io.EOF
		}
		rc.bytes += int64(len(c.data))
		rc.rest = c.data
		rc.Publisher.PublishAs(rc.account, c.reply, nil, nil, nil, nil)
		rc.Publisher.EndBatch()
	}
	n := copy(b, rc.rest)
	rc.rest = rc.rest[n:]
	return n, nil
}

// Close stops listening. If the restore has failed before the client has sent all, Close waits for
// its next chunk first: the client gets the error then, not only at the end. The caller has to call
// Answer and then RefuseRest.
func (rc *Receiver) Close(failed bool) {
	if failed && len(rc.end) == 0 {
		c, _ := rc.next() // without one there is nobody to respond to
		rc.end, rc.unfinished = c.reply, len(c.data) > 0
	}
	if !rc.unfinished {
		rc.account.Unhandle(rc.sub)
	}
}

// RefuseRest repeats the error to a client that keeps sending, up to its last chunk: some clients look only at
// the response to that.
func (rc *Receiver) RefuseRest(body []byte) {
	for rc.unfinished {
		rc.end = nil
		rc.Close(true)
		rc.Respond(core.Position{}, body)
		rc.Publisher.EndBatch()
	}
}

// next waits for the client's next chunk.
func (rc *Receiver) next() (chunk, error) {
	timeout := time.NewTimer(receiveTimeout)
	defer timeout.Stop()
	select {
	case c := <-rc.chunks:
		return c, nil
	case <-timeout.C:
		return chunk{}, errSilent
	case <-rc.quit:
		return chunk{}, ErrStopped
	}
}

// Respond sends the result to every reply subject that waits for a response. at is the position of the restored
// stream, zero for none.
func (rc *Receiver) Respond(at core.Position, body []byte) {
	for reply := rc.end; len(reply) > 0; reply = rc.nextReply() {
		rc.Publisher.PublishAck(core.IntentOutput, at, rc.account, reply, nil, body)
	}
}

// nextReply returns the reply subject of the next chunk that waits, nil for none.
func (rc *Receiver) nextReply() []byte {
	select {
	case c := <-rc.chunks:
		return c.reply
	default:
		return nil
	}
}
