package consumer

import (
	"encoding/json"
	"slices"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
)

// Meta returns the consumer's metadata in the form in which it is stored on disk.
func (c *Consumer) Meta() *layout.ConsumerMeta {
	return &layout.ConsumerMeta{
		Name: c.name, Created: c.created, Start: c.startSeq, Resume: c.lastPerSubjectEnd, Config: c.cfg, Stored: c.stateInStore,
		Refiltered: c.refilteredUpTo, Stranded: c.strandedUpTo, Exclusive: c.exclusiveSeq, Redirected: c.redirectedAt,
	}
}

// IsVolatile reports whether the consumer keeps its state only in memory although its stream is on disk. Setting
// mem_storage makes an ephemeral consumer volatile, except on a replicated stream, where the next leader needs the
// state. A direct consumer is always volatile. It has no metadata file, so nothing would remove its stored state after
// a restart. [JC-52]
func (c *Consumer) IsVolatile() bool {
	return (c.cfg.MemoryStorage || c.cfg.Direct) && c.env.Dir != "" && !c.stateInStore
}

// MoveStateToStore moves the state of a volatile consumer from memory into the stream's store. It is called when the
// stream is about to be replicated.
func (c *Consumer) MoveStateToStore() error {
	if !c.IsVolatile() {
		return nil
	}
	state, err := c.env.Messages.Consumer(c.name)
	if err != nil {
		return err
	}
	was := c.state.State().Clone()
	c.state, c.stateInStore = state, true
	return c.saveInitialState(&was)
}

// saveInitialState stores a consumer's initial state and its metadata. An earlier consumer with the same name may have
// left its state on disk. That state is replaced first, and the metadata is written second. In the opposite order, a
// crash between the writes would make the new consumer resume from the old position and skip messages. [J-73]
func (c *Consumer) saveInitialState(st *store.ConsumerState) error {
	if !c.mayStoreMarks() {
		c.unstoredMarks, st.Marks = st.Marks, nil
	}
	if c.IsVolatile() { // a proposal would cost the stream a commit, although nothing in its store changes
		reset := StateChange{Kind: Reset, State: st}
		reset.Apply(c.state)
		return c.saveMeta()
	}
	found := c.state.State().Delivered != store.SeqPair{}
	c.propose(StateChange{Kind: Reset, State: st})
	if c.survivesRestart() {
		if err := c.stream.SyncIfConsumerNameReused(c.name, found); err != nil {
			return err
		}
	}
	return c.saveMeta()
}

// ClampReplicas lowers the consumer's num_replicas if it exceeds the stream's. Interest and work queue streams require
// the two numbers to be equal, so on those streams it also raises a lower value. [JC-33]
func (c *Consumer) ClampReplicas(stream *api.StreamConfig) error {
	fits := c.cfg.Replicas == stream.Replicas || (c.cfg.Replicas < stream.Replicas && stream.Retention == api.LimitsRetention)
	if c.cfg.Replicas == 0 || fits {
		return nil
	}
	next := *c.cfg
	next.Replicas = stream.Replicas
	// Keep the new configuration even if saving fails, because the stream's replica count has already changed.
	c.cfg = &next
	return c.saveMeta()
}

// RemoveMeta removes the consumer's metadata file. It does nothing if the consumer is closed, because a new consumer
// may be using the same name by then.
func (c *Consumer) RemoveMeta() error {
	if c.closed || (!c.survivesRestart() && !c.savesMetaButNotState()) {
		return nil
	}
	if err := c.removeOldMetaFile(); err != nil {
		return err
	}
	// Saving a record without text removes the file.
	return c.stream.SaveConsumer(layout.ConsumerRecord{Name: c.name, Passing: c.isShortLived()})
}

// survivesRestart reports whether the consumer survives a restart.
func (c *Consumer) survivesRestart() bool {
	return c.env.Dir != "" && !c.IsVolatile()
}

// savesMetaButNotState reports whether the consumer saves its metadata although its state is only in memory. It does so
// on an interest stream. After a restart, the stream learns from the file that the consumer is gone, and removes the
// messages that only this consumer needed.
func (c *Consumer) savesMetaButNotState() bool {
	if c.cfg.Durable == "" && c.stream.Config().Name == "$MQTT_msgs" { // that stream looks for such messages anyway
		return false
	}
	return c.IsVolatile() && !c.cfg.Direct && c.stream.Config().Retention == api.InterestRetention
}

// saveMeta writes the consumer's metadata to disk. It does nothing if no file is needed for this consumer.
func (c *Consumer) saveMeta() error {
	if !c.survivesRestart() && !c.savesMetaButNotState() {
		return nil
	}
	text, err := json.Marshal(c.Meta())
	if err != nil {
		return err
	}
	if err := c.stream.SaveConsumer(layout.ConsumerRecord{Name: c.name, Passing: c.isShortLived(), Text: text}); err != nil {
		return err
	}
	return c.removeOldMetaFile()
}

// saveConfig saves a new configuration, and installs it only if saving succeeds. After a failure the old configuration
// must stay installed. The client's retry would otherwise look like an update that changes nothing.
func (c *Consumer) saveConfig(next *api.ConsumerConfig) error {
	old := c.cfg
	refiltered := c.refilteredUpTo
	stranded := c.strandedUpTo
	passing := c.isShortLived()
	redirected := c.redirectedAt
	if next.PauseUntil != old.PauseUntil && c.Paused() {
		c.redirectedAt = c.env.Clock.Now()
	}
	if !slices.Equal(old.Filters(), next.Filters()) {
		c.redirectedAt = c.env.Clock.Now()
		c.refilteredUpTo = c.stream.LastSeq()
		c.markStranded(c.state.State().Delivered.Stream)
	}
	c.cfg = next
	c.oldMetaMayExist = c.oldMetaMayExist || passing != c.isShortLived()
	err := c.saveMeta()
	if err != nil {
		c.cfg = old
		c.refilteredUpTo = refiltered
		c.strandedUpTo = stranded
		c.redirectedAt = redirected
	}
	return err
}

// isShortLived reports whether the consumer's metadata belongs in the directory for short-lived consumers, whose files
// may not survive a power failure.
func (c *Consumer) isShortLived() bool {
	if !c.cfg.MemoryStorage {
		return layout.IsShortLived(c.cfg)
	}
	// All replicas of a file stream, of any release, look for a durable one there. Its file is synced all the same.
	return c.cfg.Durable == "" || (c.env.Replicated && c.stream.Config().Storage != api.MemoryStorage)
}

// removeOldMetaFile removes the consumer's old metadata file. Such a file remains after an update has moved the
// metadata into or out of the directory for short-lived consumers.
func (c *Consumer) removeOldMetaFile() error {
	if !c.oldMetaMayExist {
		return nil
	}
	err := c.stream.SaveConsumer(layout.ConsumerRecord{Name: c.name, Passing: !c.isShortLived()})
	c.oldMetaMayExist = err != nil
	return err
}
