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

// JetStreamConfig holds a server's JetStream limits and store directory.
type JetStreamConfig = api.ServerConfig

// JetStreamConfig returns a copy of the current JetStream configuration, or nil if JetStream is disabled or the
// server has been shut down. The StoreDir in the result is the subdirectory "jetstream" of Options.StoreDir.
func (s *Server) JetStreamConfig() *JetStreamConfig {
	e := s.jetstream.Load()
	if e == nil || s.isStopping() {
		return nil
	}
	return e.Varz().Config
}

// StoreDir returns JetStreamConfig().StoreDir, or "" if JetStream is disabled.
func (s *Server) StoreDir() string {
	if c := s.JetStreamConfig(); c != nil {
		return c.StoreDir
	}
	return ""
}

// JetStreamEnabled reports whether JetStream is enabled on this server.
func (s *Server) JetStreamEnabled() bool { return s.JetStreamConfig() != nil }

// effectiveStoreDir returns the store directory: the configured directory, or else the temporary one, or else the
// default. If Options.StoreDir names the "jetstream" subdirectory of a store directory, it returns the parent. That
// happens when a program restarts a server with the value of JetStreamConfig().StoreDir.
func (s *Server) effectiveStoreDir(opts *Options) string {
	if dir := filepath.Clean(opts.StoreDir); opts.StoreDir != "" {
		above := filepath.Dir(dir)
		if filepath.Base(dir) == streamsDirName && exists(filepath.Join(above, lockFile)) && !exists(filepath.Join(dir, streamsDirName)) {
			return above
		}
		return opts.StoreDir
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tempStoreDir != "" {
		return s.tempStoreDir
	}
	return conf.DefaultStoreDir()
}

// chooseStoreDir chooses a store directory if none is configured. It prefers the default directory, which may contain
// streams from an earlier run. If another server is using that directory, as happens when the tests of several packages
// run at once, chooseStoreDir creates a temporary directory. The temporary directory is recorded in the caller's options,
// so that a server restarted with those options finds its streams. [E-3]
func (s *Server) chooseStoreDir(opts *Options) error {
	if opts.StoreDir != "" || isDirFree(s.effectiveStoreDir(opts)) {
		return nil
	}
	dir, err := os.MkdirTemp("", "nats-")
	if err != nil {
		return fmt.Errorf("jetstream store_dir: %w", err)
	}
	s.log.Warnf("JetStream: %s is in use, streams are kept in %s: set store_dir", s.effectiveStoreDir(opts), dir)
	s.mu.Lock()
	s.tempStoreDir = dir
	s.callerOptions.StoreDir = dir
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

// The names of the entries that a server creates in its store_dir: the directory for streams, the lock file, and the
// file that reserves disk space.
const (
	streamsDirName = "jetstream"
	lockFile       = "LOCK"
	reserveFile    = "reserve"
)

// removeEmptyStoreDir removes the temporary directory that chooseStoreDir created, if it contains no streams.
func (s *Server) removeEmptyStoreDir() {
	s.mu.Lock()
	dir := s.tempStoreDir
	s.mu.Unlock()
	if dir == "" {
		return
	}
	var made []string
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && e.Name() != lockFile && e.Name() != reserveFile {
			return errStoreDirNotEmpty
		}
		made = append(made, path)
		return err
	})
	// Go backwards, so that a directory's entries are removed before the directory itself.
	for _, path := range slices.Backward(made) {
		if err == nil {
			err = os.Remove(path)
		}
	}
	if err != nil && !errors.Is(err, errStoreDirNotEmpty) {
		s.log.Warnf("JetStream: remove the empty directory %s: %v", dir, err)
	}
}

// errStoreDirNotEmpty means that the temporary store directory contains data, and must not be removed.
var errStoreDirNotEmpty = errors.New("there is something to keep")
