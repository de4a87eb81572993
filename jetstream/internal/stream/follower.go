package stream

import (
	"path"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
)

// ConsumerInfosIfFollower describes the consumers of a follower, sorted by name. It returns nil on the leader. Fields
// that only the leader maintains, such as num_waiting, are zero. num_pending is counted on request, at no cost for each
// message. [JC-101]
func (s *Stream) ConsumerInfosIfFollower() (list []*api.ConsumerInfo) {
	follows := false
	if s.Inspect(func() { follows = !s.IsLeader() }) != nil || !follows {
		return nil
	}
	// Read the files on the caller's goroutine, so that the stream's goroutine can keep applying entries.
	stored := s.readConsumers()
	now := time.Now().UTC()
	// Inspect fails only if the stream has stopped, and the empty list is correct then.
	_ = s.Inspect(func() {
		for _, name := range s.Messages.Consumers() {
			meta := stored[name]
			if meta == nil || s.IsLeader() {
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
	// Count on the caller's goroutine too, because a wildcard may match many subjects.
	for _, i := range list {
		i.NumPending = consumer.CountUndelivered(s.Messages, stored[i.Name], i.Delivered.Stream)
	}
	return list
}

// readConsumers reads the consumers' metadata files and returns their contents by consumer name. An unreadable file is
// skipped and is not an error, because its consumer may have just been deleted.
func (s *Stream) readConsumers() map[string]*layout.ConsumerMeta {
	s.logFailure(s.shortLived.Flush())
	stored := make(map[string]*layout.ConsumerMeta)
	for _, dir := range []string{path.Join(s.Dir, layout.ShortLivedDir), path.Join(s.Dir, layout.ConsumersDir)} {
		names, _ := metafile.List(s.Env.FS, dir)
		for _, name := range names {
			metas, _ := layout.ReadConsumers(s.Env.FS, dir, name)
			for i := range metas {
				stored[metas[i].Name] = &metas[i]
			}
		}
	}
	return stored
}
