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
func (p *pass) findRemains(k meta.Key, want *meta.Assignment) (list []layout.Stored) {
	if want == nil || want.IsLive() && want.Replaces == "" && len(want.Deletions) == 0 {
		return nil
	}
	fs := p.engine.opts.FS
	if p.quarantined == nil {
		p.quarantined = new(layout.ListQuarantined(fs, p.engine.dir(), p.name))
	}
	for _, a := range *p.quarantined {
		if want.IsPurge() && a.Since.Before(want.Deleted) || a.ID != "" && want.Deletes(a.ID) {
			list = append(list, a.Stored)
		}
	}
	if acc := p.account; acc != nil && acc.offlineReason(k.Stream) != "" && acc.stream(k.Stream) == nil {
		if s, ok := layout.ReadStored(fs, path.Join(acc.directory(), k.Stream), p.name); ok && want.Deletes(s.ID) {
			list = append(list, s)
		}
	}
	return list
}

// hasRemains reports whether deleteRemains has something to do.
func (p *pass) hasRemains(k meta.Key, want *meta.Assignment) bool {
	return len(p.findRemains(k, want)) > 0 || p.hasStaleReaders(want)
}

// hasStaleReaders reports whether a purged account that has not come back still has its readers file.
func (p *pass) hasStaleReaders(want *meta.Assignment) bool {
	if want == nil || !want.IsPurge() || p.account != nil {
		return false
	}
	empty := true
	p.assignments.Each(p.name, func(string, *meta.Assignment) bool { empty = false; return false })
	text, err := p.engine.readersFile(p.name).Load()
	return empty && (err != nil || text != nil)
}

// deleteRemains removes what hasRemains has found, and what the journal has of it.
func (p *pass) deleteRemains(k meta.Key, want *meta.Assignment) (err error) {
	e := p.engine
	if p.account == nil {
		e.enabling.Lock()
		defer e.enabling.Unlock()
		if e.account(p.name) != nil || !e.isStarted() {
			return nil
		}
	}
	for _, s := range p.findRemains(k, want) {
		if live := p.assignments.Live(p.name, s.Name); s.ID != "" && (live == nil || live.ID != s.ID) {
			p.forgetGroupsOf(s.ID)
		}
		err = errors.Join(err, e.discardRemains(p.account, s.Dir))
	}
	p.quarantined = nil
	if p.hasStaleReaders(want) {
		err = errors.Join(err, e.readersFile(p.name).Save(nil))
	}
	return err
}

// forgetGroupsOf frees what the journal has of all groups that a deleted stream has had.
func (ce *clusterEngine) forgetGroupsOf(id string) {
	_ = ce.node.Call(func() { // fails only at a shutdown
		h := ce.node.Host()
		for _, group := range h.Saved() {
			if h.Group(group) == nil && (group == "S-"+id || strings.HasPrefix(group, "S-"+id+"-")) {
				h.Forget(group)
			}
		}
	})
}

// discardRemains removes a directory that is not open. acc is its account, nil if that has no JetStream here.
func (e *Engine) discardRemains(acc *account, dir string) error {
	if acc != nil {
		acc.mu.Lock()
		acc.foreign = slices.DeleteFunc(acc.foreign, func(note string) bool { return strings.HasPrefix(note, dir+" ") })
		acc.mu.Unlock()
		if err := acc.discardStream(&stream.Stream{Dir: dir}); err != nil {
			return err
		}
		acc.endOffline(path.Base(dir))
	} else if err := layout.Discard(e.opts.FS, dir); errors.Is(err, layout.ErrOtherFiles) {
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
	return layout.ReadersFile{FS: e.opts.FS, Dir: path.Join(e.opts.Dir, "readers"), AccountDir: func() string {
		names, _ := e.opts.FS.List(e.dir()) // there may be none
		return layout.AccountDir(names, account)
	}}
}

// purgeRemains removes the remains of an account on a standalone server, and returns how many directories
// there were.
func (e *Engine) purgeRemains(account string) (deleted int, err error) {
	e.enabling.Lock()
	defer e.enabling.Unlock()
	acc := e.account(account)
	if acc == nil {
		err = e.readersFile(account).Save(nil)
	}
	for _, a := range layout.ListQuarantined(e.opts.FS, e.dir(), account) {
		err = errors.Join(err, e.discardRemains(acc, a.Dir))
		deleted++
	}
	return deleted, err
}

// dropReplica removes an open replica of a group that was dissolved without it. Unlike removeStream it
// leaves the stream's consumers alone. change is held.
func (acc *account) dropReplica(s *stream.Stream) error {
	acc.leaveGroup(s, true)
	_ = acc.closeStream(s) // its files are removed anyway
	return acc.discardStream(s)
}

// forgetGroup frees what the journal has of a deleted stream's group, which is not open.
func (e *Engine) forgetGroup(group string) {
	if ce := e.cluster.Load(); ce != nil && group != "" {
		_ = ce.node.Call(func() { ce.node.Host().Forget(group) }) // fails only at a shutdown
	}
}
