package catchup

import (
	"encoding/binary"
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

const (
	// partBytes bounds the messages of one answer, unless a single message is larger.
	partBytes = 128 << 10
	// MaxPieceBytes bounds what State returns.
	MaxPieceBytes = 1 << 20
)

// phase is what a part of the state is about.
type phase byte

const (
	begin phase = iota
	gone
	messages
	end
	phases
)

// snapshotRequest asks for a part of the state.
type snapshotRequest struct {
	phase       phase
	from, below uint64 // sequences
	offset      uint64 // in the answer
}

func (q *snapshotRequest) encode() []byte {
	u := binary.AppendUvarint
	return u(u(u([]byte{byte(q.phase)}, q.from), q.below), q.offset)
}

var (
	errRequest    = errors.New("malformed snapshot request")
	errNoSnapshot = errors.New("the state of the stream as of that change is not there any more")
)

// Sender answers the questions of copies that catch up. Its zero value is ready. The store's
// writer uses it.
type Sender struct {
	snapshot *file.Image
	index    uint64          // that the image is of
	request  snapshotRequest // last, with offset 0
	response []byte
}

// Snapshot returns a part of a stream's state as of an index. If ask is nil it returns the first part,
// of the current state. It does the work of quorum.Machine's State.
func (s *Sender) Snapshot(from *file.Store, index uint64, ask []byte) ([]byte, error) {
	var q snapshotRequest
	if ask == nil {
		image, err := from.Image()
		if err != nil {
			return nil, err
		}
		*s = Sender{snapshot: image, index: index}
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
	piece := rest[:min(len(rest), MaxPieceBytes-2)]
	more := byte(0)
	if len(piece) < len(rest) {
		more = 1
	}
	return append([]byte{byte(q.phase), more}, piece...), nil
}

// prepareResponse builds the whole answer to a question, unless that was done for an earlier piece.
func (s *Sender) prepareResponse(q snapshotRequest) error {
	q.offset = 0
	if s.response != nil && s.request == q {
		return nil
	}
	next, data, err := s.snapshot.Next(), []byte(nil), error(nil)
	switch q.phase {
	case gone:
		data, next, err = s.snapshot.Gone(q.from, q.below)
	case messages:
		data, next, err = s.snapshot.Messages(q.from, partBytes)
	case end:
		data, s.response = s.snapshot.End(), nil // the source may stay for long, the memory of large answers must not
	}
	if err != nil {
		return err
	}
	s.request, s.response = q, append(binary.AppendUvarint(s.response[:0], next), data...)
	return nil
}
