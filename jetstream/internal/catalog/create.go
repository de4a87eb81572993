package catalog

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/raft"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A create writes the stream's directory first and its assignment second. In the other order, a crash in between would
// look like a lost disk, and the server could not tell whether an empty stream may take the place of the missing one.
//
// If the server is killed in between, the directory has no assignment, and the stream is called unconfirmed. The client
// may meanwhile have created the stream on another server, and any message acknowledged here would be lost. So an
// unconfirmed stream is not served until the meta leader has accepted it.
//
// If the request for the assignment times out, the meta group may still commit it. An unreplicated stream then keeps
// its directory, and is unconfirmed too. Any other create is abandoned: its files are removed, and its assignment is
// withdrawn (deleted) if it appears. The assignment of a replicated stream is also withdrawn if the stream loses its
// bootstrap server or its majority while its Raft group is still forming.

// Create creates, assigns and starts a stream. The entry must have none. In a cluster, servers lists the servers that
// get a replica, and the meta leader checks the precondition. A replicated stream serves only after
// Catalog.AwaitFirstLeader. After cluster.ErrInDoubt, the stream may yet come into being. [J-63]
func (ch *Change) Create(cfg *api.StreamConfig, servers []string, pre meta.AssignPrecondition) (*stream.Stream, *api.Error) {
	s, err := ch.openNew(cfg, fromNothing)
	if err != nil {
		return nil, api.ErrStreamCreate.With(err)
	}
	rec := ch.newRecord(s, pre)
	if s.Replicated {
		rec.Members = servers
		rec.BootstrapServer = ch.srv.opt.Name
		rec.Forming = true
		rec.Group, rec.StoreIdentity = "S-"+rec.ID, s.FileStore().Identity()
	}
	switch refused := ch.assignNewStream(s, rec, nil); {
	case refused == cluster.ErrInDoubt && !s.Replicated:
		ch.leaveUnconfirmed(s)
		return nil, refused
	case refused != nil:
		// Remove the files, or the stream would be served after a restart.
		if err := ch.close(s, discardFiles); err != nil {
			ch.logf(ch.srv.log.Warnf, ": clean up after a failed create: %v", err)
		}
		return nil, ch.abandonCreate(rec, refused)
	}
	// The stream exists from here on. If it cannot be started, the reconciler opens it again.
	ch.setState(closed, s.Dir, nil, nil)
	ch.wasOpen = true
	if s.Replicated {
		err = ch.bootstrapAndSave(s, rec)
	} else {
		err = ch.serve(s, fromNothing)
	}
	switch {
	case errors.Is(err, errNoResponse):
		return nil, api.ErrClusterNotAvail
	case err != nil:
		return nil, api.ErrStreamCreate.With(err)
	}
	return s, nil
}

// openNew opens a new stream in a new directory. On a standalone server, a memory stream has none, and ends with the
// process. [J-76]
func (ch *Change) openNew(cfg *api.StreamConfig, from origin) (*stream.Stream, error) {
	// A restored stream is scaled up afterwards.
	sp := spec{config: cfg, created: time.Now().UTC(), origin: from, isReplica: cfg.Replicas > 1 && from == fromNothing}
	if ch.cl != nil {
		sp.created = ch.cl.Assignments.ChooseCreationTime(ch.key, ch.srv.opt.Name, sp.created)
	}
	if cfg.Storage == api.FileStorage || ch.cl != nil {
		err := ch.checkSpace(cfg, cfg.Replicas > 1)
		if err == nil {
			sp.dir, err = ch.chooseDir()
		}
		if err != nil {
			return nil, err
		}
	}
	return ch.open(sp)
}

// checkSpace returns an error if the disk is too full for a new stream or replica.
func (ch *Change) checkSpace(cfg *api.StreamConfig, isReplica bool) error {
	if cfg.Storage == api.MemoryStorage {
		return nil
	}
	return ch.srv.opt.CheckSpace(isReplica)
}

// newRecord returns the assignment of an unreplicated stream to this server.
func (ch *Change) newRecord(s *stream.Stream, pre meta.AssignPrecondition) *meta.Record {
	return &meta.Record{ID: s.ID, Members: []string{ch.srv.opt.Name}, Created: s.Created, AssignPrecondition: pre}
}

// assignNewStream records a new stream in the meta group, whose leader checks the account's limits again. If scaleTo
// lists more than one server, the stream is then scaled up to those.
func (ch *Change) assignNewStream(s *stream.Stream, rec *meta.Record, scaleTo []string) *api.Error {
	switch {
	case ch.cl == nil:
		return nil
	case len(scaleTo) > 1:
		from := &meta.PreviousPlacement{Members: rec.Members, Placement: s.Config().Placement}
		return ch.assignServers(s, rec, ch.assignment(), s.Config(), scaleTo, from)
	}
	return ch.cl.Registrar.Assign(ch.key.Account, rec, s.Config(), false)
}

