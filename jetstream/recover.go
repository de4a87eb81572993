package jetstream

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// recoverFromDisk opens the account's streams from disk. A stream that cannot be opened is left untouched and marked
// offline. The caller holds changeMu. [J-68]
func (acc *account) recoverFromDisk() {
	if err := acc.subscribeAPI(); err != nil {
		acc.engine.log.Errorf("JetStream account %q: %v", acc.name, err)
	}
	if !acc.engine.isRecoveryPostponed() {
		acc.recoverStreams()
	}
}

// recoverStreams opens the streams in the account's directory. The caller holds changeMu.
func (acc *account) recoverStreams() {
	e, dir := acc.engine, acc.directory()
	names, err := e.opts.FS.List(dir)
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		acc.recordIgnoredDir(dir, fmt.Sprintf("cannot be listed (%v)", err))
	}
	var offline []unopenedStream
	for _, name := range names {
		// A stream that was created while recovery was postponed is already open, and is skipped.
		made := func(s *stream.Stream) bool { return s.Dir == path.Join(dir, name) }
		if strings.HasPrefix(name, layout.ImportingPrefix) || acc.anyStream(made) || acc.isRestoringInto(path.Join(dir, name)) {
			continue
		}
		if err := acc.recoverStreamDir(path.Join(dir, name)); err != nil {
			offline = append(offline, unopenedStream{name, path.Join(dir, name), err})
		}
	}
	for _, u := range offline {
		var other *layout.DirMismatchError
		if layout.IsQuarantined(u.name) {
			acc.recordIgnoredDir(u.dir, "was set aside")
		} else if !errors.As(u.err, &other) {
			acc.markStreamOffline(u.name, u.err)
		} else if acc.stream(other.Stream) != nil {
			acc.recordIgnoredDir(u.dir, fmt.Sprintf("is a copy of stream %q", other.Stream))
		} else {
			acc.markStreamOffline(u.name, u.err)
		}
	}
	acc.refusePublishesToOfflineStreams(offline)
}

// resumeSources resumes the account's mirrors and sources. They send API requests, so the engine must already be
// serving the API.
func (acc *account) resumeSources() {
	for _, s := range acc.sortedStreams() {
		// The sources of a replicated stream are started by its leader.
		if acc.replica(s) == nil {
			s.StartSources()
		}
	}
	acc.streamEnv.ConsumerCleaner.EnableDeletion()
}

// recoverStreamDir opens the stream in dir. If dir contains only the leftovers of a stream after a crash,
// recoverStreamDir removes them. A directory with any other contents is left alone.
func (acc *account) recoverStreamDir(dir string) error {
	what := layout.ClassifyDir(acc.engine.opts.FS, dir)
	deleted := strings.HasPrefix(path.Base(dir), layout.DeletedPrefix)
	switch {
	case what == layout.HoldsNothing && !acc.isDeletedOrMoved(path.Base(dir)):
		return nil
	case what == layout.HoldsForeignFiles && slices.Contains(layout.NATSServerDirs, path.Base(dir)):
		acc.recordIgnoredDir(dir, "has the files of a nats-server")
		return nil
	case what == layout.HoldsForeignFiles:
		acc.recordIgnoredDir(dir, "is not a stream of midge's")
		return nil
	case what == layout.HoldsLeftovers || what == layout.HoldsNothing || deleted:
		if err := acc.removeStreamDir(dir); err != nil {
			acc.engine.log.Warnf("JetStream clear %s: %v", dir, err)
		}
		return nil
	}
	return acc.recoverStream(dir)
}

// isDeletedOrMoved reports whether a stream is known to be deleted, or to be on other servers only. If so, an empty
// directory with the stream's name is left over from a removal that was interrupted by a crash.
func (acc *account) isDeletedOrMoved(name string) bool {
	a := acc.assignment(name)
	return a.IsDeleted() || a.IsLive() && !slices.Contains(a.Members, acc.engine.opts.ServerName)
}

// reopenStream is like recoverStream, but for a server that is already running: it also resumes the stream's mirror
// or sources.
func (acc *account) reopenStream(dir string) error {
	if err := acc.recoverStream(dir); err != nil {
		return err
	}
	for _, s := range acc.unsortedStreams() {
		// The sources of a replicated stream are started by its leader.
		if s.Dir == dir && acc.replica(s) == nil {
			s.StartSources()
		}
	}
	return nil
}

func (acc *account) recoverStream(dir string) error {
	e, name := acc.engine, path.Base(dir)
	meta, damaged, err := layout.ReadStream(e.opts.FS, dir)
	if damaged {
		e.log.Warnf("JetStream stream '%s > %s': one of two copies of the configuration is damaged", acc.name, name)
	}
	if meta != nil && acc.postponeOpenIfMigrated(dir, meta) {
		return nil
	}
	if err != nil {
		return err
	}
	s := stream.New(acc.streamEnv, meta.Config, meta.Created, dir)
	if s.Group = meta.Group; meta.Migrated != nil && !e.clustered() {
		// Save the stream's metadata again to clear its Migrated field. That field makes a replica wait for the other
		// migrated replicas, and a standalone server has none to wait for.
		if err := s.SaveConfig(meta.Config); err != nil {
			return err
		}
	}
	if acc.postponeOpenIfUnconfirmed(s, meta) {
		return nil
	}
	if a := acc.assignment(meta.Name); meta.Group != "" && (a == nil || a.Group != "" || a.ShowsStreamDeleted(streamID(s)) || !slices.Contains(a.Members, e.opts.ServerName)) || a != nil && a.Group != "" && a.ID == streamID(s) {
		return acc.recoverReplica(s, a)
	}
	s.Group = ""
	if err := acc.findAssignmentConflict(s); err != nil {
		return err
	}
	if err := s.Open(meta.Config); err != nil {
		return err
	}
	if err = s.RecoverConsumers(); err == nil {
		err = acc.assignRecoveredStream(s)
	}
	if err != nil {
		for _, c := range s.SortedConsumers() {
			c.Close()
		}
		return errors.Join(err, acc.closeUnstartedStream(s))
	}
	s.Start()
	if err := acc.serveRecoveredStream(s); err != nil {
		return err
	}
	acc.registerStream(s)
	err = s.Call(s.ResumeAfterRecovery)
	// At startup, thousands of streams may be opened before any of them is used, so do not keep their files open.
	s.FileStore().CloseIdleFiles()
	return err
}
