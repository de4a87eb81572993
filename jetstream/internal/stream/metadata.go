package stream

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
)

// writeEntryMetadata is writeMetadataFiles for the entry at index, which the store has already.
func (s *Stream) writeEntryMetadata(index uint64, metadata []metadataChange) error {
	if err := s.writeMetadataFiles(metadata); err != nil || !needsSync(metadata) {
		return err
	}
	return s.saveMemoryMeta(index)
}

// writeMetadataFiles writes the consumer and configuration changes of a committed entry to their files. If the replica
// stops before all are written, it writes them again after the restart. Fast batches, API requests and outcomes are
// only remembered.
func (s *Stream) writeMetadataFiles(metadata []metadataChange) error {
	var longLived []layout.ConsumerRecord
	for i := range metadata {
		n := &metadata[i]
		var err error
		switch n.Kind {
		case metadataConsumer:
			if n.Consumer.Passing {
				err = s.shortLived.Defer(n.Consumer) // StateMachine.Replay restores it after a crash
			} else {
				longLived = append(longLived, n.Consumer)
			}
		case metadataConfig:
			err, s.committedConfig = s.SaveConfig(n.Config), n.Config
		case metadataFastBatch:
			s.rememberFastBatch(n.FastBatch)
		case metadataAttempt:
			s.requests.Add(*n.Attempt)
		case metadataOutcomes:
			s.keepOutcomes(n.Outcomes, false)
		case metadataMsgID:
		}
		if err != nil {
			return fmt.Errorf("stream %s: %w", s.Name, err)
		}
	}
	if err := s.consumerFiles.Write(s.Env.FS, s.Dir, longLived); err != nil {
		return fmt.Errorf("stream %s: %w", s.Name, err)
	}
	return nil
}

// SaveConsumer implements consumer.Stream.
func (s *Stream) SaveConsumer(n layout.ConsumerRecord) error {
	switch {
	case len(n.Text) > maxConfigBytes: // even on an unreplicated stream, which may get replicas
		return fmt.Errorf("the configuration has more than %d MiB as JSON: use fewer or shorter filters", maxConfigBytes>>20)
	case s.isReplicated():
		s.mustCommit = true
		s.metadataChanges = append(s.metadataChanges, metadataChange{Kind: metadataConsumer, Consumer: n})
		return nil
	case !n.Passing:
		return s.saveLongLivedConsumer(n)
	case n.Text != nil && s.consumers[n.Name] == nil:
		return s.shortLived.Create(n)
	}
	return s.shortLived.Update(n, s.Env.SyncAlways)
}

// EachStoredConsumer calls f with the committed metadata of each consumer. It also works on a follower, and any
// goroutine may call it.
func (s *Stream) EachStoredConsumer(f func(layout.ConsumerRecord)) error {
	if err := s.shortLived.Flush(); err != nil {
		return err
	}
	return layout.EachConsumer(s.Env.FS, s.Dir, f)
}

// SyncIfConsumerNameReused implements consumer.Stream. It syncs the store before a new consumer reuses the name of a
// deleted one. Without the sync, the new consumer could inherit the deleted consumer's state after a crash. A
// replicated stream needs no sync, because it commits a consumer's metadata and state in one log entry.
func (s *Stream) SyncIfConsumerNameReused(name string, hasOldState bool) (err error) {
	if s.isReplicated() || (!hasOldState && !s.deletedConsumers.MayHave(name)) {
		return nil
	}
	s.mustCommit = true
	s.AfterTurn(func(failed error) { err = failed })
	s.commitTurn()
	if err != nil {
		return err
	}
	err = s.Messages.Sync()
	s.handleMaintenanceError(err)
	if err == nil {
		s.deletedConsumers = consumer.ApproximateNameSet{}
	}
	return err
}

// EntryNeedsSync reports whether applying a log entry waits for the disk, because it changes a metadata file that is
// synced.
func EntryNeedsSync(text []byte) bool {
	metadata, _, _ := ParseEntry(text) // a malformed entry fails when it is applied
	return needsSync(metadata)
}

// IsEntrySlow reports whether applying a small log entry may take long: it needs a sync, or has a purge by subject,
// such as a rollup, for which a follower may have to read millions of messages.
func IsEntrySlow(text []byte) bool {
	metadata, changes, _ := ParseEntry(text)
	return needsSync(metadata) || format.HasPurges(changes)
}

func needsSync(metadata []metadataChange) bool {
	return slices.ContainsFunc(metadata, func(n metadataChange) bool {
		return n.Kind == metadataConfig || (n.Kind == metadataConsumer && !n.Consumer.Passing)
	})
}
