package jetstream

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// recover opens the account's streams from disk. A stream that cannot be opened is left untouched
// and marked offline. change is held. [J-68]
func (t *tenant) recover() {
	if err := t.serve(); err != nil {
		t.engine.log.Errorf("JetStream account %q: %v", t.name, err)
	}
	if sh := t.engine.shared.Load(); sh == nil || !sh.holdsStreams() {
		t.recoverStreams()
	}
}

// recoverStreams opens what is in the account's folder; change is held.
func (t *tenant) recoverStreams() {
	e, dir := t.engine, t.folder()
	names, err := e.opts.FS.List(dir)
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		t.noteForeign(dir, fmt.Sprintf("cannot be listed (%v)", err))
	}
	var offline []unserved
	for _, name := range names {
		made := func(s *stream.Stream) bool { return s.Dir == path.Join(dir, name) } // created while recovery was held back
		if strings.HasPrefix(name, layout.ImportingPrefix) || t.anyStream(made) {
			continue
		}
		if err := t.recoverFolder(path.Join(dir, name)); err != nil {
			offline = append(offline, unserved{name, path.Join(dir, name), err})
		}
	}
	for _, u := range offline {
		var other *layout.OtherFolderError
		if layout.IsAside(u.name) {
			t.noteForeign(u.dir, "was set aside")
		} else if !errors.As(u.why, &other) {
			t.takeOffline(u.name, u.why)
		} else if t.stream(other.Stream) != nil {
			t.noteForeign(u.dir, fmt.Sprintf("is a copy of stream %q", other.Stream))
		} else {
			t.takeOffline(u.name, u.why)
		}
	}
	t.refusePublishers(offline)
}

// resumeOrigins resumes mirrors and sources. They use the API, which must already be served.
func (t *tenant) resumeOrigins() {
	for _, s := range t.list() {
		if t.member(s) == nil { // else whoever leads it copies
			s.CopyOrigins()
		}
	}
	t.streamEnv.Readers.Begin()
}

// recoverFolder opens the stream in a folder, and clears away what a crash has left
// of one. Anything else stays as it is.
func (t *tenant) recoverFolder(dir string) error {
	what := layout.Look(t.engine.opts.FS, dir)
	deleted := strings.HasPrefix(path.Base(dir), layout.DeletedPrefix)
	switch {
	case what == layout.HoldsNothing:
		return nil
	case what == layout.HoldsOthers && slices.Contains(layout.ReferenceDirs, path.Base(dir)):
		t.noteForeign(dir, "has the files of a nats-server")
		return nil
	case what == layout.HoldsOthers:
		t.noteForeign(dir, "is not a stream of midge's")
		return nil
	case what == layout.HoldsRemains || deleted:
		if err := t.clearFolder(dir); err != nil {
			t.engine.log.Warnf("JetStream clear %s: %v", dir, err)
		}
		return nil
	}
	return t.recoverStream(dir)
}

// reopenStream is recoverStream on a server that already serves: the stream's mirror or sources go on at once.
func (t *tenant) reopenStream(dir string) error {
	if err := t.recoverStream(dir); err != nil {
		return err
	}
	for _, s := range t.listUnsorted() {
		if s.Dir == dir && t.member(s) == nil { // else whoever leads it copies
			s.CopyOrigins()
		}
	}
	return nil
}

func (t *tenant) recoverStream(dir string) error {
	e, name := t.engine, path.Base(dir)
	meta, damaged, err := layout.ReadStream(e.opts.FS, dir)
	if damaged {
		e.log.Warnf("JetStream stream '%s > %s': one of two copies of the configuration is damaged", t.name, name)
	}
	if sh := e.shared.Load(); sh != nil && meta != nil && sh.regroup.HoldBack(t.name, dir, meta) {
		return nil
	}
	if err != nil {
		return err
	}
	s := stream.New(t.streamEnv, meta.Config, meta.Created, dir)
	if s.Group = meta.Group; meta.Former != nil && e.shared.Load() == nil {
		if err := s.Save(meta.Config); err != nil { // there are no others to wait for
			return err
		}
	}
	if t.holdUnconfirmed(s, meta) {
		return nil
	}
	if l := t.listing(meta.Name); meta.Group != "" && (l == nil || l.Group != "" || l.Deletes(identity(s)) || !slices.Contains(l.Members, e.opts.ServerName)) || l != nil && l.Group != "" && l.ID == identity(s) {
		return t.recoverMember(s, l)
	}
	s.Group = ""
	if err := t.findConflict(s); err != nil {
		return err
	}
	if err := s.Open(meta.Config); err != nil {
		return err
	}
	if err = s.RecoverConsumers(); err == nil {
		err = t.listUnlisted(s)
	}
	if err != nil {
		for _, c := range s.SortedConsumers() {
			c.Close()
		}
		return errors.Join(err, t.closeUnstarted(s))
	}
	s.Start()
	if err := s.Serve(); err != nil {
		return err
	}
	t.registerStream(s)
	err = s.Call(s.Resume)
	s.Messages.(*file.Store).CloseIdleFiles() // thousands of streams are opened before any is used
	return err
}
