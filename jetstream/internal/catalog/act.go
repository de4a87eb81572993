package catalog

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// This file takes the steps that reconcile.NextStep chooses.

// pass is one run of the reconciler over some streams of an account.
type pass struct {
	srv     *Server
	account string

	triedLoad       bool                             // this pass has already tried to load the account
	metaCurrent     bool                             // result of isMetaCurrent at the start of the pass
	storedDirs      map[string][]layout.StoredStream // the stream directories on disk, by stream name; nil until needed
	quarantinedDirs *[]layout.QuarantinedStream      // the quarantined directories on disk; nil until needed
}

// Reconcile makes the named streams match their assignments, as far as that is possible. It may wait for the account
// resolver and for the meta leader.
func (srv *Server) Reconcile(account string, streams []string) []reconcile.Result {
	return srv.reconcile(account, streams, false)
}

// reconcile is Reconcile. If mayDefer is set, it passes over streams that a request is changing; see Catalog.begin.
func (srv *Server) reconcile(account string, streams []string, mayDefer bool) (results []reconcile.Result) {
	if srv.hasUnopenedStreams() {
		return slices.Repeat([]reconcile.Result{{State: reconcile.Starting, Reason: "the server waits for the meta group"}}, len(streams))
	}
	p := &pass{srv: srv, account: account, metaCurrent: srv.isMetaCurrent()}
	for len(results) < len(streams) {
		c := srv.opt.Find(account)
		// Take the stream again if JetStream was enabled or disabled for the account meanwhile.
		r := p.reconcileStream(c, streams[len(results)], mayDefer)
		if srv.opt.Find(account) == c {
			results = append(results, r)
		}
	}
	return results
}

// reconcileStream reconciles one stream. c is nil if the account has no JetStream on this server.
func (p *pass) reconcileStream(c *Catalog, name string, mayDefer bool) reconcile.Result {
	k := meta.Key{Account: p.account, Stream: name}
	if c == nil {
		return p.takeSteps(k, nil)
	}
	c.awaitLoaded()
	ch := c.begin(name, mayDefer)
	if ch == nil {
		return p.srv.Reconciler.Status(k).Result
	}
	defer ch.End()
	ch.isReconciler = true
	r := p.takeSteps(k, ch)
	r.RetryAt = ch.nextAttempt()
	return r
}

// takeSteps takes steps until the stream matches its assignment. It stops early if reconcile.NextStep chooses to wait,
// or chooses the same action a second time. ch is nil if the account has no JetStream on this server.
func (p *pass) takeSteps(k meta.Key, ch *Change) reconcile.Result {
	var taken []reconcile.Action
	for p.srv.opt.IsRunning() && (ch == nil || !ch.c.isStopped.Load()) {
		want := p.srv.assignment(k)
		have := p.observe(k, ch, want)
		if p.srv.assignment(k) != want { // have may say that this server has caught up, which want does not reflect
			continue
		}
		step := reconcile.NextStep(want, have)
		r := reconcile.Result{State: reconcile.Waiting, Reason: step.Reason, Missing: have.ID == "", NoAccount: step.Action == reconcile.LoadAccount}
		switch {
		case step.Action == reconcile.Done:
			return reconcile.Result{}
		case step.Action == reconcile.Wait || slices.Contains(taken, step.Action):
			// The account may be unknown only because the servers that have its JWT are not connected yet.
			if r.NoAccount && !p.metaCurrent {
				r.State = reconcile.Starting
			}
			if r.Reason == reconcile.NotOnDisk {
				p.logIfNew(k, r)
			}
			return r
		}
		taken = append(taken, step.Action)
		if ch != nil && ch.deletesUnread(step.Action, want, have) {
			ch.c.env.Broker.History().KeepUnlisted(k.Account, k.Stream, cmp.Or(want.Deleted, time.Now()))
		}
		if err := p.act(step.Action, k, ch, want); err != nil {
			r.State, r.Reason = reconcile.Failed, step.Reason+": "+err.Error()
			p.logIfNew(k, r)
			return r
		}
	}
	return reconcile.Result{} // JetStream has stopped; the streams stay on disk
}

