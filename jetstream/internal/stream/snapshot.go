package stream

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// A stream's snapshot is sent in parts. The first parts hold metadata, the state outside the store:
// configuration, consumer metadata and message ids. The remaining parts hold the store. Each part has one of two
// formats:
//
//	'n' | index of the first record of the next part, or 0 at the end | an entry with metadata only
//	's' | a part of the store's snapshot, from package catchup
//
// A request for a part begins with the letter of that part. In a request, 'n' is followed by the index of the first
// metadata record wanted, and 's' by a request of package catchup.
const (
	partMetadata = 'n'
	partStore    = 's'
)

// Snapshot returns one part of a snapshot. A replica needs a snapshot when the entries that it lacks have been
// truncated from the Raft log. The request argument is nil for the first part.
func (sm *StateMachine) Snapshot(index uint64, request []byte) (part []byte, err error) {
	s, messages := sm.stream, sm.stream.FileStore()
	// A snapshot cannot be read while changes are uncommitted. In that case, pause the leader and commit at once,
	// without waiting for lazyCommitDelay.
	defer func() { s.pause.updateForSnapshot(err, s.inbox.signal) }()
	s.remover.finishStoreRollups()
	s.remover.notifyRemoved()
	switch {
	case request == nil:
		sm.firstStorePart, err = sm.snapshotSender.Snapshot(messages, index, nil)
		if err == nil {
			sm.snapshotMetadata, err = s.snapshotMetadata()
		}
		if err != nil {
			return nil, err
		}
		return sm.encodeMetadataPart(0)
	case request[0] == partMetadata:
		from, n := binary.Uvarint(request[1:])
		if n <= 0 || from > uint64(len(sm.snapshotMetadata)) {
			return nil, errMalformedEntry
		}
		return sm.encodeMetadataPart(int(from))
	case len(request) == 1:
		return append([]byte{partStore}, sm.firstStorePart...), nil
	}
	part, err = sm.snapshotSender.Snapshot(messages, index, request[1:])
	return append([]byte{partStore}, part...), err
}

// NewSnapshotPredictor returns a function for one transfer of a snapshot. Given each request and the part that responds
// to it, the function returns the request that InstallSnapshot will make next, or nil if it cannot tell.
func NewSnapshotPredictor() func(request, part []byte) []byte {
	var messages catchup.Predictor
	return func(request, part []byte) []byte {
		if part[0] == partMetadata {
			next, _ := binary.Uvarint(part[1:])
			return encodeRequestAfterMetadata(next)
		}
		if next := messages.PredictRequest(request[1:], part[1:]); next != nil {
			return append([]byte{partStore}, next...)
		}
		return nil
	}
}

// encodeRequestAfterMetadata returns the request for the metadata from the record next on, or for the store if next
// is 0.
func encodeRequestAfterMetadata(next uint64) []byte {
	if next > 0 {
		return binary.AppendUvarint([]byte{partMetadata}, next)
	}
	return []byte{partStore}
}

// encodeMetadataPart encodes one snapshot part of configuration, consumer metadata and message ids, starting at
// sm.snapshotMetadata[from].
func (sm *StateMachine) encodeMetadataPart(from int) ([]byte, error) {
	text, next, err := encodeMetadataEntry(sm.snapshotMetadata, from)
	return append(binary.AppendUvarint([]byte{partMetadata}, uint64(next)), text...), err
}

// snapshotMetadata returns the stream's state that is kept outside its store: configuration, consumer metadata and
// message ids.
func (s *Stream) snapshotMetadata() ([]metadataChange, error) {
	metadata := []metadataChange{{Kind: metadataConfig, Config: s.committedConfig}}
	err := s.EachStoredConsumer(func(n layout.ConsumerRecord) {
		metadata = append(metadata, metadataChange{Kind: metadataConsumer, Consumer: n})
	})
	if err != nil {
		return nil, err
	}
	metadata = s.appendRequestRecords(metadata)
	for _, r := range s.dedupe.allRecords() {
		metadata = append(metadata, metadataChange{Kind: metadataMsgID, ID: r})
	}
	return append(metadata, metadataChange{Kind: metadataMsgID, ID: msgIDRecord{ID: s.dedupe.lastID}}), nil
}

// InstallSnapshot installs a part of another replica's snapshot. It returns the request for the next part, or nil once
// the snapshot at the given log index is fully installed.
func (sm *StateMachine) InstallSnapshot(index uint64, part []byte, first bool) (request []byte, err error) {
	s := sm.stream
	if first {
		s.unsubscribe()
		sm.snapshotReceiver = catchup.SnapshotReceiver{}
		sm.storePartBegun = false
		sm.servesDirect = false
		s.dedupe = msgIDs{window: s.dedupe.window}
		s.committedFastBatches = nil
		s.scheduleIndex = nil
		err = s.FileStore().BeginSnapshotInstall()
		if err == nil {
			// Direct gets watch this counter to detect a snapshot installation during their read. Increment it here:
			// BeginSnapshotInstall has reset the replica's position to 0, and nothing has been removed yet.
			s.snapshotInstalls.Add(1)
			s.completeIndex.Store(math.MaxUint64)
			s.shortLived.DiscardDeferred()
			s.consumerFiles.Reset()
			err = layout.ClearConsumers(s.Env.FS, s.Dir)
		}
		if err != nil {
			return nil, err
		}
	}
	if len(part) == 0 {
		return nil, errMalformedEntry
	}
	if part[0] == partMetadata {
		return sm.installMetadataPart(part[1:])
	}
	request, err = sm.snapshotReceiver.InstallSnapshot(s.FileStore(), index, part[1:], !sm.storePartBegun, func(*store.Record) {})
	sm.storePartBegun = true
	s.updateUsage()
	if err != nil || request != nil {
		return append([]byte{partStore}, request...), err
	}
	s.completeIndex.Store(sm.snapshotReceiver.CompleteIndex())
	if err := s.scheduleErasureSweep(); err != nil {
		return nil, err
	}
	// Save a checkpoint with the message ids. They cannot be recovered from the store if their messages were removed.
	return nil, sm.Save(new(sm.Checkpoint()))
}

// installMetadataPart installs a snapshot part that holds configuration, consumer metadata or message ids. It returns
// the request for the next part.
func (sm *StateMachine) installMetadataPart(part []byte) (request []byte, err error) {
	s := sm.stream
	next, n := binary.Uvarint(part)
	if n <= 0 {
		return nil, errMalformedEntry
	}
	metadata, _, err := ParseEntry(part[n:])
	if err == nil {
		// No log entry could restore these records after a crash, so none may stay deferred.
		err = errors.Join(s.writeMetadataFiles(metadata), s.shortLived.Flush())
	}
	if err != nil {
		return nil, err
	}
	for _, n := range metadata {
		switch {
		case n.Kind == metadataConfig:
			if err := s.configure(n.Config); err != nil {
				return nil, err
			}
		case n.Kind == metadataMsgID && n.ID.Seq == 0:
			s.dedupe.lastID = n.ID.ID
		case n.Kind == metadataMsgID:
			s.dedupe.add(n.ID.ID, n.ID.Seq, n.ID.At)
		}
	}
	return encodeRequestAfterMetadata(next), nil
}

// ExpectsMessages reports whether the next part for InstallSnapshot contains messages.
func (sm *StateMachine) ExpectsMessages() bool { return sm.snapshotReceiver.ExpectsMessages() }
