package catalog

import (
	"errors"
	"path"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A replicated stream is open on every server that has a replica. The replicas form a Raft group
// (jetstream/internal/replica), whose leader serves the stream.

// joining is how a replica gets into its Raft group.
type joining uint8

const (
	restart     joining = iota // the replica is from disk, and continues with the group's log if this server has one
	bootstrap                  // the replica is the first member of a new group, unless the journal already has that group
	refill                     // the replica is empty; it continues as this server's member if there is one, or waits to be added
	asNewMember                // the replica is empty and waits to be added, because a rescue has dropped this server's member
)

// joinGroup starts an open stream as a replica. It reports whether the journal already had the group. After an error
// the stream is closed, and the files of an empty replica are removed so that they do not turn up as a second replica
// after a restart.
func (ch *Change) joinGroup(s *stream.Stream, rec *meta.Record, how joining) (rep *replica.Replica, existed bool, err error) {
	isEmpty, afterError := how == refill || how == asNewMember, keepFiles
	if isEmpty {
		afterError = discardFiles
	}
	opt := ch.replicaOptions(rec)
	opt.IsInitial = isEmpty && rec.Forming
	c := ch.c
	opt.OnLead = func() { c.onLead(s, rep) }
	rep, err = replica.New(s, opt)
	if err == nil {
		ch.cl.Replicas.Add(rep)
		if how == asNewMember {
			err = rep.AbandonMembership()
		}
	}
	if err != nil {
		return rep, false, errors.Join(err, ch.close(s, afterError))
	}
	ch.start(s)
	ch.enter(s)
	existed, err = rep.RestartGroup()
	if err == nil && !existed {
		if how == bootstrap {
			err = rep.Bootstrap()
		} else if isEmpty {
			rep.JoinGroupIfAdded()
		}
	}
	if err != nil {
		return rep, false, errors.Join(err, ch.close(s, afterError))
	}
	if how != restart { // after a restart the assignment may be outdated, so the reconciler sets the servers
		rep.SetDesiredServers(rec.Members)
	}
	return rep, existed, nil
}

func (ch *Change) replicaOptions(rec *meta.Record) replica.Options {
	srv := ch.srv
	cl := ch.cl
	k := ch.key
	opt := replica.Options{
		Server: srv.opt.Name, Group: rec.Group, Groups: cl.Node, HasSpace: srv.opt.HasSpace,
		SendRequest:  replica.NewPeerRequester(cl.RPC, func(server string) bool { return cl.Node.State().IsPresent(server) }),
		MayJoin:      func() bool { return srv.mayJoinGroup(k, rec) },
		OnRemoved:    func() { srv.Reconciler.Add(k) },
		IsFull:       func(server string) bool { return cl.Node.State().IsDiskFull(server) },
		LacksReplica: func(server string) bool { return cl.Node.State().ReportsMissingReplica(server, k) },
	}
	if rec.Forming {
		opt.ConfirmCreated = func() bool { return cl.Registrar.ConfirmStreamCreated(k, rec.ID) == nil }
	}
	return opt
}

// mayJoinGroup reports whether the group of rec is known not to have ended. A server removes a group's log once it has
// applied the stream's deletion, and a crash can make it forget that deletion until it has caught up with the meta
// group.
func (srv *Server) mayJoinGroup(k meta.Key, rec *meta.Record) bool {
	if srv.isBehindMetaGroup() {
		return false
	}
	now := srv.assignment(k)
	if now == nil {
		return true
	}
	isReplaced := now.ID == rec.ID && now.Group != rec.Group
	return !isReplaced && !now.ShowsStreamDeleted(rec.ID)
}

// errNoResponse means that a new Raft group was not on disk in time. The stream stays open, and begins to serve when it
// is.
var errNoResponse = errors.New("the servers of its other replicas do not respond")

// bootstrapAndSave bootstraps the Raft group of an open stream. It waits until the group is on disk, and then saves the
// group's name in the stream's directory. If the server restarts before the name is saved, it bootstraps the group
// again. After any error other than errNoResponse, the stream is closed.
func (ch *Change) bootstrapAndSave(s *stream.Stream, rec *meta.Record) error {
	rep, existed, err := ch.joinGroup(s, rec, bootstrap)
	if err != nil {
		return err
	}
	if !existed && !rep.AwaitBootstrapped(rpc.Timeout) {
		return errNoResponse
	}
	err = s.SaveRaftGroupName(rec.Group)
	if err != nil {
		return errors.Join(err, ch.close(s, keepFiles))
	}
	return nil
}

// openStoredReplica opens the stream on disk as a replica. The store's identity comes from the assignment, because a
// store that has never had a message has none on disk.
func (ch *Change) openStoredReplica(cfg *api.StreamConfig, a *meta.Assignment) (*stream.Stream, error) {
	sp := ch.storedSpec()
	sp.config = cfg
	sp.isReplica = true
	sp.group = ch.stored.Group
	sp.identity = a.StoreIdentity
	return ch.open(sp)
}

// openReplica opens the replica on disk, with the group's committed configuration. The assignment's may be stale, or
// from an update that has failed.
func (ch *Change) openReplica(a *meta.Assignment) error {
	s, err := ch.openStoredReplica(ch.stored.Config, a)
	if err == nil {
		_, _, err = ch.joinGroup(s, a.Record, restart)
	}
	return err
}

// openAndBootstrap opens the unreplicated stream on disk as the first replica of the group that its assignment names.
func (ch *Change) openAndBootstrap(a *meta.Assignment) error {
	s, err := ch.openStoredReplica(a.StreamConfig, a)
	// An empty store has taken a random identity if it was opened while this server did not know the assignment. The
	// other replicas would refuse its changes.
	if err == nil && s.FileStore().Identity() != a.StoreIdentity && !s.HasHadMessages() {
		err = errors.Join(ch.close(s, keepFiles), metafile.RemoveMidgeFiles(s.Env.FS, path.Join(ch.dir, layout.MsgsDir)))
		if err == nil {
			s, err = ch.openStoredReplica(a.StreamConfig, a)
		}
	}
	if err != nil {
		return err
	}
	// The group's log will not have the messages so far, so it cannot make up for their loss.
	if err := s.RecordUse(); err != nil {
		return errors.Join(err, ch.close(s, keepFiles))
	}
	err = ch.bootstrapAndSave(s, a.Record)
	if errors.Is(err, errNoResponse) {
		return nil
	}
	return err
}

// closeForBootstrap closes an unreplicated stream that is about to get a Raft group.
func (ch *Change) closeForBootstrap(s *stream.Stream, a *meta.Assignment) error {
	var lost error
	ch.suspension = s.Suspend(func() {
		for _, c := range s.VisibleConsumers() {
			lost = errors.Join(lost, c.MoveStateToStore())
		}
	})
	if lost != nil {
		ch.logf(ch.srv.log.Warnf, ": keep the consumers that are in memory: %v", lost)
	}
	if s.FileStore() != nil {
		return ch.close(s, keepFiles)
	}
	ch.stop(s, keepFiles)
	return errors.Join(s.CopyToFileStore(a.StoreIdentity), s.Messages.Close())
}

// dissolveGroup dissolves the group of a stream whose only remaining replica is here, and closes the stream. The next
// step opens it as an unreplicated stream.
func (ch *Change) dissolveGroup(rep *replica.Replica, a *meta.Assignment) error {
	// Sync most of the store now, while the stream serves.
	if err := rep.Save(); err != nil {
		return err
	}
	rec, s := *a.Record, rep.Stream
	if rep.HasAllAckedMessages() && rec.Group != "" {
		rec.MarkRaftGroupDissolved()
	}
	rec.Group = ""
	rec.StoreIdentity = 0
	rec.BootstrapServer = ""
	if err := ch.cl.Registrar.Assign(ch.key.Account, &rec, a.StreamConfig, false); err != nil {
		return err
	}
	ch.cl.Assignments.AwaitUnreplicated(ch.key)
	ch.suspension = rep.Suspend()
	// The metadata comes last: an unreplicated stream does not replay the group's log after a crash.
	if err := errors.Join(s.Messages.Sync(), ch.close(s, keepFiles)); err != nil {
		return err
	}
	if err := ch.saveMetadata(s.Config(), s.Created); err != nil {
		return err
	}
	ch.srv.removeGroupLog(rep.Group()) // the store has all data on disk
	return nil
}

// createEmptyReplica creates a new, empty replica of a stream.
//
// A server must keep its membership unless the group has dropped it. The group would not learn that the member is gone,
// and so would never add the server again.
func (ch *Change) createEmptyReplica(a *meta.Assignment, how joining) error {
	if err := ch.checkSpace(a.StreamConfig, true); err != nil {
		return err
	}
	dir, err := ch.chooseDir()
	if err == nil && how == refill {
		err = ch.requireSnapshotIfMember(a.Group)
	}
	if err != nil {
		return err
	}
	s, err := ch.open(spec{
		config: a.StreamConfig, created: a.Created, dir: dir, origin: fromNothing, isReplica: true, group: a.Group, identity: a.StoreIdentity,
	})
	if err != nil {
		return err
	}
	_, _, err = ch.joinGroup(s, a.Record, how)
	return err
}

// requireSnapshotIfMember prepares this server's member of a group, if there is one, for an empty replica.
func (ch *Change) requireSnapshotIfMember(group string) (err error) {
	node := ch.cl.Node
	isMember := false
	durable := make(chan struct{})
	ended := node.Call(func() { isMember, err = node.Host().RequireSnapshot(group, func() { close(durable) }) })
	if !isMember {
		return errors.Join(ended, err)
	}
	select {
	case <-durable:
		ch.logf(ch.srv.log.Warnf, ": this server has lost its replica, and fetches it from the other servers")
		return nil
	case <-time.After(rpc.Timeout):
		return errors.New("the Raft journal was not written in time")
	}
}

// replaceReplica quarantines a replica, and creates an empty replica in its place if the stream is assigned to this
// server.
func (ch *Change) replaceReplica(rep *replica.Replica, want *meta.Assignment) error {
	if err := ch.close(rep.Stream, quarantine); err != nil {
		return err
	}
	if !want.IsReplicated() || !want.HasMember(ch.srv.opt.Name) {
		return nil
	}
	if rep.DroppedByRescue() && !rep.HasDiverged() {
		return ch.createEmptyReplica(want, asNewMember)
	}
	return ch.createEmptyReplica(want, refill)
}

// removeGroupLog removes a Raft group that is not open from the journal.
func (srv *Server) removeGroupLog(group string) {
	if cl := srv.cluster.Load(); cl != nil && group != "" {
		_ = cl.Node.Call(func() { cl.Node.Host().RemoveGroupLog(group) }) // fails only during shutdown
	}
}

// removeGroupLogsOf removes from the journal every Raft group that the deleted stream with the given ID has had.
func (srv *Server) removeGroupLogsOf(id string) {
	node := srv.cluster.Load().Node
	_ = node.Call(func() { // fails only during shutdown
		h := node.Host()
		for _, group := range h.SavedGroups() {
			if h.Group(group) == nil && isGroupOf(group, id) {
				h.RemoveGroupLog(group)
			}
		}
	})
}
