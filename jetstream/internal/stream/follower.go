package stream

import (
	"path"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/store/metafile"
)

// FollowerConsumers returns the consumers of a follower, sorted by name, and nothing for a leader. What
// only the leader knows, such as num_pending and num_waiting, is zero. [JC-101]
func (s *Stream) FollowerConsumers() (list []*api.ConsumerInfo) {
	follows := false
	if s.Inspect(func() { follows = !s.isLeading() }) != nil || !follows {
		return nil
	}
	stored := s.readConsumers() // not on the stream's goroutine, which has entries to apply
	now := time.Now().UTC()
	_ = s.Inspect(func() { // a stream that has ended has no consumers
		for _, name := range s.Messages.Consumers() {
			meta := stored[name]
			if meta == nil || s.isLeading() {
				continue
			}
			c, err := s.Messages.Consumer(name)
			if err != nil {
				continue
			}
			st := c.State()
			list = append(list, &api.ConsumerInfo{
				Stream: s.Name, Name: name, Created: meta.Created, Config: meta.Config.Shown(), Time: now,
				Delivered:     api.SequenceInfo{Consumer: st.Delivered.Consumer, Stream: st.Delivered.Stream},
				AckFloor:      api.SequenceInfo{Consumer: st.AckFloor.Consumer, Stream: st.AckFloor.Stream},
				NumAckPending: st.NumPending(), NumRedelivered: st.NumRedelivered(),
				Paused: meta.Config.PauseUntil != nil && meta.Config.PauseUntil.After(now),
			})
		}
	})
	return list
}

// readConsumers returns the stored configurations by consumer name, without those that cannot be read:
// they may have been deleted just now.
func (s *Stream) readConsumers() map[string]*layout.ConsumerMeta {
	stored := make(map[string]*layout.ConsumerMeta)
	for _, dir := range []string{path.Join(s.Dir, layout.ShortLivedDir), path.Join(s.Dir, layout.ConsumersDir)} {
		names, _ := metafile.List(s.Env.FS, dir)
		for _, name := range names {
			if meta, err := layout.ReadConsumer(s.Env.FS, dir, name); err == nil {
				stored[meta.Name] = meta
			}
		}
	}
	return stored
}
