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

// FormerConsumer is a consumer of a former cluster's stream, as one of its servers had it. Its copies have a
// log of their own: the server with the newest messages of a stream may have an older position.
type FormerConsumer struct {
	// ID distinguishes it from earlier consumers of the same name.
	ID     string          `json:"id"`
	Name   string          `json:"name"`
	Config json.RawMessage `json:"config"`
	// Created is when it was made.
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

// Consumers returns the consumers that a stream had in the former cluster, as this server had them.
func (s *Startup) Consumers(account, stream string) (list []FormerConsumer, err error) {
	root, _ := s.options.originals()
	if root == nil {
		return nil, errNoOriginals
	}
	s.former.Do(func() { s.cluster, s.clusterErr = natsstore.OpenCluster(root, s.options.keys()) })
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
		c := FormerConsumer{ID: consumerID(from.Ref, x.Name, x.Created), Name: x.Name, Config: x.Config, Created: x.Created, Term: x.Term, Index: x.Index}
		if x.State != nil {
			c.State = x.State.AppendState(nil)
		}
		list = append(list, c)
	}
	return list, nil
}

var errNoOriginals = errors.New("the files of the nats-server are gone")

// SetConsumers replaces the consumers of a copy that is not open by those in list, and removes the
// deleted ones.
func (s *Startup) SetConsumers(account, dir string, cfg *api.StreamConfig, list []FormerConsumer, deleted []string) error {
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
	c := &streamCopy{imp: &importer{Options: s.options}, from: from, config: cfg, dir: dir, mark: copyMark{Began: time.Now()}}
	if err := c.openStore(); err != nil {
		return err
	}
	err := c.setConsumers(deleted)
	if err == nil {
		from.Notes = nil // they were logged before
		err = c.findReturned()
	}
	for _, n := range from.Notes {
		s.broker.Log().Warnf("JetStream stream '%s > %s' of nats-server: %s", account, cfg.Name, n)
	}
	if err == nil {
		err = c.store.Sync()
	}
	return errors.Join(err, c.store.Close())
}

func (c *streamCopy) setConsumers(deleted []string) error {
	var failed error
	err := layout.EachConsumer(c.imp.FS, c.dir, func(n layout.ConsumerNote) {
		if !slices.Contains(deleted, n.Name) {
			return
		}
		n.Text = nil
		failed = errors.Join(failed, n.Write(c.imp.FS, c.dir))
		if err := c.store.RemoveConsumer(n.Name); !errors.Is(err, store.ErrConsumer) {
			failed = errors.Join(failed, err)
		}
	})
	if err = errors.Join(err, failed); err != nil {
		return err
	}
	for i := range c.from.Consumers {
		if err := c.copyConsumer(&c.from.Consumers[i]); err != nil {
			return err
		}
	}
	return c.store.Commit(0)
}
