package consumer

import (
	"encoding/json"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// Meta returns what is stored about the consumer.
func (c *Consumer) Meta() *layout.ConsumerMeta {
	return &layout.ConsumerMeta{Name: c.name, Created: c.created, Start: c.start, Resume: c.resume, Config: c.cfg, Stored: c.stored}
}

// IsVolatile reports whether the consumer is in memory while its stream is on disk. On a replicated
// stream mem_storage does not have that effect: the next leader needs the consumer. A direct consumer
// is always volatile: it has no metadata, so nothing would remove its state after a restart. [JC-52]
func (c *Consumer) IsVolatile() bool {
	return (c.cfg.MemoryStorage || c.cfg.Direct) && c.env.Dir != "" && !c.stored
}

// StoreState puts a volatile consumer into the store of its stream, which is about to be replicated.
func (c *Consumer) StoreState() error {
	if !c.IsVolatile() {
		return nil
	}
	state, err := c.env.Messages.Consumer(c.name)
	if err != nil {
		return err
	}
	was := c.state.State().Clone()
	c.state, c.stored = state, true
	return c.saveFirst(&was)
}

// saveFirst stores a consumer's first state and its metadata. A state that an earlier consumer of the
// same name has left on disk is replaced before the metadata is written: after a crash in between, the
// new consumer would continue where the earlier one ended, and skip messages. [J-73]
func (c *Consumer) saveFirst(st *store.ConsumerState) error {
	found := c.state.State().Delivered != store.SeqPair{}
	c.propose(Change{Kind: Reset, State: st})
	if c.survivesRestart() {
		if err := c.stream.SyncReusedName(c.name, found); err != nil {
			return err
		}
	}
	return c.saveMeta()
}

// FitReplicas lowers the consumer's num_replicas to that of its stream. On interest and work queue streams,
// which allow no other number, it raises it too. [JC-33]
func (c *Consumer) FitReplicas(stream *api.StreamConfig) error {
	fits := c.cfg.Replicas == stream.Replicas || c.cfg.Replicas < stream.Replicas && stream.Retention == api.LimitsRetention
	if c.cfg.Replicas == 0 || fits {
		return nil
	}
	next := *c.cfg
	next.Replicas = stream.Replicas
	c.cfg = &next // it must match the stream even if saving fails
	return c.saveMeta()
}

// RemoveMeta removes what is stored about the consumer, unless it is closed: another consumer may have
// its name by then.
func (c *Consumer) RemoveMeta() error {
	if c.closed || !c.survivesRestart() && !c.savesVolatileMeta() {
		return nil
	}
	if err := c.finishMove(); err != nil {
		return err
	}
	return c.stream.SaveConsumer(layout.ConsumerNote{Name: c.name, Passing: c.isPassing()})
}

// survivesRestart reports whether the consumer survives a restart.
func (c *Consumer) survivesRestart() bool {
	return c.env.Dir != "" && !c.IsVolatile()
}

// savesVolatileMeta reports whether an in-memory consumer saves its metadata anyway, so that after a
// restart its interest stream releases the messages that it retained.
func (c *Consumer) savesVolatileMeta() bool {
	return c.IsVolatile() && !c.cfg.Direct && c.stream.Config().Retention == api.InterestRetention
}

// saveMeta saves the consumer's metadata, if it needs any on disk.
func (c *Consumer) saveMeta() error {
	if !c.survivesRestart() && !c.savesVolatileMeta() {
		return nil
	}
	text, err := json.Marshal(c.Meta())
	if err != nil {
		return err
	}
	if err := c.stream.SaveConsumer(layout.ConsumerNote{Name: c.name, Passing: c.isPassing(), Text: text}); err != nil {
		return err
	}
	return c.finishMove()
}

// saveConfig saves a new configuration, and installs it if that succeeds. Otherwise a client that
// tries again would be told that it has nothing to change.
func (c *Consumer) saveConfig(next *api.ConsumerConfig) error {
	old, passing := c.cfg, c.isPassing()
	c.cfg = next
	c.moving = c.moving || passing != c.isPassing()
	err := c.saveMeta()
	if err != nil {
		c.cfg = old
	}
	return err
}

// isPassing reports whether the consumer may be gone after a power cut.
func (c *Consumer) isPassing() bool { return c.cfg.MemoryStorage || layout.IsShortLived(c.cfg) }

// finishMove removes the metadata from the directory that the configuration does not select, if it may
// be there.
func (c *Consumer) finishMove() error {
	if !c.moving {
		return nil
	}
	err := c.stream.SaveConsumer(layout.ConsumerNote{Name: c.name, Passing: !c.isPassing()})
	c.moving = err != nil
	return err
}
