package stream

import (
	"fmt"

	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// writeMetadataFiles writes the consumer and configuration changes of a committed entry to their files. If the replica stops
// before all are written, it writes them again after the restart.
func (s *Stream) writeMetadataFiles(metadata []metadataChange) error {
	for i := range metadata {
		n := &metadata[i]
		var err error
		switch n.Kind {
		case metadataConsumer:
			err = n.Consumer.Write(s.Env.FS, s.Dir)
		case metadataConfig:
			err, s.committedConfig = s.Save(n.Config), n.Config
		case metadataMsgID:
		}
		if err != nil {
			return fmt.Errorf("stream %s: %w", s.Name, err)
		}
	}
	return nil
}

// SaveConsumer implements consumer.Stream.
func (s *Stream) SaveConsumer(n layout.ConsumerRecord) error {
	if !s.isReplicated() {
		return n.Write(s.Env.FS, s.Dir)
	}
	s.mustCommit = true
	s.metadataChanges = append(s.metadataChanges, metadataChange{Kind: metadataConsumer, Consumer: n})
	return nil
}

// SyncReusedName implements consumer.Stream. It syncs the store before a new consumer reuses the name of a deleted one.
// Without the sync, the new consumer could inherit the deleted consumer's state after a crash. A replicated stream
// needs no sync, because it commits a consumer's metadata and state in one log entry.
func (s *Stream) SyncReusedName(name string, found bool) (err error) {
	if s.isReplicated() || !found && !s.deletedConsumers.MayHave(name) {
		return nil
	}
	s.mustCommit = true
	s.AfterTurn(func(failed error) { err = failed })
	if s.commitTurn(); err != nil {
		return err
	}
	err = s.Messages.Sync()
	if s.handleMaintenanceError(err); err == nil {
		s.deletedConsumers = consumer.ApproximateNameSet{}
	}
	return err
}
