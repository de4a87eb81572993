package jetstream

import (
	"errors"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// A create writes the stream's directory first and its assignment second, and may fail in between.
//
// If the server is killed in between, the directory has no assignment, and the stream is called unconfirmed. The client
// may meanwhile have created the stream on another server, and any message acknowledged here would be lost. So an
// unconfirmed stream is not served until the meta leader has accepted it.
//
// If the request for the assignment times out, there may be an assignment without a directory. Such a create is called
// abandoned, and its assignment is withdrawn (deleted). The assignment of a replicated stream is also withdrawn if the
// stream loses its bootstrap server or its majority while its Raft group is still forming.

// interruptedCreates records the streams whose creation was interrupted on this server. An unconfirmed stream has a
// directory but no assignment. An abandoned stream has no directory but may have an assignment.
type interruptedCreates struct {
	unconfirmed sync.Map // maps a meta.Key to the *stream.Stream, which is not open
	abandoned   sync.Map // maps a meta.Key to the stream's ID
}

// postponeOpenIfUnconfirmed reports whether a stream that was found on disk is unconfirmed, and if so, leaves the stream
// closed for the reconciler. A stream is unconfirmed if it has no assignment and has never had a message or a consumer.
func (acc *account) postponeOpenIfUnconfirmed(s *stream.Stream, m *layout.StreamFileMeta) bool {
	ce, a := acc.engine.cluster.Load(), acc.assignment(s.Name)
	if ce == nil || !ce.node.HadMetaGroupAtStartup() || m.Group != "" || m.Migrated != nil || a != nil && (a.ID == streamID(s) || a.ShowsStreamDeleted(streamID(s))) {
		return false
	}
	if layout.IsQuarantined(path.Base(s.Dir)) {
		return false
	}
	look := stream.New(acc.streamEnv, m.Config, m.Created, s.Dir)
	if look.Replicated = m.Config.Replicas > 1; look.Open(m.Config) != nil {
		return false
	}
	used := look.Messages.State().LastSeq >= max(m.Config.FirstSeq, 1)
	unreadable := layout.EachConsumer(acc.engine.opts.FS, s.Dir, func(layout.ConsumerRecord) { used = true })
	if acc.closeUnstartedStream(look) != nil || unreadable != nil || used {
		return false
	}
	k := meta.Key{Account: acc.name, Stream: s.Name}
	ce.interruptedCreates.unconfirmed.Store(k, s)
	ce.reconciler.Add(k)
	return true
}

// unconfirmedStream returns the named stream if it was found on disk, empty and without an assignment. Otherwise it
// returns nil.
func (acc *account) unconfirmedStream(name string) *stream.Stream {
	if ce := acc.engine.cluster.Load(); ce != nil {
		if s, ok := ce.interruptedCreates.unconfirmed.Load(meta.Key{Account: acc.name, Stream: name}); ok && s.(*stream.Stream).Env == acc.streamEnv {
			return s.(*stream.Stream)
		}
	}
	return nil
}

// serveOrDiscardUnconfirmed either serves or discards a stream that was found on disk without an assignment. The stream is
// not necessarily left over from a failed create: it may have been created before the meta group existed. It is therefore
// assigned and served, unless it conflicts with another stream. This server must have caught up with the meta group. The
// caller holds changeMu.
func (acc *account) serveOrDiscardUnconfirmed(k meta.Key, want *meta.Assignment) error {
	ce, s := acc.engine.cluster.Load(), acc.unconfirmedStream(k.Stream)
	if want == nil || want.ID != streamID(s) {
		refused := api.ErrStreamNameExist
		if s.Config().Replicas <= 1 && (want == nil || want.IsDeleted() && want.Deleted.Before(s.Created)) {
			refused = acc.assignStream(s, s.Config())
		}
		switch {
		case refused == nil:
			ce.assignments.AwaitChanged(k, want)
		case refused.IsTaken():
			acc.engine.log.Noticef("JetStream stream '%s > %s': removing the empty directory of a create that did not finish", acc.name, s.Name)
			err := acc.discardStream(s)
			if err == nil {
				ce.interruptedCreates.unconfirmed.Delete(k)
			}
			return err
		default:
			return refused
		}
	}
	ce.interruptedCreates.unconfirmed.Delete(k)
	if err := acc.reopenStream(s.Dir); err != nil {
		acc.markStreamOffline(s.Name, err)
	}
	return nil
}

// recordAbandonedCreate records that the creation of a stream was abandoned because the meta group was unavailable. The meta
// group may have committed the stream's assignment nevertheless.
func (acc *account) recordAbandonedCreate(s *stream.Stream, why *api.Error) {
	if why != nil && errors.Is(why, api.ErrClusterNotAvail) {
		ce, k := acc.engine.cluster.Load(), meta.Key{Account: acc.name, Stream: s.Name}
		ce.interruptedCreates.abandoned.Store(k, streamID(s))
		ce.reconciler.Add(k)
	}
}

// isAbandonedCreate reports whether want is the assignment of a stream whose creation this server has abandoned.
func (ce *clusterEngine) isAbandonedCreate(k meta.Key, want *meta.Assignment) bool {
	id, ok := ce.interruptedCreates.abandoned.Load(k)
	return ok && want.IsLive() && want.ID == id
}

// withdrawAbandonedCreate deletes the assignment of a stream whose creation was abandoned. The stream was never served.
func (ce *clusterEngine) withdrawAbandonedCreate(k meta.Key, want *meta.Assignment) error {
	if err := ce.registrar.Unassign(k.Account, k.Stream, want.ID, ""); err != nil {
		return err
	}
	ce.interruptedCreates.abandoned.CompareAndDelete(k, want.ID)
	return nil
}

// isBootstrapServerLost reports whether the server that was creating a replicated stream is offline or has lost its
// disk. The new Raft group can then never elect a leader.
//
// The result is false for a replica that has had messages, because they prove that the creation finished. In that case
// the assignment is outdated, for example after the meta group was restored from a backup.
func (ce *clusterEngine) isBootstrapServerLost(rep *replica.Replica, a *meta.Assignment) bool {
	switch who := rep.Leadership(); {
	case a == nil || !a.Forming || a.Group != rep.Group() || !rep.NeverHadMessages():
		return false
	case who.Leader != "" && who.Leader != a.BootstrapServer, time.Since(who.Since) < cluster.ElectionTimeout:
		return false
	case a.BootstrapServer == ce.engine.opts.ServerName:
		return !rep.HasGroup()
	}
	return !ce.node.State().IsPresent(a.BootstrapServer)
}

// abortCreateIfNoMajority deletes a half-created stream if at least half of its servers are offline. The client's next
// attempt is then placed on other servers. If the deletion fails, the creation finishes when the offline servers
// return.
func (ce *clusterEngine) abortCreateIfNoMajority(k meta.Key, rep *replica.Replica, a *meta.Assignment) {
	offline := slices.DeleteFunc(slices.Clone(a.Members), ce.node.State().IsPresent)
	if !a.Forming || a.Group != rep.Group() || !rep.NeverHadMessages() || 2*len(offline) < len(a.Members) {
		return
	}
	if ce.registrar.DeleteHalfCreatedStream(k, a.ID) != nil {
		return
	}
	if ce.assignments.AwaitChanged(k, a); ce.assignments.Get(k.Account, k.Stream).IsDeleted() {
		ce.engine.log.Noticef("JetStream stream '%s > %s' is withdrawn: %s went offline before its create had finished",
			k.Account, k.Stream, strings.Join(offline, ", "))
	}
}

// deleteHalfCreatedStream deletes a half-created stream whose creating server is lost. It does nothing if the stream's
// leader has meanwhile confirmed the creation.
func (acc *account) deleteHalfCreatedStream(k meta.Key, want *meta.Assignment) error {
	ce := acc.engine.cluster.Load()
	if err := ce.registrar.DeleteHalfCreatedStream(k, want.ID); err != nil {
		return err
	}
	if ce.assignments.AwaitChanged(k, want); acc.assignment(k.Stream).IsDeleted() {
		acc.engine.log.Noticef("JetStream stream '%s > %s' is withdrawn: server %s was lost before its create had finished", acc.name, k.Stream, want.BootstrapServer)
	}
	return nil
}
