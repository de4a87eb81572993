package server

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"

	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/store/layout"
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

// effectiveStoreDir returns the store directory: the configured directory, or else the temporary directory if the
// server has created one, or else the default. If Options.StoreDir names the "jetstream" subdirectory of a store
// directory, it returns the parent. That happens when a program restarts a server with the value of
// JetStreamConfig().StoreDir.
func (s *Server) effectiveStoreDir(opts *Options) string {
	if hasStoreDir(opts) {
		dir := filepath.Clean(opts.StoreDir)
		above := filepath.Dir(dir)
		wasUsed := exists(filepath.Join(above, lockFile)) || exists(layout.FindStateDir(vfs.OS{}, above))
		if filepath.Base(dir) == streamsDirName && wasUsed && !exists(filepath.Join(dir, streamsDirName)) {
			return above
		}
		return opts.StoreDir
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.tempStoreDir, s.defaultStoreDir())
}

// hasStoreDir reports whether the user has chosen a store directory.
func hasStoreDir(opts *Options) bool { return opts.StoreDir != "" && !opts.StoreDirIsDefault }

// isMemoryOnly reports whether JetStream runs without a store directory.
func (s *Server) isMemoryOnly(opts *Options) bool { return s.memoryOnly.Load() && !hasStoreDir(opts) }

// storeDisk returns the file system of the store directory.
func (s *Server) storeDisk(opts *Options) vfs.FS {
	if s.simulatedDisk != nil {
		return s.simulatedDisk
	}
	disk, _ := findDisk(s.effectiveStoreDir(opts))
	return disk
}

// prepareStoreDir chooses JetStream's directory, and brings what an earlier version has stored there into the present
// layout.
func (s *Server) prepareStoreDir(opts *Options) error {
	err := s.chooseStoreDir(opts)
	e := s.jetstream.Load()
	if e == nil || err != nil {
		return err
	}
	s.countStoreAsMemory(opts)
	isOutdated, err := e.MoveState()
	if isOutdated {
		next := s.newJetStream(opts)
		s.jetstream.Store(next)
		next.EnableSameAccountsAs(e)
	}
	return err
}

// chooseStoreDir chooses JetStream's directory if none is configured. It prefers the default directory, which may
// contain streams from an earlier run. If another server is using that directory, as happens when tests run in
// parallel, the server gets one of its own. On a read-only file system, a standalone server runs without a
// directory. [E-3]
func (s *Server) chooseStoreDir(opts *Options) error {
	if s.jetstream.Load() == nil {
		return nil
	}
	if hasStoreDir(opts) {
		return checkStoreDirIsNoFile(opts.StoreDir)
	}
	if hasOwnStoreDir(s.defaultStoreDir(), opts) {
		return s.switchToOwnStoreDir(opts)
	}
	dir := s.effectiveStoreDir(opts)
	err := tryLockDir(dir)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, vfs.ErrLocked):
		return s.switchToOwnStoreDir(opts)
	case !exists(dir) && !(hasLinks(opts) && isJetStreamClustered(opts)):
		s.log.Warnf("JetStream: only memory streams are available, because there is no store directory: %v", err)
		s.memoryOnly.Store(true)
		s.jetstream.Store(s.newJetStream(opts))
		return s.enableJetStream(opts)
	case opts.StoreDirIsDefault:
		// The directory may be a volume that the user has mounted in order to keep the streams.
		return newUnwritableError(dir, err)
	}
	return s.switchToOwnStoreDir(opts)
}

// checkStoreDirIsNoFile returns an error if storeDir, or the nearest of its parents that exists, is not a directory.
// Every read from the store would otherwise fail, and look like damage.
func checkStoreDirIsNoFile(storeDir string) error {
	name := filepath.Clean(storeDir)
	for !exists(name) && name != filepath.Dir(name) {
		name = filepath.Dir(name)
	}
	if info, err := os.Stat(name); err == nil && !info.IsDir() {
		return fmt.Errorf("jetstream store_dir %q: %s is a file, not a directory", storeDir, name)
	}
	return nil
}

// tryLockDir creates a store directory if necessary, locks it and unlocks it again.
func tryLockDir(dir string) error {
	unlock, err := layout.CreateAndLock(vfs.OS{}, dir, layout.StandalonePlace)
	if err != nil {
		return err
	}
	return unlock()
}

// checkStoreWritable returns an error if the server may not write to one of the existing directories in which it
// creates streams. Other directories, such as lost+found, may belong to anybody. The accounts argument lists the
// accounts that are known to have JetStream.
func checkStoreWritable(storeDir string, accounts []string) error {
	streams := filepath.Join(storeDir, streamsDirName)
	dirs := []string{streams, layout.FindStateDir(vfs.OS{}, storeDir)}
	if !exists(streams) { // a volume may be mounted there, in a store_dir that belongs to the image
		dirs = append(dirs, storeDir)
	}
	for _, p := range []layout.Part{layout.ClusterPart, layout.ReadersPart} {
		dir, err := layout.FindPart(vfs.OS{}, storeDir, p)
		if errors.Is(err, fs.ErrPermission) {
			return newUnwritableError(storeDir, err)
		}
		dirs = append(dirs, dir)
	}
	entries, _ := os.ReadDir(streams) // the loop over dirs reports a directory that cannot be read
	for _, e := range entries {
		// In operator mode, accounts are loaded on demand and are named by their public keys.
		if name, err := url.PathUnescape(e.Name()); err == nil && (slices.Contains(accounts, name) || nkeys.IsValidPublicAccountKey(name)) {
			dirs = append(dirs, filepath.Join(streams, e.Name()))
		}
	}
	for _, dir := range dirs {
		info, err := os.Stat(dir)
		switch {
		case err == nil && info.IsDir():
			if err := checkDirAccess(dir); err != nil {
				return newUnwritableError(storeDir, fmt.Errorf("%s: %w", dir, err))
			}
		case err == nil && dir == streams:
			return fmt.Errorf("jetstream store_dir %q: %s is not a directory", storeDir, dir)
		}
	}
	return nil
}

func newUnwritableError(storeDir string, cause error) error {
	return fmt.Errorf("jetstream store_dir %q: %w: midge's user has to be allowed to write there", storeDir, cause)
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// The names of the entries that a server creates in and below its store_dir: the directory for streams, the lock file,
// and the file that reserves disk space.
const (
	streamsDirName = layout.AccountsDirName
	lockFile       = "LOCK"
	reserveFile    = "reserve"
)

// removeEmptyStoreDir removes the temporary directory that chooseStoreDir created, if it contains no streams.
func (s *Server) removeEmptyStoreDir() {
	s.mu.Lock()
	dir := s.tempStoreDir
	s.mu.Unlock()
	if dir == "" || tryLockDir(dir) != nil { // another server may have taken it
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