// deletesUnread reports whether an action ends a deleted stream of which no leader records what is left unhandled.
// [I-20]
func (ch *Change) deletesUnread(action reconcile.Action, want *meta.Assignment, have *reconcile.LocalState) bool {
	switch {
	case want == nil:
		return false
	case action == reconcile.DeleteLeftoverFiles:
		return true
	case want.IsLive() && want.ID == have.ID: // only this replica ends
		return false
	case action == reconcile.Delete:
		rep := ch.c.Replica(ch.stream)
		return rep != nil && rep.Leadership().Leader == ""
	}
	return action == reconcile.DiscardStored || action == reconcile.QuarantineDeleted || action == reconcile.QuarantineSuperseded
}

// logIfNew logs a result as an error, unless the previous pass had the same one.
func (p *pass) logIfNew(k meta.Key, r reconcile.Result) {
	if old := p.srv.Reconciler.Status(k); old.State != r.State || old.Reason != r.Reason {
		p.srv.log.Errorf("JetStream stream '%s > %s': %s", k.Account, k.Stream, r.Reason)
	}
}

func (p *pass) observe(k meta.Key, ch *Change, want *meta.Assignment) (have *reconcile.LocalState) {
	if ch != nil {
		have = ch.observe(want)
	} else {
		have = &reconcile.LocalState{Server: p.srv.opt.Name, MetaCurrent: p.srv.isMetaCurrent()}
		if files := p.findDeletedStreamDir(k, want); files != nil {
			have.ID = files.ID
		}
	}
	have.HasLeftoverFiles = len(p.findLeftoverDirs(ch, want)) > 0 || p.hasStaleConsumerDeletionsFile(ch, want)
	return have
}

func (p *pass) act(action reconcile.Action, k meta.Key, ch *Change, want *meta.Assignment) error {
	switch action {
	case reconcile.LoadAccount:
		if load := p.srv.opt.LoadAccount; load != nil && !p.triedLoad {
			p.triedLoad = true
			load(p.account)
		}
		return nil
	case reconcile.DeleteFiles:
		return p.deleteFiles(k, want)
	case reconcile.DeleteLeftoverFiles:
		return p.deleteLeftoverFiles(ch, want)
	default:
		p.quarantinedDirs = nil // the action may quarantine another directory
		return ch.act(action, want)
	}
}

// openIfClosed takes the step that opens or refuses a closed stream, and leaves any further steps to the reconciler.
func (ch *Change) openIfClosed() {
	if ch.state != closed {
		return
	}
	want := ch.assignment()
	have := ch.observe(want)
	for want != ch.assignment() && ch.state == closed { // see takeSteps
		want = ch.assignment()
		have = ch.observe(want)
	}
	if ch.state == closed {
		_ = ch.act(reconcile.NextStep(want, have).Action, want) // after an error the stream is offline, and that is logged
	}
	if ch.cl != nil {
		ch.srv.Reconciler.Add(ch.key)
	}
}

// act takes a step that needs the account. If the step fails and leaves the stream closed, the stream goes offline.
func (ch *Change) act(action reconcile.Action, want *meta.Assignment) error {
	if isAboutStored, err := ch.actOnStoredStream(action, want); isAboutStored {
		if err != nil && ch.state == open {
			ch.logf(ch.srv.log.Errorf, ": %v", err)
		} else if err != nil && ch.state != absent {
			ch.setOffline(err)
		}
		return nil
	}
	err := ch.actOnAssignment(action, want)
	if err != nil && ch.state == closed {
		ch.setOffline(err)
	}
	return err
}

// actOnStoredStream takes a step that opens or refuses the stream on disk. It returns false for any other step.
func (ch *Change) actOnStoredStream(action reconcile.Action, want *meta.Assignment) (bool, error) {
	switch action {
	case reconcile.OpenUnreplicated:
		return true, ch.openUnreplicated()
	case reconcile.OpenReplica:
		return true, ch.openReplica(want)
	case reconcile.OpenAndBootstrap:
		return true, ch.openAndBootstrap(want)
	case reconcile.DiscardStored:
		ch.srv.removeGroupLog(ch.stored.Group)
		return true, ch.discardStored()
	case reconcile.QuarantineStored:
		return true, ch.quarantineStored(ch.stored.Config, ch.stored.Created)
	case reconcile.RefuseUnassigned:
		return true, ch.explainMissingAssignment()
	case reconcile.RefuseNameTaken:
		return true, errStreamConflict
	case reconcile.RefuseUntilCaughtUp:
		return true, errNotCaughtUp
	case reconcile.RefuseUnclustered:
		return true, errNotClustered
	default:
		return false, nil
	}
}

