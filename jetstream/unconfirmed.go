package jetstream

import (
	"errors"
	"path"
	"sync"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// A create writes the stream's directory first and its assignment second, and may fail in between.
//
// A kill leaves a directory without an assignment. The client has meanwhile created the stream on another
// server, so whatever this one acknowledged would be lost: it is unconfirmed, and not served until the meta
// leader has decided. A timeout may leave an assignment without a directory: it is abandoned, and withdrawn.

// interruptedCreates are a server's unconfirmed and abandoned streams.
type interruptedCreates struct {
	unconfirmed sync.Map // meta.Key to the *stream.Stream, which is not open
	abandoned   sync.Map // meta.Key to the stream's ID
}

// holdUnconfirmed holds a stream back that was found on disk, and reports whether it did: if it has no
// assignment, and has never had a message or a consumer.
func (t *tenant) holdUnconfirmed(s *stream.Stream, m *layout.PlacedMeta) bool {
	sh, l := t.engine.shared.Load(), t.listing(s.Name)
	if sh == nil || !sh.site.CameWithList() || m.Group != "" || m.Former != nil || l != nil && (l.ID == identity(s) || l.Deletes(identity(s))) {
		return false
	}
	if layout.IsAside(path.Base(s.Dir)) {
		return false
	}
	look := stream.New(t.streamEnv, m.Config, m.Created, s.Dir)
	if look.Copied = m.Config.Replicas > 1; look.Open(m.Config) != nil {
		return false
	}
	used := look.Messages.State().LastSeq >= max(m.Config.FirstSeq, 1)
	unreadable := layout.EachConsumer(t.engine.opts.FS, s.Dir, func(layout.ConsumerNote) { used = true })
	if t.closeUnstarted(look) != nil || unreadable != nil || used {
		return false
	}
	k := meta.Key{Account: t.name, Stream: s.Name}
	sh.interrupted.unconfirmed.Store(k, s)
	sh.reconciler.Add(k)
	return true
}

// unconfirmed returns the stream of a name that is held back, nil if there is none.
func (t *tenant) unconfirmed(name string) *stream.Stream {
	if sh := t.engine.shared.Load(); sh != nil {
		if s, ok := sh.interrupted.unconfirmed.Load(meta.Key{Account: t.name, Stream: name}); ok && s.(*stream.Stream).Env == t.streamEnv {
			return s.(*stream.Stream)
		}
	}
	return nil
}

// settleUnconfirmed serves or discards a stream that is held back. One that conflicts with no other is
// assigned, since it may as well be older than the meta group. The meta group is current, and change is held.
func (t *tenant) settleUnconfirmed(k meta.Key, want *meta.Listing) error {
	sh, s := t.engine.shared.Load(), t.unconfirmed(k.Stream)
	if want == nil || want.ID != identity(s) {
		refused := api.ErrStreamNameExist
		if s.Config().Replicas <= 1 && (want == nil || want.Settings == nil && want.Deleted.Before(s.Created)) {
			refused = t.enlist(s, s.Config())
		}
		switch {
		case refused == nil:
			sh.streams.AwaitChanged(k, want)
		case refused.IsTaken():
			t.engine.log.Noticef("JetStream stream '%s > %s': removing the empty directory of a create that did not finish", t.name, s.Name)
			err := t.discardStream(s)
			if err == nil {
				sh.interrupted.unconfirmed.Delete(k)
			}
			return err
		default:
			return refused
		}
	}
	sh.interrupted.unconfirmed.Delete(k)
	if err := t.reopenStream(s.Dir); err != nil {
		t.takeOffline(s.Name, err)
	}
	return nil
}

// noteAbandoned records that a new stream is given up after an error of the meta group, which may have
// committed its assignment all the same.
func (t *tenant) noteAbandoned(s *stream.Stream, why *api.Error) {
	if why != nil && errors.Is(why, api.ErrClusterNotAvail) {
		sh, k := t.engine.shared.Load(), meta.Key{Account: t.name, Stream: s.Name}
		sh.interrupted.abandoned.Store(k, identity(s))
		sh.reconciler.Add(k)
	}
}

// isAbandonedCreate reports whether an assignment is that of a stream which this server has given up.
func (sh *sharing) isAbandonedCreate(k meta.Key, want *meta.Listing) bool {
	id, ok := sh.interrupted.abandoned.Load(k)
	return ok && want != nil && want.Settings != nil && want.ID == id
}

// withdrawAbandoned deletes the assignment of a stream that was never served.
func (sh *sharing) withdrawAbandoned(k meta.Key, want *meta.Listing) error {
	if err := sh.list.Unlist(k.Account, k.Stream, want.ID, ""); err != nil {
		return err
	}
	sh.interrupted.abandoned.CompareAndDelete(k, want.ID)
	return nil
}
