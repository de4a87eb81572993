package catchup

import (
	"encoding/binary"
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

const (
	// partBytes bounds the messages of one response, unless a single message is larger.
	partBytes = 128 << 10
	// maxPieceBytes bounds what Sender.Snapshot returns.
	maxPieceBytes = 1 << 20
)

// phase identifies the content of a part of a snapshot; see the package comment.
type phase byte

const (
	begin phase = iota
	gone
	messages
	end
	phases
)

// snapshotRequest asks for a part of a snapshot.
type snapshotRequest struct {
	phase       phase
	from, below uint64 // sequences
	offset      uint64 // in the response
}

func (q *snapshotRequest) encode() []byte {
	u := binary.AppendUvarint
	return u(u(u([]byte{byte(q.phase)}, q.from), q.below), q.offset)
}

var (
	errRequest    = errors.New("malformed snapshot request")
	errNoSnapshot = errors.New("the state of the stream as of that change is not there any more")
)

// Sender answers the requests of replicas that catch up. Its zero value is ready. The store's writer uses it.
type Sender struct {
	snapshot *file.Snapshot
	index    uint64          // of the snapshot
	request  snapshotRequest // the last one, with offset 0
	response []byte
}

// Snapshot returns a part of a stream's snapshot at an index. If ask is nil it takes a new snapshot and
// returns its first part. It does the work of raft.StateMachine.Snapshot.
func (s *Sender) Snapshot(from *file.Store, index uint64, ask []byte) ([]byte, error) {
	var q snapshotRequest
	if ask == nil {
		snapshot, err := from.Snapshot()
		if err != nil {
			return nil, err
		}
		*s = Sender{snapshot: snapshot, index: index}
	} else {
		v := store.Varints{Rest: ask}
		q = snapshotRequest{phase(v.Byte()), v.Uint(), v.Uint(), v.Uint()}
		if v.Bad || len(v.Rest) > 0 || q.phase >= phases {
			return nil, errRequest
		}
	}
	if s.snapshot == nil || s.index != index {
		return nil, errNoSnapshot
	}
	if err := s.prepareResponse(q); err != nil {
		return nil, err
	}
	if q.offset > uint64(len(s.response)) {
		return nil, errRequest
	}
	rest := s.response[q.offset:]
	piece := rest[:min(len(rest), maxPieceBytes-2)]
	more := byte(0)
	if len(piece) < len(rest) {
		more = 1
	}
	return append([]byte{byte(q.phase), more}, piece...), nil
}

// prepareResponse builds the whole response to a request, unless that was done for an earlier piece.
func (s *Sender) prepareResponse(q snapshotRequest) error {
	q.offset = 0
	if s.response != nil && s.request == q {
		return nil
	}
	next, data, err := s.snapshot.Next(), []byte(nil), error(nil)
	switch q.phase {
	case gone:
		data, next, err = s.snapshot.Removed(q.from, q.below)
	case messages:
		data, next, err = s.snapshot.Messages(q.from, partBytes)
	case end:
		data, s.response = s.snapshot.End(), nil // the Sender may live long: free large buffers
	}
	if err != nil {
		return err
	}
	s.request, s.response = q, append(binary.AppendUvarint(s.response[:0], next), data...)
	return nil
}
