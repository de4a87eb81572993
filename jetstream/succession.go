package jetstream

import (
	"path"

	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// Of two streams with one name the newer one is served, and the older one is quarantined: it was deleted,
// and its server has missed that. See meta.Stream.YieldsTo. [JC-98]

// succeeds reports whether an unreplicated stream on this server's disk may replace the assigned streams
// that it conflicts with.
func (sh *sharing) succeeds(account string, s *stream.Stream) bool {
	older, ok := sh.streams.Predecessors(account, s.Config(), s.Created)
	return ok && len(older) > 0 && sh.lostMeta
}

// isSuperseded reports whether a stream that is open, or else offline, has a successor. want is the
// assignment of its name. change is held.
func (t *tenant) isSuperseded(name string, want *meta.Listing) bool {
	streams := &t.engine.shared.Load().streams
	if s := t.stream(name); s != nil {
		return want != nil && want.ID != identity(s) && streams.HasSuccessor(t.name, s.Config(), s.Created)
	}
	m, _, err := layout.ReadStream(t.engine.opts.FS, path.Join(t.folder(), name))
	if err != nil {
		return false
	}
	// A replica has no use after its successor was deleted too: its group is gone.
	return streams.HasSuccessor(t.name, m.Config, m.Created) || m.Group != "" && want != nil && want.Created.After(m.Created)
}

// retire quarantines a stream that has a successor. change is held.
func (t *tenant) retire(name string) error {
	t.engine.log.Warnf("JetStream stream '%s > %s' is not served any more: a newer stream has its name or subjects, so it was deleted while this server was away", t.name, name)
	s := t.stream(name)
	if s == nil {
		return t.setAside(name)
	}
	err := t.closeStream(s)
	if s.Dir == "" {
		return err
	}
	if err == nil {
		err = t.setAsideCopy(s)
	}
	t.reopenLater(s, err)
	return err
}
