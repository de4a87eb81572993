package consumer

import (
	"encoding/json"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/layout"
)

// Meta returns what is stored about the consumer.
func (c *Consumer) Meta() *layout.ConsumerMeta {
	return &layout.ConsumerMeta{Name: c.name, Created: c.created, Start: c.start, Resume: c.resume, Config: c.cfg, Stored: c.stored}
}

// IsVolatile reports whether the consumer is in memory while its stream is on disk. On a stream with
// several copies mem_storage does not have that effect: the next leader needs the consumer. [JC-52]
func (c *Consumer) IsVolatile() bool { return c.cfg.MemoryStorage && c.env.Dir != "" && !c.stored }

// StoreState puts a volatile consumer into the store of its stream, which is about to get copies.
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
	c.propose(Change{Kind: Reset, State: &was})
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
	c.cfg = &next
	return c.saveMeta()
}

// RemoveMeta removes what is stored about the consumer.
func (c *Consumer) RemoveMeta() {
	if c.survivesRestart() || c.leavesNote() {
		c.removeMeta(c.isPassing())
	}
}

// survivesRestart reports whether the consumer survives a restart.
func (c *Consumer) survivesRestart() bool {
	return c.env.Dir != "" && !c.IsVolatile() && !c.cfg.Direct
}

// leavesNote reports whether an in-memory consumer saves its metadata anyway, so that after a
// restart its interest stream releases the messages that it retained.
func (c *Consumer) leavesNote() bool {
	return c.IsVolatile() && !c.cfg.Direct && c.stream.Config().Retention == api.InterestRetention
}

// saveMeta saves the consumer's metadata, if it needs any on disk.
func (c *Consumer) saveMeta() error {
	if !c.survivesRestart() && !c.leavesNote() {
		return nil
	}
	text, err := json.Marshal(c.Meta())
	if err != nil {
		return err
	}
	return c.stream.SaveConsumer(layout.ConsumerNote{Name: c.name, Passing: c.isPassing(), Text: text})
}

// isPassing reports whether the consumer may be gone after a power cut.
func (c *Consumer) isPassing() bool { return c.cfg.MemoryStorage || layout.Passing(c.cfg) }

// removeMeta removes the metadata from the folder that passing selects.
func (c *Consumer) removeMeta(passing bool) {
	if err := c.stream.SaveConsumer(layout.ConsumerNote{Name: c.name, Passing: passing}); err != nil {
		c.env.Log.Warnf("JetStream consumer '%s > %s > %s': %v", c.env.Account.Name(), c.env.Stream, c.name, err)
	}
}
