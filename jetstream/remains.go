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

// Remains are the files of a deleted stream or a purged account that belong to no open stream:
// quarantined directories, and those of offline streams. [J-14] [JC-63]

// findRemains returns the directories that an assignment proves to be deleted.
func (p *pass) findRemains(k meta.Key, want *meta.Listing) (list []layout.Stored) {
	if want == nil || want.Settings != nil && want.Replaces == "" && len(want.Deletions) == 0 {
		return nil
	}
	fs := p.engine.opts.FS
	if p.asides == nil {
		p.asides = new(layout.ListAsides(fs, p.engine.dir(), p.account))
	}
	for _, a := range *p.asides {
		if want.IsPurge() && a.Since.Before(want.Deleted) || a.ID != "" && want.Deletes(a.ID) {
			list = append(list, a.Stored)
		}
	}
	if t := p.tenant; t != nil && t.offlineReason(k.Stream) != "" && t.stream(k.Stream) == nil {
		if s, ok := layout.ReadStored(fs, path.Join(t.folder(), k.Stream), p.account); ok && want.Deletes(s.ID) {
			list = append(list, s)
		}
	}
	return list
}

// hasRemains reports whether deleteRemains has something to do.
func (p *pass) hasRemains(k meta.Key, want *meta.Listing) bool {
	return len(p.findRemains(k, want)) > 0 || p.hasStaleReaders(want)
}

// hasStaleReaders reports whether a purged account that has not come back still has its readers file.
func (p *pass) hasStaleReaders(want *meta.Listing) bool {
	if want == nil || !want.IsPurge() || p.tenant != nil {
		return false
	}
	empty := true
	p.streams.Each(p.account, func(string, *meta.Listing) bool { empty = false; return false })
	text, err := p.engine.readersFile(p.account).Load()
	return empty && (err != nil || text != nil)
}

// deleteRemains removes what hasRemains has found, and what the journal has of it.
func (p *pass) deleteRemains(k meta.Key, want *meta.Listing) (err error) {
	e := p.engine
	if p.tenant == nil {
		e.enabling.Lock()
		defer e.enabling.Unlock()
		if e.tenant(p.account) != nil || !e.isStarted() {
			return nil
		}
	}
	for _, s := range p.findRemains(k, want) {
		if live := p.streams.Live(p.account, s.Name); s.ID != "" && (live == nil || live.ID != s.ID) {
			p.forgetGroupsOf(s.ID)
		}
		err = errors.Join(err, e.discardRemains(p.tenant, s.Dir))
	}
	p.asides = nil
	if p.hasStaleReaders(want) {
		err = errors.Join(err, e.readersFile(p.account).Save(nil))
	}
	return err
}

// forgetGroupsOf frees what the journal has of all groups that a deleted stream has had.
func (sh *sharing) forgetGroupsOf(id string) {
	_ = sh.site.Call(func() { // fails only at a shutdown
		h := sh.site.Host()
		for _, group := range h.Saved() {
			if h.Group(group) == nil && (group == "S-"+id || strings.HasPrefix(group, "S-"+id+"-")) {
				h.Forget(group)
			}
		}
	})
}

// discardRemains removes a directory that is not open. t is its account, nil if that has no JetStream here.
func (e *Engine) discardRemains(t *tenant, dir string) error {
	if t != nil {
		t.mu.Lock()
		t.foreign = slices.DeleteFunc(t.foreign, func(note string) bool { return strings.HasPrefix(note, dir+" ") })
		t.mu.Unlock()
		if err := t.discardStream(&stream.Stream{Dir: dir}); err != nil {
			return err
		}
		t.endOffline(path.Base(dir))
	} else if err := layout.Discard(e.opts.FS, dir); errors.Is(err, layout.ErrForeign) {
		e.log.Warnf("JetStream: %v and is left alone", err)
	} else if err != nil {
		return err
	} else {
		_ = e.opts.FS.Remove(path.Dir(dir)) // fails unless it is empty
	}
	e.log.Noticef("JetStream: %s is removed, since its stream was deleted", dir)
	return nil
}

// readersFile returns the file of an account that has no JetStream on this server.
func (e *Engine) readersFile(account string) layout.ReadersFile {
	return layout.ReadersFile{FS: e.opts.FS, Dir: path.Join(e.opts.Dir, "readers"), Folder: func() string {
		names, _ := e.opts.FS.List(e.dir()) // there may be none
		return layout.AccountFolder(names, account)
	}}
}

// purgeRemains removes the remains of an account on a server that is in no cluster, and returns how
// many directories there were.
func (e *Engine) purgeRemains(account string) (deleted int, err error) {
	e.enabling.Lock()
	defer e.enabling.Unlock()
	t := e.tenant(account)
	if t == nil {
		err = e.readersFile(account).Save(nil)
	}
	for _, a := range layout.ListAsides(e.opts.FS, e.dir(), account) {
		err = errors.Join(err, e.discardRemains(t, a.Dir))
		deleted++
	}
	return deleted, err
}

// dropReplica removes an open replica of a group that was dissolved without it. Unlike removeStream it
// leaves the stream's consumers alone. change is held.
func (t *tenant) dropReplica(s *stream.Stream) error {
	t.leaveGroup(s, true)
	_ = t.closeStream(s) // its files are removed anyway
	return t.discardStream(s)
}
