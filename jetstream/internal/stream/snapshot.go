package stream

import (
	"encoding/binary"
	"errors"
	"math"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/internal/msgid"
	"github.com/midge-nats/midge/jetstream/store"
)

// A stream's snapshot is sent in parts. The first parts hold metadata, the state outside the store:
// configuration, consumer metadata, outcomes and message ids. The remaining parts hold the store. Each part has one of
// two formats:
//
//	'n' | index of the first record of the next part, or 0 at the end | an entry with metadata only
//	's' | a part of the store's snapshot, from package catchup
//
// A request for a part begins with the letter of that part. In a request, 'n' is followed by the index of the first
// metadata record wanted, and 's' by a request of package catchup.
// The receiver only returns the index that it was given.
const (
	partMetadata = 'n'
	partStore    = 's'
)

// firstIDIndex is the index of the first part with message ids. The indexes from there on are those of msgid.Set.Page.
const firstIDIndex = 1 << 40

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
			sm.snapshotIDEnds = s.dedupe.Ends()
		}
		if err != nil {
			return nil, err
		}
		return sm.encodeMetadataPart(0)
	case request[0] == partMetadata:
		from, n := binary.Uvarint(request[1:])
		if n > 0 && from >= firstIDIndex {
			return sm.encodeIDsPart(from - firstIDIndex)
		}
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

// encodeMetadataPart encodes one snapshot part of configuration and consumer metadata, starting at
// sm.snapshotMetadata[from].
func (sm *StateMachine) encodeMetadataPart(from int) ([]byte, error) {
	text, next, err := encodeMetadataEntry(sm.snapshotMetadata, from)
	nextIndex := uint64(next)
	if next == 0 && sm.snapshotIDEnds != (msgid.Positions{}) {
		nextIndex = firstIDIndex
	}
	return append(binary.AppendUvarint([]byte{partMetadata}, nextIndex), text...), err
}

// encodeIDsPart encodes one snapshot part of message ids. It leaves out those that have expired meanwhile.
func (sm *StateMachine) encodeIDsPart(from uint64) ([]byte, error) {
	page, next := sm.stream.dedupe.Page(from, sm.snapshotIDEnds, metadataBytesPerEntry)
	if next > 0 {
		next += firstIDIndex
	}
	metadata := make([]metadataChange, len(page))
	for i, r := range page {
		metadata[i] = metadataChange{Kind: metadataMsgID, ID: r}
	}
	text, err := encodeEntry(metadata, []byte{})
	return append(binary.AppendUvarint([]byte{partMetadata}, next), text...), err
}

// snapshotMetadata returns the stream's state that is kept outside its store: configuration, consumer metadata,
// outcomes and the id of the last message.
func (s *Stream) snapshotMetadata() ([]metadataChange, error) {
	metadata := []metadataChange{{Kind: metadataConfig, Config: s.committedConfig}}
	err := s.EachStoredConsumer(func(n layout.ConsumerRecord) {
		metadata = append(metadata, metadataChange{Kind: metadataConsumer, Consumer: n})
	})
	if err != nil {
		return nil, err
	}
	if o := s.outcomes.latest.Load(); o != nil {
		metadata = append(metadata, metadataChange{Kind: metadataOutcomes, Outcomes: o.text})
	}
	if seq := s.findLostSeq(); s.Memory != nil && seq > s.Messages.State().LastSeq {
		metadata = append(metadata, metadataChange{Kind: metadataLostSeq, LostSeq: seq})
	}
	metadata = s.appendRequestRecords(metadata)
	return append(metadata, metadataChange{Kind: metadataMsgID, ID: msgid.Record{ID: string(s.dedupe.Last())}}), nil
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
		s.dedupe.Clear()
		s.dropOutcomes() // they may quote a message whose erasure this replica has missed
		s.committedFastBatches = nil
		s.scheduleIndex = nil
		err = errors.Join(s.beginMemorySnapshot(), s.FileStore().BeginSnapshotInstall())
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
	if err := errors.Join(s.scheduleErasureSweep(), s.endMemorySnapshot(index)); err != nil {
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
		case n.Kind == metadataLostSeq:
			s.inheritLostSeq(n.LostSeq)
		case n.Kind == metadataMsgID && n.ID.Seq == 0:
			s.dedupe.SetLast([]byte(n.ID.ID))
		case n.Kind == metadataMsgID:
			s.dedupe.Restore([]byte(n.ID.ID), n.ID.Seq, n.ID.At, n.ID.TraceID)
		}
	}
	if next == 0 {
		err = s.resumeMemoryMeta()
	}
	return encodeRequestAfterMetadata(next), err
}

// ExpectsMessages reports whether the next part for InstallSnapshot contains messages.
func (sm *StateMachine) ExpectsMessages() bool { return sm.snapshotReceiver.ExpectsMessages() }
