package catalog

import (
	"errors"
	"maps"
	"path"
	"slices"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/internal/meta"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// This file removes what deleted streams and purged accounts leave on disk: quarantined directories, the directories of
// offline streams, and those of accounts without JetStream. In its functions, ch is nil for such an account. [J-14]
// [JC-63]

// findDeletedStreamDir looks on disk for the directory of a stream that the assignment records as deleted. It returns
// nil if there is none.
func (p *pass) findDeletedStreamDir(k meta.Key, want *meta.Assignment) *layout.StoredStream {
	if !want.RecordsDeletions() {
		return nil
	}
	if p.storedDirs == nil {
		p.storedDirs = make(map[string][]layout.StoredStream)
		for _, s := range layout.ListStoredStreams(p.srv.opt.FS, p.srv.AccountsDir(), p.account) {
			p.storedDirs[s.Name] = append(p.storedDirs[s.Name], s)
		}
	}
	for _, s := range p.storedDirs[k.Stream] {
		if want.ShowsStreamDeleted(s.ID) {
			return &s
		}
	}
	return nil
}

// deleteFiles removes the directory that findDeletedStreamDir has found.
func (p *pass) deleteFiles(k meta.Key, want *meta.Assignment) (err error) {
	files := p.findDeletedStreamDir(k, want)
	p.srv.opt.WhileDisabled(p.account, func() {
		// If the directory has changed since it was listed, the account has been used in the meantime.
		if now, ok := layout.ReadStoredStream(p.srv.opt.FS, files.Dir, p.account); ok && now == *files {
			p.srv.removeGroupLog(files.Group)
			err = p.srv.discardDirOfDisabledAccount(files.Dir)
		}
	})
	p.storedDirs[k.Stream] = slices.DeleteFunc(p.storedDirs[k.Stream], func(s layout.StoredStream) bool { return s.Dir == files.Dir })
	return err
}

// findLeftoverDirs returns the directories that deleted streams have left behind, both quarantined and offline ones.
// The want argument is the assignment that records the deletions.
func (p *pass) findLeftoverDirs(ch *Change, want *meta.Assignment) (list []layout.StoredStream) {
	if !want.RecordsDeletions() {
		return nil
	}
	fs, root := p.srv.opt.FS, p.srv.AccountsDir()
	if p.quarantinedDirs == nil {
		p.quarantinedDirs = new(layout.ListQuarantined(fs, root, p.account))
	}
	for _, q := range *p.quarantinedDirs {
		// The purge's time may be from a clock that was ahead, so it alone does not show that the directory is older.
		// [J-171]
		isPurged := want.IsAccountPurge() && q.Since.Before(want.Deleted) &&
			p.srv.cluster.Load().Assignments.WasAccountPurgedSince(p.account, q.Created)
		if isPurged || (q.ID != "" && want.ShowsStreamDeleted(q.ID)) {
			list = append(list, q.StoredStream)
		}
	}
	if ch != nil {
		return append(list, slices.DeleteFunc(ch.listOfflineDirs(), func(s layout.StoredStream) bool { return !want.ShowsStreamDeleted(s.ID) })...)
	}
	// An account clears half-deleted directories when it is loaded, but a purged account may never be loaded again.
	if want.IsAccountPurge() {
		list = append(list, p.srv.listHalfDeletedDirs(p.account)...)
	}
	return list
}

// listHalfDeletedDirs returns the directories of an account whose removal has been interrupted, and is not running.
func (srv *Server) listHalfDeletedDirs(account string) []layout.StoredStream {
	list := layout.ListLeftoverDirs(srv.opt.FS, srv.AccountsDir(), account)
	return slices.DeleteFunc(list, func(s layout.StoredStream) bool { return srv.clearing.contains(s.Dir) })
}

// listOfflineDirs returns the entry's directories that are not served and have readable metadata.
func (ch *Change) listOfflineDirs() (list []layout.StoredStream) {
	dirs := slices.Collect(maps.Keys(ch.shadowed))
	if ch.state == offline {
		dirs = append(dirs, ch.dir)
	}
	for _, dir := range dirs {
		if s, ok := layout.ReadStoredStream(ch.c.env.FS, dir, ch.key.Account); ok {
			list = append(list, s)
		}
	}
	return list
}

// hasStaleConsumerDeletionsFile reports whether a purged account has left its layout.ConsumerDeletionsFile behind. That
// file lists the consumers created by the account's mirrors and sources. It is stale once the account has neither
// JetStream nor streams.
func (p *pass) hasStaleConsumerDeletionsFile(ch *Change, want *meta.Assignment) bool {
	if ch != nil || want == nil || !want.IsAccountPurge() {
		return false
	}
	empty := true
	p.srv.cluster.Load().Assignments.Each(p.account, func(string, *meta.Assignment) bool { empty = false; return false })
	text, err := p.srv.consumerDeletionsFile(p.account).Load()
	return empty && (err != nil || text != nil)
}

// consumerDeletionsFile returns the layout.ConsumerDeletionsFile of an account that has no JetStream on this server.
func (srv *Server) consumerDeletionsFile(account string) layout.ConsumerDeletionsFile {
	return layout.ConsumerDeletionsFile{FS: srv.opt.FS, StoreDir: srv.opt.Dir, AccountDir: func() string {
		names, _ := srv.opt.FS.List(srv.AccountsDir()) // the directory may not exist
		return layout.AccountDir(names, account)
	}}
}

// deleteLeftoverFiles removes the files that a deleted stream or a purged account has left on this server. It also
// removes the deleted streams' Raft groups from the journal.
func (p *pass) deleteLeftoverFiles(ch *Change, want *meta.Assignment) (err error) {
	remove := func() {
		for _, s := range p.findLeftoverDirs(ch, want) {
			live := p.srv.assignment(meta.Key{Account: p.account, Stream: s.Name})
			if isLive := live.IsLive() && live.ID == s.ID; s.ID != "" && !isLive {
				p.srv.removeGroupLogsOf(s.ID)
			}
			err = errors.Join(err, p.srv.discardLeftoverDir(ch, s.Dir))
		}
		p.quarantinedDirs = nil
		if p.hasStaleConsumerDeletionsFile(ch, want) {
			err = errors.Join(err, p.srv.consumerDeletionsFile(p.account).Save(nil))
		}
	}
	if ch == nil {
		p.srv.opt.WhileDisabled(p.account, remove)
	} else {
		remove()
	}
	return err
}

// discardLeftoverDir removes the directory of a stream that is not open.
func (srv *Server) discardLeftoverDir(ch *Change, dir string) (err error) {
	switch {
	case ch == nil:
		err = srv.discardDirOfDisabledAccount(dir)
	case dir == ch.dir:
		err = ch.discardStored()
	default:
		ch.update(func() { delete(ch.c.ignoredDirs, dir) })
		err = ch.c.discardDir(dir)
		if err == nil {
			ch.update(func() { delete(ch.shadowed, dir) })
		}
	}
	if err == nil && !srv.clearing.contains(dir) {
		srv.log.Noticef("JetStream: %s is removed, since its stream was deleted", dir)
	}
	return err
}

// discardDirOfDisabledAccount removes a stream's directory, and after the account's last stream also the account's
// directory.
func (srv *Server) discardDirOfDisabledAccount(dir string) error {
	return srv.clearDir(dir, func(fs vfs.FS) error {
		if err := layout.DiscardStream(fs, dir); errors.Is(err, layout.ErrOtherFiles) {
			srv.log.Warnf("JetStream: %v and is left alone", err)
		} else if err != nil {
			return err
		}
		_ = srv.opt.FS.Remove(path.Dir(dir)) // fails if the account's directory is not empty
		return nil
	})
}

// PurgeAccount deletes the streams and the quarantined directories of an account on a standalone server, and returns
// how many there were. The account need not have JetStream. [JC-63]
func (srv *Server) PurgeAccount(account string) (deleted int, err error) {
	count := func(failed error) { deleted, err = deleted+1, errors.Join(err, failed) }
	discardQuarantined := func(ch *Change) {
		for _, q := range layout.ListQuarantined(srv.opt.FS, srv.AccountsDir(), account) {
			count(srv.discardLeftoverDir(ch, q.Dir))
		}
	}
	srv.opt.WhileDisabled(account, func() {
		err = srv.consumerDeletionsFile(account).Save(nil)
		stored := layout.ListStoredStreams(srv.opt.FS, srv.AccountsDir(), account)
		for _, s := range slices.Concat(stored, srv.listHalfDeletedDirs(account)) {
			count(srv.discardDirOfDisabledAccount(s.Dir))
		}
		discardQuarantined(nil)
	})
	c := srv.opt.Find(account)
	if c == nil {
		return deleted, err
	}
	c.Do("", discardQuarantined)
	for _, name := range c.names() {
		c.Do(name, func(ch *Change) {
			if ch.state == open {
				count(ch.Delete())
			}
			for _, s := range ch.listOfflineDirs() {
				count(srv.discardLeftoverDir(ch, s.Dir))
			}
		})
	}
	return deleted, err
}
