package catchup

import (
	"errors"
	"fmt"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

var errMalformedResponse = errors.New("malformed state of a stream")

// ErrReplicaAhead means that a snapshot cannot be installed, because it ends before the replica's last message.
var ErrReplicaAhead = errors.New("this replica has messages that the other one does not have")

// SnapshotReceiver brings a replica up to date with the responses of a [SnapshotSender]. Its zero value is ready to
// use. Only the goroutine that writes to the store may use it.
type SnapshotReceiver struct {
	request  snapshotRequest
	response []byte // the pieces of the current response received so far
	nextSeq  uint64 // the stream's next sequence once the replica has caught up
	// senderIndex is the sender's applied index at the end of the transfer, or 0 if it is unknown.
	senderIndex uint64
}

// InstallSnapshot implements raft.StateMachine.InstallSnapshot for a stream's store: it installs one part of the
// snapshot at index. It returns the request for the next part, or nil once the replica has reached that index. It calls
// onMessage for each message that it receives.
func (t *SnapshotReceiver) InstallSnapshot(
	into *file.Store, index uint64, part []byte, first bool, onMessage func(m *store.Record),
) (nextRequest []byte, err error) {
	if first {
		*t = SnapshotReceiver{}
	}
	if len(part) < 2 || snapshotPhase(part[0]) != t.request.phase || part[1] > 1 {
		return nil, errMalformedResponse
	}
	t.response = append(t.response, part[2:]...)
	if len(t.response) > t.request.phase.maxResponseBytes() {
		return nil, errMalformedResponse
	}
	if part[1] == 1 {
		t.request.offset = uint64(len(t.response))
		return t.request.encode(), nil
	}
	v := store.Varints{Rest: t.response}
	next := v.Uint()
	if v.Bad {
		return nil, errMalformedResponse
	}
	t.response = nil
	done, err := t.applyResponse(into, index, next, v.Rest, onMessage)
	if err != nil || done {
		return nil, err
	}
	return t.request.encode(), nil
}

// ExpectsMessages reports whether the next part of the snapshot will contain messages.
func (t *SnapshotReceiver) ExpectsMessages() bool { return t.request.phase == phaseMessages }

// MayLackMessagesAt reports whether a replica that has applied its log up to index may have fewer messages than the
// others had at that index. The last snapshot may have left out messages that only a later entry removes.
func (t *SnapshotReceiver) MayLackMessagesAt(index uint64) bool { return index < t.senderIndex }

// CompleteIndex returns the lowest index for which MayLackMessagesAt is false.
func (t *SnapshotReceiver) CompleteIndex() uint64 { return t.senderIndex }

// maxResponseBytes is the maximum size of a response with all its pieces. It is enough for the largest message.
const maxResponseBytes = 2 * store.MaxRecordBytes

// maxResponseBytes returns the maximum size of a response in the phase. The last has the states of all consumers.
func (p snapshotPhase) maxResponseBytes() int {
	if p == phaseEnd {
		return format.MaxStateBytes
	}
	return maxResponseBytes
}

// applyResponse applies a response to the store, and sets the next request.
func (t *SnapshotReceiver) applyResponse(into *file.Store, index, next uint64, data []byte, onMessage func(m *store.Record)) (done bool, err error) {
	switch t.request.phase {
	case phaseBegin:
		t.nextSeq = next
		have := into.State().LastSeq + 1
		if have > next {
			return false, fmt.Errorf("%w: it has %d, the other one %d", ErrReplicaAhead, have-1, next-1)
		}
		t.request = snapshotRequest{phase: phaseRemoved, from: 1, below: have}
		return false, nil
	case phaseRemoved:
		if err := into.ApplyRemovedRanges(data); err != nil {
			return false, err
		}
		t.request = (snapshotRequest{phase: phaseRemoved, from: next, below: t.request.below})
		if next >= t.request.below {
			t.request = snapshotRequest{phase: phaseMessages, from: t.request.below}
		}
	case phaseMessages:
		if next <= t.request.from && next < t.nextSeq {
			return false, errMalformedResponse
		}
		if err := into.Apply(0, data, onMessage); err != nil {
			return false, err
		}
		t.request = snapshotRequest{phase: phaseMessages, from: next}
	case phaseEnd:
		if next&senderIndexFlag != 0 {
			t.senderIndex = next &^ senderIndexFlag
		}
		return true, into.Apply(index, data, onMessage)
	}
	if t.request.phase == phaseMessages && t.request.from >= t.nextSeq {
		t.request = snapshotRequest{phase: phaseEnd}
	}
	return false, nil
}
