package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
)

// NATSConsumer is a consumer of a nats-server cluster, as stored on one of its servers. Each consumer has its own
// Raft log, so the server with a stream's newest messages may not have the newest consumer state.
type NATSConsumer struct {
	// ID distinguishes the consumer from earlier consumers with the same name.
	ID     string          `json:"id"`
	Name   string          `json:"name"`
	Config json.RawMessage `json:"config"`
	// Created is the consumer's creation time.
	Created time.Time `json:"created"`
	// State is the encoded store.ConsumerState, or nil if the consumer has delivered nothing.
	State []byte `json:"state,omitempty"`
	// Term and Index identify the newest entry in the consumer's Raft log.
	Term  uint64 `json:"term,omitempty"`
	Index uint64 `json:"index,omitempty"`
}

// consumerID returns an id that distinguishes a consumer from earlier ones of the same name.
func consumerID(stream natsstore.Ref, name string, created time.Time) string {
	return layout.StreamID(stream.Account, stream.Name+" "+name, created)
}

// ReadNATSConsumers returns the consumers of a stream that belonged to a nats-server cluster. It reads them from the
// nats-server files on this server.
func (s *StartupMigrator) ReadNATSConsumers(account, stream string) (list []NATSConsumer, err error) {
	root, _ := s.options.natsStoreDir()
	if root == nil {
		return nil, errNoOriginals
	}
	s.clusterOnce.Do(func() { s.cluster, s.clusterErr = natsstore.OpenCluster(root, s.options.keys()) })
	ref := natsstore.Ref{Account: account, Name: stream}
	if s.clusterErr != nil {
		return nil, s.clusterErr
	}
	if s.cluster == nil || s.cluster.Streams[ref] == nil {
		return nil, errNoOriginals
	}
	from, err := natsstore.OpenStream(root, ref, s.options.keys())
	if err != nil {
		return nil, withOperatorAdvice(err)
	}
	s.cluster.Advance(from)
	for i := range from.Consumers {
		x := &from.Consumers[i]
		if x.Err != nil {
			// This consumer was not migrated, which was logged at the time.
			continue
		}
		c := NATSConsumer{ID: consumerID(from.Ref, x.Name, x.Created), Name: x.Name, Config: x.Config, Created: x.Created, Term: x.Term, Index: x.Index}
		if x.State != nil {
			c.State = x.State.AppendState(nil)
		}
		list = append(list, c)
	}
	return list, nil
}

var errNoOriginals = errors.New("the files of the nats-server are gone")

// UpdateMigratedConsumers updates the consumers of the migrated replica in dir. The replica must not be open.
// UpdateMigratedConsumers removes the consumers whose names are in deletedNames, and adds or overwrites the consumers
// in list.
func (s *StartupMigrator) UpdateMigratedConsumers(account, dir string, cfg *api.StreamConfig, list []NATSConsumer, deletedNames []string) error {
	from := &natsstore.Stream{Ref: natsstore.Ref{Account: account, Name: cfg.Name}}
	for _, x := range list {
		c := natsstore.Consumer{Name: x.Name, Config: x.Config, Created: x.Created}
		if x.State != nil {
			c.State = new(store.ConsumerState)
			if _, err := c.State.Decode(x.State); err != nil {
				return fmt.Errorf("consumer %q: %w", x.Name, err)
			}
		}
		from.Consumers = append(from.Consumers, c)
	}
	si := &streamImport{imp: &importer{Options: s.options.withKeyedFS()}, original: from, config: cfg, dir: dir, checkpoint: checkpoint{Began: time.Now()}}
	if err := si.openStore(); err != nil {
		return err
	}
	err := si.setConsumers(deletedNames)
	if err == nil {
		// Discard the warnings about the consumers. They were already logged during the migration.
		from.Notes = nil
		err = si.handleLeftoverAckedMessages()
	}
	for _, n := range from.Notes {
		s.broker.Log().Warnf("JetStream stream '%s > %s' of nats-server: %s", account, cfg.Name, n)
	}
	if err == nil {
		err = si.store.Sync()
	}
	return errors.Join(err, si.store.Close())
}

// setConsumers removes the consumers named in deleted from the migrated replica. It then stores the consumers listed in
// si.original.Consumers.
func (si *streamImport) setConsumers(deleted []string) error {
	var failed error
	err := layout.EachConsumer(si.imp.FS, si.dir, func(n layout.ConsumerRecord) {
		if !slices.Contains(deleted, n.Name) {
			return
		}
		n.Text = nil
		failed = errors.Join(failed, n.Write(si.imp.FS, si.dir))
		if err := si.store.RemoveConsumer(n.Name); !errors.Is(err, store.ErrConsumer) {
			failed = errors.Join(failed, err)
		}
	})
	err = errors.Join(err, failed)
	if err != nil {
		return err
	}
	for i := range si.original.Consumers {
		if err := si.copyConsumer(&si.original.Consumers[i]); err != nil {
			return err
		}
	}
	return si.store.Commit(0)
}
