package catalog

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/midge-nats/midge/internal/base/wake"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// This file removes the directories of deleted streams. That takes seconds for each 10 GB, and clients wait only 5 s
// for a response, so most files of a large stream are removed in the background. [J-14]

// maxForegroundRemovals is how many files clearDir removes before it returns. That frees 500 MB or more, so a client
// that has deleted a stream to make room on a full disk can go on at once.
const maxForegroundRemovals = 128

// discardDir removes the files of a stream whose store is closed. A crash during the removal leaves either the whole
// stream, or leftover files that are removed at the next startup.
func (c *Catalog) discardDir(dir string) error {
	if dir == "" {
		return nil
	}
	return c.srv.clearDir(dir, func(fs vfs.FS) error {
		return c.ignoreForeignFilesError(dir, layout.DiscardStream(fs, dir))
	})
}

// clearDir calls removeFiles, which removes midge's files from dir. If there are more than maxForegroundRemovals, it
// interrupts that call, and repeats it in a goroutine.
func (srv *Server) clearDir(dir string, removeFiles func(vfs.FS) error) error {
	if srv.clearing.contains(dir) {
		return nil
	}
	numRemovals := 0
	err := removeFiles(interruptibleFS{FS: srv.opt.FS, isInterrupted: func() bool {
		numRemovals++
		return numRemovals > maxForegroundRemovals
	}})
	if !errors.Is(err, errInterrupted) {
		return err
	}
	// The removal does not depend on the mark, so it goes on even if the disk is too full for that.
	_ = layout.MarkClearing(srv.opt.FS, dir)
	srv.clearing.add(dir)
	srv.log.Noticef("JetStream: removing the files of the deleted stream in %s in the background", dir)
	srv.opt.Broker.Go("clear directory", func() {
		defer srv.clearing.remove(dir)
		switch err := removeFiles(interruptibleFS{FS: srv.opt.FS, isInterrupted: srv.isInterruptingClearing.Load}); {
		case errors.Is(err, errInterrupted):
			srv.log.Noticef("JetStream: %s keeps files of a deleted stream until its account is loaded again or purged", dir)
		case err != nil:
			srv.log.Errorf("JetStream: %s keeps files of a deleted stream until its account is loaded again or purged: %v", dir, err)
		default:
			srv.log.Noticef("JetStream: the files of the deleted stream in %s are removed", dir)
		}
	})
	return nil
}

// IsFreeingSpace reports whether there are deleted streams whose bytes count as neither used nor free yet.
func (srv *Server) IsFreeingSpace() bool {
	return srv.numDiscards.Load() > 0 || len(srv.clearing.list()) > 0
}

// InterruptClearing ends the background removal of deleted streams' files, and waits for that. The catalogs must have
// stopped.
func (srv *Server) InterruptClearing() {
	srv.isInterruptingClearing.Store(true)
	defer srv.isInterruptingClearing.Store(false)
	srv.clearing.awaitEmpty()
}

var errInterrupted = errors.New("the removal was interrupted")

// interruptibleFS is a file system whose Remove fails with errInterrupted if isInterrupted returns true.
type interruptibleFS struct {
	vfs.FS
	isInterrupted func() bool
}

func (fs interruptibleFS) Remove(name string) error {
	if fs.isInterrupted() {
		return errInterrupted
	}
	return fs.FS.Remove(name)
}

// dirSet is a set of directories. The zero value is empty, and it is safe for concurrent use.
type dirSet struct {
	removed wake.Signal

	mu   sync.Mutex
	dirs []string
}

func (s *dirSet) add(dir string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirs = append(s.dirs, dir)
}

func (s *dirSet) remove(dir string) {
	defer s.removed.Notify()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirs = slices.DeleteFunc(s.dirs, func(other string) bool { return other == dir })
}

func (s *dirSet) list() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.dirs)
}

func (s *dirSet) contains(dir string) bool { return slices.Contains(s.list(), dir) }

// containsFold is like contains, but ignores case, as the file system may.
func (s *dirSet) containsFold(dir string) bool {
	return slices.ContainsFunc(s.list(), func(other string) bool { return strings.EqualFold(dir, other) })
}

func (s *dirSet) awaitEmpty() {
	for next := s.removed.Next(); len(s.list()) > 0; next = s.removed.Next() {
		<-next
	}
}
