package catchup

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// Request is a request from one replica of a stream to another. By default it fetches a message that is damaged on
// the sender's disk. The optional fields select other operations: comparing replicas, or handling a change of leader.
type Request struct {
	Group  string `json:"group"` // the name of the stream's Raft group
	Seq    uint64 `json:"seq"`
	Offset int    `json:"offset,omitempty"` // where the requested piece begins in the whole response, in bytes

	// ComparedAtIndex, if not zero, is a log index at which every replica compares its ReplicaTotals with the leader's.
	// The request asks the receiver for the result of its comparison.
	ComparedAtIndex uint64 `json:"compared,omitempty"`
	// Diverged tells the receiver that its replica differs from the majority. It is sent to the server that was the
	// leader when the replicas compared their ReplicaTotals.
	Diverged bool `json:"wrong,omitempty"`

	// Forwarding and Pulls are used during a change of leader (leader.go).
	Forwarding *LeaderTransferMessage `json:"relay,omitempty"`
	Pulls      *WaitingPulls          `json:"pulls,omitempty"`
}

// Response is the response to a Request. For a fetch it contains the requested message and some of the messages that
// follow it. It is empty if the responding replica may have the message but cannot currently read it.
type Response struct {
	Size    int    `json:"size,omitempty"`    // the total size of all pieces
	Piece   []byte `json:"piece,omitempty"`   // the part of the encoded messages that begins at Request.Offset
	Removed bool   `json:"removed,omitempty"` // the message was removed from the stream
	Lost    bool   `json:"lost,omitempty"`    // the message is damaged on the responding replica too

	Compared        bool           `json:"compared,omitempty"` // the responding replica has done the requested comparison
	DifferingTotals *ReplicaTotals `json:"differs,omitempty"`  // set to the responder's totals if they differ from the leader's

	Accepted          bool              `json:"accepted,omitempty"` // the responder agrees to the step in Request.Forwarding
	PullReplySubjects [][]byte          `json:"replies,omitempty"`  // reply subjects of waiting pull requests, if Pulls.Collect was set
	PullRests         []json.RawMessage `json:"rests,omitempty"`    // what is left of those
	PullsAge          time.Duration     `json:"age,omitempty"`      // how long ago the responder got them
}

const (
	// fetchPieceBytes is the maximum size of one piece of a response.
	fetchPieceBytes = 512 << 10
	// readAheadBytes is the target size of a response. The requested message is followed by later messages, up to this
	// size. They are likely to be needed too, since damage may affect a whole segment.
	readAheadBytes = 64 << 10
)

// ServeMessageRequest responds to another replica's request for a message, by reading the message from the local store.
func ServeMessageRequest(from *file.Store, q *Request) *Response {
	var r store.Record
	switch err := from.LoadCommitted(q.Seq, &r); {
	case errors.Is(err, store.ErrDeleted):
		return &Response{Removed: true}
	case errors.Is(err, store.ErrLost):
		return &Response{Lost: true}
	case err != nil:
		return &Response{}
	}
	b := appendMessage(nil, &r)
	for seq := q.Seq + 1; len(b) < readAheadBytes && from.LoadCommitted(seq, &r) == nil; seq++ {
		more := appendMessage(b, &r)
		if len(more) > fetchPieceBytes {
			break
		}
		b = more
	}
	if q.Offset < 0 || q.Offset >= len(b) {
		return &Response{}
	}
	return &Response{Size: len(b), Piece: b[q.Offset:min(len(b), q.Offset+fetchPieceBytes)]}
}

// MessageFetcher gets intact messages from other replicas, to replace messages that are damaged on this server. Any
// goroutine may use it.
type MessageFetcher struct {
	Group string // the name of the stream's Raft group
	// Servers returns the other servers that have a replica.
	Servers func() ([]string, error)
	// SendRequest sends a request to the replica on the named server, and waits for the response.
	SendRequest func(server string, q *Request, a *Response) error

	mu sync.Mutex
	// buffered contains the encoded messages that followed the last fetched message. They cannot become stale, because
	// stored messages never change.
	buffered []byte
}

// Fetch reads a message from another replica. It returns store.ErrDeleted if the message was removed, and store.ErrLost
// if the message is damaged in all replicas. It returns store.ErrReplicasUnavailable if an unresponsive replica may
// still have the message.
func (f *MessageFetcher) Fetch(seq uint64, into *store.Record) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.takeBuffered(seq, into) {
		return nil
	}
	servers, err := f.Servers()
	if err != nil {
		return store.ErrReplicasUnavailable
	}
	lost := 0
	for _, server := range servers {
		switch err := f.fetchFrom(server, seq); {
		case errors.Is(err, store.ErrDeleted):
			return err
		case errors.Is(err, store.ErrLost):
			lost++
		case err == nil && f.takeBuffered(seq, into):
			return nil
		}
	}
	if lost == len(servers) {
		return store.ErrLost
	}
	return store.ErrReplicasUnavailable
}

// fetchFrom requests a message from one server, and collects all pieces of the response in f.buffered.
func (f *MessageFetcher) fetchFrom(server string, seq uint64) error {
	f.buffered = nil
	for {
		var a Response
		if err := f.SendRequest(server, &Request{Group: f.Group, Seq: seq, Offset: len(f.buffered)}, &a); err != nil {
			return err
		}
		switch {
		case a.Removed:
			return store.ErrDeleted
		case a.Lost:
			return store.ErrLost
		case len(a.Piece) == 0 || a.Size > maxResponseBytes || len(f.buffered)+len(a.Piece) > a.Size:
			return errMalformedResponse
		}
		f.buffered = append(f.buffered, a.Piece...)
		if len(f.buffered) == a.Size {
			return nil
		}
	}
}

// takeBuffered looks in f.buffered for the message with the given sequence, and reports whether it is there. It removes
// that message and all earlier ones from the buffer.
func (f *MessageFetcher) takeBuffered(seq uint64, into *store.Record) bool {
	for len(f.buffered) > 0 {
		v := store.Varints{Rest: f.buffered}
		b := v.Bytes(v.Count(1))
		f.buffered = v.Rest
		if !readMessage(b, into) || into.Seq > seq {
			f.buffered = nil
		} else if into.Seq == seq {
			return true
		}
	}
	return false
}

// appendMessage appends a message in the following format. Numbers are varints, and ± marks those that are signed.
//
//	length | sequence | time± | TTL± | subject: length, bytes | header: length, bytes | payload
func appendMessage(to []byte, r *store.Record) []byte {
	u, v := binary.AppendUvarint, binary.AppendVarint
	head := v(v(u(nil, r.Seq), r.Time), int64(r.TTL))
	head = append(u(head, uint64(len(r.Subject))), r.Subject...)
	head = append(u(head, uint64(len(r.Header))), r.Header...)
	return append(append(u(to, uint64(len(head)+len(r.Payload))), head...), r.Payload...)
}

// readMessage decodes a message that was encoded by appendMessage, and reports whether it is valid. b must not
// include the leading length field.
func readMessage(b []byte, into *store.Record) bool {
	v := store.Varints{Rest: b}
	seq := v.Uint()
	at := v.Int()
	ttl := v.Int()
	subject := v.Bytes(v.Count(1))
	header := v.Bytes(v.Count(1))
	if v.Bad || len(subject) > math.MaxUint16 || len(subject)+len(header)+len(v.Rest) > store.MaxRecordBytes {
		return false
	}
	into.SetBody(subject, header, v.Rest)
	into.Seq = seq
	into.Time = at
	into.TTL = time.Duration(ttl)
	into.Rollup = store.RollupNone
	into.Err = nil
	return true
}
