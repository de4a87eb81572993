package jetstream

import (
	"errors"
	"path"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/reconcile"
	"github.com/midge-nats/midge/jetstream/internal/replica"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// This file observes what the server has of a stream, and takes the steps that reconcile.Next chooses.

// streamsPerLock is how many streams are reconciled before others get the account's lock. With one
// at a time, a burst of creates would keep this server from opening the replicas that other servers'
// creates wait for.
const streamsPerLock = 32

// pass is one run of the reconciler over some streams of an account.
type pass struct {
	*sharing
	account string
	tenant  *tenant // nil while the account has no JetStream here

	loaded  bool                       // loading the account was tried
	current bool                       // isMetaCurrent, before that
	stored  map[string][]layout.Stored // by stream; nil until it is needed
	asides  *[]layout.Aside            // likewise
}

// reconcileStreams implements reconcile.Loop's Reconcile. It may wait for the account's resolver and
// for the meta leader.
func (sh *sharing) reconcileStreams(account string, streams []string) (results []reconcile.Result) {
	if sh.opening.Load() {
		return slices.Repeat([]reconcile.Result{{State: reconcile.Starting, Why: "the server waits for the meta group"}}, len(streams))
	}
	p := &pass{sharing: sh, account: account, current: sh.isMetaCurrent()}
	for len(results) < len(streams) {
		rest := streams[len(results):]
		if p.tenant = sh.engine.tenant(account); p.tenant != nil {
			results = p.reconcileLocked(results, rest[:min(len(rest), streamsPerLock)])
		} else if r := p.reconcileStream(rest[0]); sh.engine.tenant(account) == nil { // or again, with the account
			results = append(results, r)
		}
	}
	return results
}

// reconcileLocked appends the results for streams, or nothing if the account has just lost JetStream.
func (p *pass) reconcileLocked(results []reconcile.Result, streams []string) []reconcile.Result {
	p.tenant.change.Lock()
	defer p.tenant.change.Unlock()
	for _, name := range streams {
		if p.engine.tenant(p.account) != p.tenant {
			break
		}
		results = append(results, p.reconcileStream(name))
	}
	return results
}

// reconcileStream takes steps until the stream agrees with its assignment, or one comes up again.
func (p *pass) reconcileStream(name string) reconcile.Result {
	k := meta.Key{Account: p.account, Stream: name}
	var taken []reconcile.Action
	for p.engine.isStarted() {
		want := p.streams.Get(p.account, name)
		have := p.observe(k, want)
		step := reconcile.Next(want, have)
		r := reconcile.Result{State: reconcile.Waiting, Why: step.Why, Missing: have.ID == "", NoAccount: step.Action == reconcile.LoadAccount}
		switch {
		case step.Action == reconcile.Done:
			return reconcile.Result{}
		case step.Action == reconcile.Wait || slices.Contains(taken, step.Action):
			if r.NoAccount && !p.current { // the servers that have its token may not be connected yet
				r.State = reconcile.Starting
			}
			return r
		}
		taken = append(taken, step.Action)
		if err := p.take(step.Action, k, want); err != nil {
			r.State, r.Why = reconcile.Failed, step.Why+": "+err.Error()
			if p.reconciler.Status(k).Result != r {
				p.engine.log.Errorf("JetStream stream '%s > %s': %s", p.account, name, r.Why)
			}
			return r
		}
	}
	return reconcile.Result{} // the streams have ended, and are on disk
}

// isMetaCurrent reports whether the meta group has a leader, and this server has caught up with it.
func (sh *sharing) isMetaCurrent() bool {
	st := sh.site.State()
	return st.Usable && st.Leader != "" && st.CaughtUp
}

// observe returns what this server has of a stream.
func (p *pass) observe(k meta.Key, want *meta.Listing) *reconcile.Local {
	t := p.tenant
	have := &reconcile.Local{Server: p.engine.opts.ServerName, MetaCurrent: p.isMetaCurrent(), Account: t != nil, Remains: p.hasRemains(k, want)}
	if t == nil {
		if files := p.findDeleted(k, want); files != nil {
			have.ID = files.ID
		}
		return have
	}
	have.Unconfirmed, have.Withdrawn = t.unconfirmed(k.Stream) != nil, p.isAbandonedCreate(k, want)
	have.Migrated = p.regroup.HasWaiting(k)
	switch have.Offline = t.offlineReason(k.Stream); have.Offline {
	case errTaken.Error():
		have.Cause = reconcile.NameTaken
	case errNotListed.Error():
		have.Cause = reconcile.Unassigned
	}
	s := t.stream(k.Stream)
	have.Superseded = (s != nil || have.Cause == reconcile.NameTaken) && t.isSuperseded(k.Stream, want)
	if s == nil {
		return have
	}
	have.ID = identity(s)
	m := t.member(s)
	if m == nil {
		return have
	}
	have.Replica = &reconcile.Replica{
		Group: m.Group(), Members: m.Wanted(), Removed: m.Ended(), LeftOut: m.LeftOut(), Failed: isDueToReopen(m), Leads: m.Leadership().Leads,
		Leaderless: m.LacksLeader(cluster.ElectionTimeout),
	}
	have.Replica.PartnerRemoved = have.Replica.Leaderless && p.isPartnerRemoved(m)
	if have.Replica.Leads && want != nil && want.Settings != nil {
		others := m.Copies()
		have.Replica.Alone, have.Replica.Difference = m.AloneFor(others), p.describeDifference(k, want, others)
	}
	return have
}

// findDeleted returns the directory of a stream that was deleted, nil if the account has none.
func (p *pass) findDeleted(k meta.Key, want *meta.Listing) *layout.Stored {
	if want == nil || want.Settings != nil && want.Replaces == "" && len(want.Deletions) == 0 {
		return nil
	}
	if p.stored == nil {
		p.stored = make(map[string][]layout.Stored)
		for _, s := range layout.ListStored(p.engine.opts.FS, p.engine.dir(), p.account) {
			p.stored[s.Name] = append(p.stored[s.Name], s)
		}
	}
	for _, s := range p.stored[k.Stream] {
		if want.Deletes(s.ID) {
			return &s
		}
	}
	return nil
}

// take takes one step.
func (p *pass) take(action reconcile.Action, k meta.Key, want *meta.Listing) error {
	switch action {
	case reconcile.LoadAccount:
		if use := p.engine.opts.Use; use != nil && !p.loaded {
			p.loaded = true
			use(p.account)
		}
		return nil
	case reconcile.DeleteFiles:
		files := p.findDeleted(k, want)
		_, err := p.engine.discardStored(p.account, files)
		p.stored[k.Stream] = slices.DeleteFunc(p.stored[k.Stream], func(s layout.Stored) bool { return s.Dir == files.Dir })
		return err
	case reconcile.DeleteRemains:
		return p.deleteRemains(k, want)
	default:
		p.asides = nil // the step may add one
		return p.tenant.take(action, k, want)
	}
}

// take takes a step that needs the account. change is held.
func (t *tenant) take(action reconcile.Action, k meta.Key, want *meta.Listing) error {
	s := t.stream(k.Stream)
	switch m := t.member(s); action {
	case reconcile.Delete:
		return t.removeStream(s)
	case reconcile.Drop:
		return t.dropReplica(s)
	case reconcile.Settle:
		return t.settleUnconfirmed(k, want)
	case reconcile.Unassign:
		return t.engine.shared.Load().withdrawAbandoned(k, want)
	case reconcile.GoOnAlone:
		t.engine.log.Noticef("JetStream stream '%s > %s': the server of its other replica was removed, and this one goes on", t.name, k.Stream)
		return m.GoOnAlone()
	case reconcile.Create:
		return t.openCopy(want, false)
	case reconcile.Recreate:
		return t.renewInMemory(want)
	case reconcile.Recover:
		t.recoverOffline(k.Stream)
	case reconcile.Reopen:
		t.reopenCopy(s)
	case reconcile.Replace:
		return t.replaceReplica(s, m, want)
	case reconcile.Quarantine:
		return t.setAside(k.Stream)
	case reconcile.Retire:
		return t.retire(k.Stream)
	case reconcile.QuarantineMigrated:
		return t.engine.shared.Load().regroup.SetAside(k)
	case reconcile.Bootstrap:
		return t.growToGroup(s, want)
	case reconcile.SetMembers:
		m.Want(want.Members)
	case reconcile.Complete:
		t.completeCopies(m, want)
	case reconcile.Dissolve:
		return t.shrinkToOne(m, want)
	default:
	}
	return nil
}

// recoverOffline tries again to open a stream that is offline. change is held.
func (t *tenant) recoverOffline(name string) {
	if err := t.reopenStream(path.Join(t.folder(), name)); err != nil {
		t.takeOffline(name, err)
	} else {
		t.endOffline(name)
	}
}

// replaceReplica quarantines a replica, and creates an empty one if the stream is assigned to this
// server. change is held.
func (t *tenant) replaceReplica(s *stream.Stream, m *replica.Member, want *meta.Listing) error {
	if err := errors.Join(t.closeStream(s), t.setAsideCopy(s)); err != nil {
		if layout.Look(t.engine.opts.FS, s.Dir) == layout.HoldsStream { // a retry must not create a second one beside it
			t.reopenLater(s, err)
		}
		return err
	}
	if want.Group == "" || !slices.Contains(want.Members, t.engine.opts.ServerName) {
		return nil
	}
	return t.openCopy(want, m.IsWrong())
}

// isPartnerRemoved reports whether a replica is one of two, and the other one's server is lost and removed.
func (sh *sharing) isPartnerRemoved(m *replica.Member) bool {
	partner := m.LostPartner()
	return partner != "" && sh.site.State().Memberships[partner].Removed
}

// isDueToReopen reports whether a replica has failed at least reopenInterval ago.
func isDueToReopen(m *replica.Member) bool {
	failed := m.Failed()
	return failed != nil && time.Since(*failed) > reopenInterval
}

// reconcileAccount queues the streams of an account that has gained or lost JetStream on this server.
func (e *Engine) reconcileAccount(account string) {
	sh := e.shared.Load()
	if sh == nil {
		return
	}
	sh.streams.Each(account, func(name string, _ *meta.Listing) bool {
		sh.reconciler.Add(meta.Key{Account: account, Stream: name})
		return true
	})
}

// retryPending reconciles all streams that do not agree now, rather than after their backoff.
func (sh *sharing) retryPending() {
	for _, s := range sh.reconciler.Pending() {
		sh.reconciler.Retry(s.Key)
	}
}