// actOnAssignment takes a step that makes the stream match its assignment.
func (ch *Change) actOnAssignment(action reconcile.Action, want *meta.Assignment) error {
	s := ch.stream
	switch rep := ch.c.Replica(s); action {
	case reconcile.Delete:
		if rep != nil && want.IsLive() && want.ID == s.ID { // only this replica is removed
			rep.Retire()
		}
		if want != nil && !want.Deleted.IsZero() {
			s.SetDeletionTime(want.Deleted)
		}
		return ch.Delete()
	case reconcile.DropReplica:
		rep.Retire()
		return ch.close(s, discardAll)
	case reconcile.DiscardEmptyReplica:
		return ch.close(s, discardFiles)
	case reconcile.CloseFailed:
		ch.closeFailed(s, rep == nil)
	case reconcile.ResolveUnconfirmed:
		return ch.confirmOrDiscard(want)
	case reconcile.Unassign:
		return ch.withdrawAbandonedCreate(want)
	case reconcile.DeleteHalfCreated:
		return ch.c.withdrawHalfCreated(want, "one of its servers was lost")
	case reconcile.ContinueAlone:
		ch.logf(ch.srv.log.Noticef, ": the server of its other replica was removed, and this one continues")
		return rep.BecomeOnlyMember()
	case reconcile.Create:
		return ch.createEmptyReplica(want, refill)
	case reconcile.Recreate:
		return ch.recreateMemoryStream(want)
	case reconcile.ReplaceReplica:
		return ch.replaceReplica(rep, want)
	case reconcile.QuarantineIfDropped:
		if ch.cl.IsStable(ch.key, want) {
			return ch.replaceReplica(rep, want)
		}
	case reconcile.QuarantineOfflineIfDropped:
		return ch.quarantineOfflineIfDropped(want)
	case reconcile.QuarantineOffline:
		return ch.quarantineDir()
	case reconcile.QuarantineSuperseded:
		ch.logf(ch.srv.log.Warnf, " is not served any more: a newer stream has its name or subjects, so it was deleted while this server was away")
		if s == nil {
			return ch.quarantineDir()
		}
		return ch.close(s, quarantine)
	case reconcile.QuarantineDeleted:
		return ch.quarantineDeleted(s)
	case reconcile.QuarantineMigrated:
		return ch.cl.Migrator.Quarantine(ch.key)
	case reconcile.CloseForBootstrap:
		return ch.closeForBootstrap(s, want)
	case reconcile.SetDesiredServers:
		rep.SetDesiredServers(want.Members)
	case reconcile.AssignMissingReplicas:
		ch.assignMissingReplicas(rep, want)
	case reconcile.Dissolve:
		return ch.dissolveGroup(rep, want)
	default:
		return errors.ErrUnsupported
	}
	return nil
}

// closeFailed closes a stream that has halted, or whose replica has failed. A memory stream loses its messages,
// as in a restart.
func (ch *Change) closeFailed(s *stream.Stream, hasHalted bool) {
	_ = ch.close(s, keepFiles) // the store was abandoned, and does not close cleanly
	ch.memory = nil
	ch.hasHalted = hasHalted && s.Dir != ""
	if s.Dir == "" {
		ch.logf(ch.srv.log.Errorf, " was in memory, and is gone after an internal error")
	}
}

// quarantineDeleted quarantines a stream that kept storing messages because this server had not yet learned of its
// deletion. It first gives the stream a new ID, because the reconciler removes every directory that has the ID of a
// deleted stream.
func (ch *Change) quarantineDeleted(s *stream.Stream) error {
	ch.logf(ch.srv.log.Warnf, " was deleted while this server was away, and has stored messages since: its files are kept")
	if err := ch.close(s, keepFiles); err != nil {
		ch.logf(ch.srv.log.Warnf, ": close: %v", err)
	}
	if err := ch.saveMetadata(s.Config(), s.Created.Add(time.Nanosecond)); err != nil {
		return err
	}
	return ch.quarantineDir()
}
