package jetstream

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// This file removes what deleted streams and purged accounts leave on disk: quarantined directories, and the
// directories of offline streams. It does not handle the files of open streams. [J-14] [JC-63]

// findLeftoverDirs returns the directories that deleted streams have left behind, both quarantined and offline ones.
// The want argument is the assignment that records the deletions.
func (p *reconcilePass) findLeftoverDirs(k meta.Key, want *meta.Assignment) (list []layout.StoredStream) {
	if want == nil || want.IsLive() && want.ReplacedID == "" && len(want.DeletedIDs) == 0 {
		return nil
	}
	fs := p.engine.opts.FS
	if p.quarantinedDirs == nil {
		p.quarantinedDirs = new(layout.ListQuarantined(fs, p.engine.dir(), p.accountName))
	}
	for _, a := range *p.quarantinedDirs {
		if want.IsAccountPurge() && a.Since.Before(want.Deleted) || a.ID != "" && want.ShowsStreamDeleted(a.ID) {
			list = append(list, a.StoredStream)
		}
	}
	// An account clears half-deleted directories when it is loaded, but a purged account may never be loaded again.
	if p.account == nil && want.IsAccountPurge() {
		list = append(list, layout.ListLeftoverDirs(fs, p.engine.dir(), p.accountName)...)
	}
	if acc := p.account; acc != nil && acc.offlineReason(k.Stream) != "" && acc.stream(k.Stream) == nil {
		if s, ok := layout.ReadStoredStream(fs, path.Join(acc.directory(), k.Stream), p.accountName); ok && want.ShowsStreamDeleted(s.ID) {
			list = append(list, s)
		}
	}
	return list
}

// hasLeftoverFiles reports whether a deleted stream or a purged account has left files on this server.
func (p *reconcilePass) hasLeftoverFiles(k meta.Key, want *meta.Assignment) bool {
	return len(p.findLeftoverDirs(k, want)) > 0 || p.hasStaleConsumerDeletionsFile(want)
}

// hasStaleConsumerDeletionsFile reports whether a purged account has left its layout.ConsumerDeletionsFile behind. That file lists the
// consumers created by the account's mirrors and sources. It is stale once the account has neither JetStream nor
// streams.
func (p *reconcilePass) hasStaleConsumerDeletionsFile(want *meta.Assignment) bool {
	if want == nil || !want.IsAccountPurge() || p.account != nil {
		return false
	}
	empty := true
	p.assignments.Each(p.accountName, func(string, *meta.Assignment) bool { empty = false; return false })
	text, err := p.engine.consumerDeletionsFile(p.accountName).Load()
	return empty && (err != nil || text != nil)
}

// deleteLeftoverFiles removes the files that a deleted stream or a purged account has left on this server. It also
// removes the deleted streams' Raft groups from the journal.
func (p *reconcilePass) deleteLeftoverFiles(k meta.Key, want *meta.Assignment) (err error) {
	e := p.engine
	if p.account == nil {
		e.enableMu.Lock()
		defer e.enableMu.Unlock()
		if e.account(p.accountName) != nil || !e.isStarted() {
			return nil
		}
	}
	for _, s := range p.findLeftoverDirs(k, want) {
		if live := p.assignments.GetLive(p.accountName, s.Name); s.ID != "" && (live == nil || live.ID != s.ID) {
			p.removeGroupLogsOf(s.ID)
		}
		err = errors.Join(err, e.discardLeftoverDir(p.account, s.Dir))
	}
	p.quarantinedDirs = nil
	if p.hasStaleConsumerDeletionsFile(want) {
		err = errors.Join(err, e.consumerDeletionsFile(p.accountName).Save(nil))
	}
	return err
}

// removeGroupLogsOf removes from the journal every Raft group that the deleted stream with the given ID has had.
func (ce *clusterEngine) removeGroupLogsOf(id string) {
	// The error is ignored: Call fails only during shutdown.
	_ = ce.node.Call(func() {
		h := ce.node.Host()
		for _, group := range h.SavedGroups() {
			if h.Group(group) == nil && (group == "S-"+id || strings.HasPrefix(group, "S-"+id+"-")) {
				h.RemoveGroupLog(group)
			}
		}
	})
}

// discardLeftoverDir removes the directory of a stream that is not open. acc is the stream's account, or nil if the
// account has no JetStream on this server.
func (e *Engine) discardLeftoverDir(acc *account, dir string) error {
	if acc != nil {
		acc.mu.Lock()
		acc.ignoredDirs = slices.DeleteFunc(acc.ignoredDirs, func(note string) bool { return strings.HasPrefix(note, dir+" ") })
		acc.mu.Unlock()
		if err := acc.discardStream(&stream.Stream{Dir: dir}); err != nil {
			return err
		}
		acc.clearOffline(path.Base(dir))
	} else if err := layout.DiscardStream(e.opts.FS, dir); errors.Is(err, layout.ErrOtherFiles) {
		e.log.Warnf("JetStream: %v and is left alone", err)
	} else if err != nil {
		return err
	} else {
		_ = e.opts.FS.Remove(path.Dir(dir)) // fails if the account's directory is not empty
	}
	e.log.Noticef("JetStream: %s is removed, since its stream was deleted", dir)
	return nil
}

// consumerDeletionsFile returns the layout.ConsumerDeletionsFile of an account that has no JetStream on this server.
func (e *Engine) consumerDeletionsFile(account string) layout.ConsumerDeletionsFile {
	return layout.ConsumerDeletionsFile{FS: e.opts.FS, Dir: path.Join(e.opts.Dir, "readers"), AccountDir: func() string {
		// The error is ignored because the directory may not exist.
		names, _ := e.opts.FS.List(e.dir())
		return layout.AccountDir(names, account)
	}}
}

// purgeQuarantinedDirs removes the quarantined directories of an account on a standalone server, and returns their number.
func (e *Engine) purgeQuarantinedDirs(account string) (deleted int, err error) {
	e.enableMu.Lock()
	defer e.enableMu.Unlock()
	acc := e.account(account)
	if acc == nil {
		err = e.consumerDeletionsFile(account).Save(nil)
	}
	for _, a := range layout.ListQuarantined(e.opts.FS, e.dir(), account) {
		err = errors.Join(err, e.discardLeftoverDir(acc, a.Dir))
		deleted++
	}
	return deleted, err
}

// dropReplica removes an open replica whose Raft group was dissolved while this server was away. Unlike
// removeStream, it does not delete the stream's consumers. The caller holds changeMu.
func (acc *account) dropReplica(s *stream.Stream) error {
	acc.leaveGroup(s, true)
	// The error does not matter, because the files are removed next.
	_ = acc.closeStream(s)
	return acc.discardStream(s)
}

// removeGroupLog removes the Raft group of a deleted stream from the journal. The group must not be open.
func (e *Engine) removeGroupLog(group string) {
	if ce := e.cluster.Load(); ce != nil && group != "" {
		// The error is ignored: Call fails only during shutdown.
		_ = ce.node.Call(func() { ce.node.Host().RemoveGroupLog(group) })
	}
}
