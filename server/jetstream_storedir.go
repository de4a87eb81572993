package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// JetStreamConfig has the limits of a server's streams, and their directory.
type JetStreamConfig = api.ServerConfig

// JetStreamConfig returns a copy of the current configuration, nil without JetStream and after Shutdown. Its
// StoreDir is the subdirectory "jetstream" of the options' StoreDir.
func (s *Server) JetStreamConfig() *JetStreamConfig {
	e := s.jetstream.Load()
	if e == nil || s.isStopping() {
		return nil
	}
	return e.Varz().Config
}

// StoreDir returns the StoreDir of JetStreamConfig, "" without JetStream.
func (s *Server) StoreDir() string {
	if c := s.JetStreamConfig(); c != nil {
		return c.StoreDir
	}
	return ""
}

// JetStreamEnabled reports whether the server has streams.
func (s *Server) JetStreamEnabled() bool { return s.JetStreamConfig() != nil }

// JetStreamIsLeader reports whether this server is the leader among the JetStream servers of its system.
func (s *Server) JetStreamIsLeader() bool {
	if !s.JetStreamEnabled() || !s.isReady() || s.isStandby() {
		return false
	}
	site := s.jetstream.Load().Node()
	return site == nil || site.State().Leads
}

// streamsDir returns the directory for streams. Programs that restart a server may set StoreDir to that of
// JetStreamConfig, which is one level further down.
func (s *Server) streamsDir(opts *Options) string {
	if dir := filepath.Clean(opts.StoreDir); opts.StoreDir != "" {
		above := filepath.Dir(dir)
		if filepath.Base(dir) == streamsDirName && exists(filepath.Join(above, lockFile)) && !exists(filepath.Join(dir, streamsDirName)) {
			return above
		}
		return opts.StoreDir
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.storeDir != "" {
		return s.storeDir
	}
	return conf.DefaultStoreDir()
}

// findStoreDir chooses a directory if none is configured: the default one, which may have earlier streams, or
// a new one if another server uses that, as when tests of several packages run at once. A new directory is
// written to the caller's options, so that a restart with them finds its streams. [E-3]
func (s *Server) findStoreDir(opts *Options) error {
	if opts.StoreDir != "" || isDirFree(s.streamsDir(opts)) {
		return nil
	}
	dir, err := os.MkdirTemp("", "nats-")
	if err != nil {
		return fmt.Errorf("jetstream store_dir: %w", err)
	}
	s.log.Warnf("JetStream: %s is in use, streams are kept in %s: set store_dir", s.streamsDir(opts), dir)
	s.mu.Lock()
	s.storeDir = dir
	s.given.StoreDir = dir
	s.mu.Unlock()
	s.jetstream.Store(s.newJetStream(opts))
	return s.enableJetStream(opts)
}

// isDirFree reports whether no other server uses a directory.
func isDirFree(dir string) bool {
	disk := vfs.OS{}
	if disk.MkdirAll(dir) != nil {
		return false
	}
	unlock, err := disk.Lock(dir)
	return err == nil && unlock() == nil
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// What a server creates in its store_dir: the directory of the streams, and its own files.
const (
	streamsDirName = "jetstream"
	lockFile       = "LOCK"
	reserveFile    = "reserve"
)

// removeEmptyStoreDir removes the directory that findStoreDir has made, if there are no streams in it.
func (s *Server) removeEmptyStoreDir() {
	s.mu.Lock()
	dir := s.storeDir
	s.mu.Unlock()
	if dir == "" {
		return
	}
	var made []string
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && e.Name() != lockFile && e.Name() != reserveFile {
			return errNotEmpty
		}
		made = append(made, path)
		return err
	})
	for _, path := range slices.Backward(made) { // a directory's entries come before the directory itself
		if err == nil {
			err = os.Remove(path)
		}
	}
	if err != nil && !errors.Is(err, errNotEmpty) {
		s.log.Warnf("JetStream: remove the empty directory %s: %v", dir, err)
	}
}

var errNotEmpty = errors.New("there is something to keep")
