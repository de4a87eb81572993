package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// NATSConsumer is a consumer in a nats-server cluster, as one of its servers had it. A consumer has its own
// Raft log, so the server with the newest messages of a stream may have an older position.
type NATSConsumer struct {
	// ID distinguishes it from earlier consumers of the same name.
	ID     string          `json:"id"`
	Name   string          `json:"name"`
	Config json.RawMessage `json:"config"`
	// Created is when it was created.
	Created time.Time `json:"created"`
	// State is its position as store.ConsumerState encodes it, nil if nothing was delivered.
	State []byte `json:"state,omitempty"`
	// Term and Index are those of the newest entry in its log.
	Term  uint64 `json:"term,omitempty"`
	Index uint64 `json:"index,omitempty"`
}

// consumerID returns an id that distinguishes a consumer from earlier ones of the same name.
func consumerID(stream natsstore.Ref, name string, created time.Time) string {
	return layout.Identity(stream.Account, stream.Name+" "+name, created)
}

// Consumers returns the consumers that a stream had in the nats-server cluster, as this server had them.
func (s *Startup) Consumers(account, stream string) (list []NATSConsumer, err error) {
	root, _ := s.options.originals()
	if root == nil {
		return nil, errNoOriginals
	}
	s.openCluster.Do(func() { s.cluster, s.clusterErr = natsstore.OpenCluster(root, s.options.keys()) })
	ref := natsstore.Ref{Account: account, Name: stream}
	if s.clusterErr != nil {
		return nil, s.clusterErr
	}
	if s.cluster == nil || s.cluster.Streams[ref] == nil {
		return nil, errNoOriginals
	}
	from, err := natsstore.OpenStream(root, ref, s.options.keys())
	if err != nil {
		return nil, withAdvice(err)
	}
	s.cluster.Advance(from)
	for i := range from.Consumers {
		x := &from.Consumers[i]
		if x.Err != nil {
			continue // it was left out, and that was logged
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

// SetConsumers replaces the consumers of a migrated replica that is not open by those in list, and removes the
// deleted ones.
func (s *Startup) SetConsumers(account, dir string, cfg *api.StreamConfig, list []NATSConsumer, deleted []string) error {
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
	si := &streamImport{imp: &importer{Options: s.options}, from: from, config: cfg, dir: dir, checkpoint: checkpoint{Began: time.Now()}}
	if err := si.openStore(); err != nil {
		return err
	}
	err := si.setConsumers(deleted)
	if err == nil {
		from.Notes = nil // they were logged before
		err = si.findReturned()
	}
	for _, n := range from.Notes {
		s.broker.Log().Warnf("JetStream stream '%s > %s' of nats-server: %s", account, cfg.Name, n)
	}
	if err == nil {
		err = si.store.Sync()
	}
	return errors.Join(err, si.store.Close())
}

func (si *streamImport) setConsumers(deleted []string) error {
	var failed error
	err := layout.EachConsumer(si.imp.FS, si.dir, func(n layout.ConsumerNote) {
		if !slices.Contains(deleted, n.Name) {
			return
		}
		n.Text = nil
		failed = errors.Join(failed, n.Write(si.imp.FS, si.dir))
		if err := si.store.RemoveConsumer(n.Name); !errors.Is(err, store.ErrConsumer) {
			failed = errors.Join(failed, err)
		}
	})
	if err = errors.Join(err, failed); err != nil {
		return err
	}
	for i := range si.from.Consumers {
		if err := si.copyConsumer(&si.from.Consumers[i]); err != nil {
			return err
		}
	}
	return si.store.Commit(0)
}