// leaveUnconfirmed closes a new stream whose assignment is in doubt, and leaves its fate to the reconciler.
func (ch *Change) leaveUnconfirmed(s *stream.Stream) {
	if err := ch.close(s, keepFiles); err != nil {
		ch.logf(ch.srv.log.Warnf, ": close: %v", err)
	}
	ch.setState(unconfirmed, s.Dir, nil, nil)
	ch.srv.Reconciler.Add(ch.key)
}

// abandonCreate has the assignment of a failed create withdrawn, in case the meta group has committed it nevertheless.
// It returns the error for the client. A lost memory stream keeps its assignment, for the next attempt.
func (ch *Change) abandonCreate(rec *meta.Record, cause *api.Error) *api.Error {
	if !errors.Is(cause, api.ErrClusterNotAvail) || rec.Recreates != "" {
		return cause
	}
	ch.update(func() { ch.abandonedID = rec.ID })
	ch.srv.Reconciler.Add(ch.key)
	return api.ErrClusterNotAvail
}

// IsAbandonedCreate reports whether a is the live assignment of a stream whose creation this server has abandoned.
func (c *Catalog) IsAbandonedCreate(a *meta.Assignment) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	e := c.entries[a.StreamConfig.Name]
	return e != nil && e.abandonedID == a.ID
}

// withdrawAbandonedCreate deletes the assignment of a stream whose creation was abandoned. The stream was never served.
func (ch *Change) withdrawAbandonedCreate(want *meta.Assignment) error {
	if err := ch.cl.Registrar.Unassign(ch.key.Account, ch.name, want.ID, ""); err != nil {
		return err
	}
	ch.update(func() { ch.abandonedID = "" })
	return nil
}

// isUnconfirmed reports whether the stream on disk has no assignment, and has never been served after its restore, or
// has never had a message or a consumer.
func (ch *Change) isUnconfirmed(want *meta.Assignment) bool {
	m := ch.stored
	if ch.cl == nil || m.Group != "" || m.Migrated != nil || want.Mentions(ch.storedID()) {
		return false
	}
	if layout.IsUnservedRestore(ch.c.env.FS, ch.dir) {
		return true
	}
	if !ch.cl.Node.HadMetaGroupAtStartup() {
		return false
	}
	isUsed := false
	err := errors.Join(
		ch.inspect(m.Config.Replicas > 1, func(s *stream.Stream) { isUsed = s.HasHadMessages() }),
		layout.EachConsumer(ch.c.env.FS, ch.dir, func(layout.ConsumerRecord) { isUsed = true }))
	return err == nil && !isUsed
}

// confirmOrDiscard either assigns or discards an unconfirmed stream. This server must have caught up with the meta
// group.
//
// An empty stream is not necessarily left over from a failed create: it may have been created before the meta group
// existed. It is therefore assigned, unless it conflicts with another stream, or a stream of its name has been deleted.
// Its create may then be a late attempt of the one that made the deleted stream, whatever the times say. [JC-24]
func (ch *Change) confirmOrDiscard(want *meta.Assignment) error {
	m, id := ch.stored, ch.storedID()
	isRestore := ch.abandonedID == id || layout.IsUnservedRestore(ch.c.env.FS, ch.dir)
	if want != nil || isRestore || m.Config.Replicas > 1 {
		return ch.discardUnlessAssigned()
	}
	// The meta leader may know of a deletion. The create has then been refused, and must not succeed now.
	rec := &meta.Record{ID: id, Members: []string{ch.srv.opt.Name}, Created: m.Created}
	rec.TombstoneID = new("")
	switch refused := ch.cl.Registrar.Assign(ch.key.Account, rec, m.Config, true); {
	case refused == nil:
		ch.cl.Assignments.AwaitChanged(ch.key, want)
		ch.setState(closed, ch.dir, nil, nil)
		return nil
	case refused.IsTaken():
		return ch.discardUnconfirmed()
	default:
		return refused
	}
}

