package server

// Servers without a store_dir share one default directory, which only one of them can use at a time. The others each
// get a directory beside it, which they find again after a restart, in whatever order they start. [E-3]

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const (
	// usersFile is the metadata in the default directory that lists the addresses of its latest users.
	usersFile = "addresses"
	// maxUsers limits that list, which tests on random ports would otherwise fill with every port.
	maxUsers = 4
	// maxNumberedStoreDirs limits the directories of the servers that have no fixed address.
	maxNumberedStoreDirs = 1000
)

// fixedAddress returns the client address, which tells a server from the others on its machine, in a form that suits a
// file name. It returns "" if the server has none that outlasts a restart.
func fixedAddress(opts *Options) string {
	if opts.DontListen || opts.Port <= 0 {
		return ""
	}
	port := strconv.Itoa(opts.Port)
	if opts.Host == "" || opts.Host == DEFAULT_HOST {
		return port
	}
	return strings.ReplaceAll(opts.Host, ":", "_") + "-" + port
}

// hasOwnStoreDir reports whether an earlier server with the same address has left a directory of its own.
func hasOwnStoreDir(opts *Options) bool {
	address := fixedAddress(opts)
	return address != "" && exists(conf.DefaultStoreDir()+"-"+address)
}

// findOwnStoreDir returns a free directory for a server that does not use the default one.
func findOwnStoreDir(opts *Options) (string, error) {
	shared := conf.DefaultStoreDir()
	if address := fixedAddress(opts); address != "" {
		if opts.StoreDirIsDefault && !hasOwnStoreDir(opts) && slices.Contains(readUsers(shared), address) && hasStreams(shared) {
			return "", fmt.Errorf("another server uses %s, where this one has stored its streams", shared)
		}
		dir := shared + "-" + address
		if err := tryLockDir(dir); err != nil {
			return "", fmt.Errorf("%s: %w", dir, err)
		}
		return dir, nil
	}
	if !opts.StoreDirIsDefault {
		return os.MkdirTemp("", "nats-") // the program finds it in its options
	}
	var err error
	for n := 2; n <= maxNumberedStoreDirs; n++ {
		dir := shared + "." + strconv.Itoa(n)
		err = tryLockDir(dir)
		if err == nil {
			return dir, nil
		}
		if !errors.Is(err, vfs.ErrLocked) && !errors.Is(err, fs.ErrPermission) {
			break
		}
	}
	return "", err
}

// switchToOwnStoreDir replaces the JetStream engine, which must not be running, with one that uses findOwnStoreDir. The
// directory is recorded in the caller's options, so that a server restarted with those options finds its streams.
func (s *Server) switchToOwnStoreDir(opts *Options) error {
	dir, err := findOwnStoreDir(opts)
	if err != nil {
		return fmt.Errorf("jetstream store_dir: %w: stop the other server, or give each server its own store_dir or -sd", err)
	}
	s.mu.Lock()
	s.tempStoreDir = dir
	if !opts.StoreDirIsDefault {
		s.callerOptions.StoreDir = dir
	}
	s.mu.Unlock()
	s.jetstream.Store(s.newJetStream(opts))
	return s.enableJetStream(opts)
}

// readUsers returns the content of usersFile, oldest first. A file that is missing or damaged lists nobody.
func readUsers(dir string) []string {
	m, _ := metafile.Read(vfs.OS{}, dir, usersFile)
	return strings.Fields(string(m.Data))
}

// recordDefaultStoreDirUser adds the server to usersFile, if it has started in the default directory.
func (s *Server) recordDefaultStoreDirUser(opts *Options) {
	dir, address := s.effectiveStoreDir(opts), fixedAddress(opts)
	if !opts.StoreDirIsDefault || dir != conf.DefaultStoreDir() || address == "" {
		return
	}
	users := readUsers(dir)
	if slices.Contains(users, address) {
		return
	}
	users = append(users[max(len(users)-maxUsers+1, 0):], address)
	// The directory may be read-only around a volume, which no other server then shares.
	_ = metafile.Write(vfs.OS{}, dir, usersFile, []byte(strings.Join(users, "\n")))
}

func hasStreams(storeDir string) bool {
	found, _ := fs.Glob(os.DirFS(storeDir), path.Join(streamsDirName, "*", "*", layout.StreamFile+".meta*")) // the pattern is valid
	return len(found) > 0
}
