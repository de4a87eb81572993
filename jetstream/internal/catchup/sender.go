package catchup

import (
	"encoding/binary"
	"errors"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

const (
	// partBytes limits the total size of the messages in one response, unless a single message is larger.
	partBytes = 128 << 10
	// maxPieceBytes is the maximum size of one piece of a response, as returned by SnapshotSender.Snapshot. It leaves
	// space in a Raft snapshot part for the prefix that a stream adds.
	maxPieceBytes = 1<<20 - 16
	// senderIndexFlag marks the sender's applied index, which takes the place of the next sequence in the end phase.
	senderIndexFlag = 1 << 63
)

// snapshotPhase is a stage in the transfer of a snapshot. Each phase sends a different kind of data.
type snapshotPhase byte

const (
	phaseBegin    snapshotPhase = iota // sends the stream's next sequence
	phaseRemoved                       // sends the sequences of removed messages
	phaseMessages                      // sends the messages that the replica lacks
	phaseEnd                           // sends the consumers
	numPhases
)

// snapshotRequest asks for a part of a snapshot.
type snapshotRequest struct {
	phase       snapshotPhase
	from, below uint64 // the requested stream sequences: from <= seq < below
	offset      uint64 // where in the response the requested piece begins
}

func (q *snapshotRequest) encode() []byte {
	u := binary.AppendUvarint
	return u(u(u([]byte{byte(q.phase)}, q.from), q.below), q.offset)
}

func parseSnapshotRequest(b []byte) (snapshotRequest, error) {
	v := store.Varints{Rest: b}
	q := snapshotRequest{snapshotPhase(v.Byte()), v.Uint(), v.Uint(), v.Uint()}
	if v.Bad || len(v.Rest) > 0 || q.phase >= numPhases {
		return q, errMalformedRequest
	}
	return q, nil
}

var (
	errMalformedRequest = errors.New("malformed snapshot request")
	errNoSnapshot       = errors.New("the stream's snapshot at that index is no longer available")
)

// SnapshotSender serves snapshots to replicas that are catching up. Its zero value is ready to use. Only the goroutine
// that writes to the store may use it.
type SnapshotSender struct {
	snapshot *file.Snapshot
	index    uint64          // the Raft index of the snapshot
	request  snapshotRequest // the last request, with its offset set to 0
	response []byte          // the whole response to the last request
}

// Snapshot implements raft.StateMachine.Snapshot for a stream's store: it returns the requested part of the snapshot
// at index. If the request is nil, it takes a new snapshot and returns its first part.
func (s *SnapshotSender) Snapshot(from *file.Store, index uint64, request []byte) ([]byte, error) {
	var q snapshotRequest
	if request == nil {
		snapshot, err := from.Snapshot()
		if err != nil {
			return nil, err
		}
		*s = SnapshotSender{snapshot: snapshot, index: index}
	} else {
		var err error
		q, err = parseSnapshotRequest(request)
		if err != nil {
			return nil, err
		}
	}
	if s.snapshot == nil || s.index != index {
		return nil, errNoSnapshot
	}
	if err := s.prepareResponse(from, q); err != nil {
		return nil, err
	}
	if q.offset > uint64(len(s.response)) {
		return nil, errMalformedRequest
	}
	rest := s.response[q.offset:]
	piece := rest[:min(len(rest), maxPieceBytes-2)]
	more := byte(0)
	if len(piece) < len(rest) {
		more = 1
	}
	return append([]byte{byte(q.phase), more}, piece...), nil
}

// prepareResponse builds the whole response to q in s.response. It does nothing if q only asks for another piece of the
// response that is already there.
func (s *SnapshotSender) prepareResponse(from *file.Store, q snapshotRequest) error {
	q.offset = 0
	if s.response != nil && s.request == q {
		return nil
	}
	next := s.snapshot.Next()
	data := []byte(nil)
	err := error(nil)
	switch q.phase {
	case phaseRemoved:
		data, next, err = s.snapshot.Removed(q.from, q.below)
	case phaseMessages:
		data, next, err = s.snapshot.Messages(q.from, partBytes)
	case phaseEnd:
		// This is the last phase. Release the response buffer, which may be large, because the SnapshotSender may live
		// long.
		data = s.snapshot.End()
		next = senderIndexFlag | from.State().Applied
		s.response = nil
	}
	if err != nil {
		return err
	}
	s.request, s.response = q, append(binary.AppendUvarint(s.response[:0], next), data...)
	return nil
}