// discardUnlessAssigned keeps an unconfirmed stream only if the request for its assignment has succeeded, and no client
// has been told otherwise.
func (ch *Change) discardUnlessAssigned() error {
	id := ch.storedID()
	// That request may have been committed a moment ago.
	if a := ch.assignment(); a == nil || a.ID != id {
		if _, err := ch.cl.Registrar.AwaitMetaApplied(ch.srv.opt.Name); err != nil {
			return err
		}
	}
	switch a := ch.assignment(); {
	case !a.IsLive() || a.ID != id:
		ch.update(func() { ch.abandonedID = id }) // in case it is committed later still
	case ch.abandonedID != id:
		ch.setState(closed, ch.dir, nil, nil)
		return nil
	default:
		if err := ch.withdrawAbandonedCreate(a); err != nil {
			return err
		}
	}
	return ch.discardUnconfirmed()
}

func (ch *Change) discardUnconfirmed() error {
	ch.logf(ch.srv.log.Noticef, ": removing the directory of a create or restore that did not finish")
	return ch.discardStored()
}

// recreateMemoryStream creates an empty stream in place of a memory stream that has no directory. It was lost with the
// disk, or is from store format 8 or earlier. Otherwise the assignment would reserve the name for nothing.
//
// A stream with interest retention is deleted instead. Its consumers are lost too, so it would drop every message.
func (ch *Change) recreateMemoryStream(a *meta.Assignment) error {
	var err *api.Error
	if a.StreamConfig.Retention == api.InterestRetention {
		err = ch.cl.Registrar.Unassign(ch.key.Account, ch.name, a.ID, "")
	} else {
		_, err = ch.Create(a.StreamConfig, nil, meta.AssignPrecondition{Recreates: a.ID})
	}
	// Wait until this server sees the assignment change, so that the reconciler does not act on the old one again. Wait
	// even after an error: the meta leader may have refused because another request has just changed the assignment.
	ch.cl.Assignments.AwaitChanged(ch.key, a)
	if err != nil && ch.assignment() == a {
		return err
	}
	return nil
}

// createTimeout bounds the wait for the other replicas of a new stream when their servers are online but slow.
const createTimeout = 15 * time.Second

// AwaitFirstLeader waits until the Raft group of a new stream has formed and has a leader. It normally gives up after
// rpc.Timeout. The limit is extended to createTimeout while a majority of the stream's servers is online and reports no
// problem with creating a replica. After an error, the client may create the stream again.
//
// Call it after Change.End, because the reconciler may have to act on the stream meanwhile.
func (c *Catalog) AwaitFirstLeader(rep *replica.Replica) *api.Error {
	cl, k := c.srv.cluster.Load(), meta.Key{Account: c.account, Stream: rep.Stream.Name}
	for began := time.Now(); !rep.AwaitLeadership(raft.TickInterval); {
		a := c.Assignment(k.Stream)
		st := cl.Node.State()
		id := rep.Stream.ID
		hasFormed := a != nil && a.ID == id && !a.Forming
		switch {
		case a != nil && a.ShowsStreamDeleted(id):
			return api.ErrClusterNotAvail // the assignment was deleted; the client may create the stream again
		case hasFormed && rep.Leadership().Leader != "":
			return nil
		case !c.srv.opt.IsRunning():
			return api.ErrClusterNotAvail
		case time.Since(began) < rpc.Timeout:
			continue
		case !a.IsLive() || time.Since(began) > createTimeout:
			return api.ErrClusterNotAvail
		}
		able := slices.DeleteFunc(slices.Clone(a.Members), func(server string) bool { return st.MissingReplicaReason(server, k) != "" })
		if 2*len(able) > len(a.Members) {
			continue
		}
		// The client's next attempt is placed on other servers. If the deletion fails, the creation finishes when these
		// return.
		if away := slices.DeleteFunc(slices.Clone(a.Members), st.IsPresent); isForming(rep, a) && 2*len(away) >= len(a.Members) {
			_ = c.withdrawHalfCreated(a, strings.Join(away, ", ")+" went offline")
		}
		return api.ErrClusterNotAvail
	}
	return nil
}

// withdrawHalfCreated deletes the assignment of a stream whose Raft group cannot form, for the given cause. It does
// nothing if the stream's leader has meanwhile confirmed the creation.
func (c *Catalog) withdrawHalfCreated(a *meta.Assignment, cause string) error {
	cl, k := c.srv.cluster.Load(), meta.Key{Account: c.account, Stream: a.StreamConfig.Name}
	if err := cl.Registrar.DeleteHalfCreatedStream(k, a.ID); err != nil {
		return err
	}
	cl.Assignments.AwaitChanged(k, a)
	if c.Assignment(k.Stream).IsDeleted() {
		c.srv.log.Noticef("JetStream stream '%s > %s' is withdrawn: %s before its create had finished", k.Account, k.Stream, cause)
	}
	return nil
}
