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

// findDefaultStoreDir returns the default directory: the one in the user's state directory, unless there is one in the
// temporary directory, or the user may not create the other. If both exist, the server stays with its streams, because
// nats-server or a test may make the temporary one at any time.
func findDefaultStoreDir(opts *Options) string {
	state, temporary := conf.DefaultStoreDir(), conf.TemporaryStoreDir()
	if opts.StoreDirIsDefault {
		state = opts.StoreDir
	}
	if mayHaveUsed(temporary, opts) || (exists(temporary) && !mayHaveUsed(state, opts)) {
		return temporary
	}
	if !exists(state) && (checkStoreDirIsNoFile(state) != nil || checkDirAccess(nearestExistingDir(state)) != nil) {
		return temporary
	}
	return state
}

// mayHaveUsed reports whether a default directory, or one beside it, may have the server's streams.
func mayHaveUsed(shared string, opts *Options) bool {
	isRecorded := opts.StoreDirIsDefault && fixedAddress(opts) != ""
	return hasOwnStoreDir(shared, opts) || hasStoredIn(shared, opts) || (!isRecorded && hasStreams(shared))
}

// hasStoredIn reports whether the default directory has streams, and a server with the same address has used it.
func hasStoredIn(shared string, opts *Options) bool {
	return slices.Contains(readUsers(shared), fixedAddress(opts)) && hasStreams(shared)
}

// resolveDefaultStoreDir replaces the StoreDir that the command has filled in with the server's choice.
func (s *Server) resolveDefaultStoreDir(opts *Options) {
	if opts.StoreDirIsDefault {
		opts.StoreDir = s.defaultStoreDir()
	}
}

// logDefaultStoreDir names the directory if the server has chosen it, and warns if it is the temporary one.
func (s *Server) logDefaultStoreDir(opts *Options) {
	dir, temporary := s.effectiveStoreDir(opts), conf.TemporaryStoreDir()
	switch state := conf.DefaultStoreDir(); {
	case s.isMemoryOnly(opts), hasStoreDir(opts) && dir != temporary:
	case state != temporary && strings.HasPrefix(dir, state):
		s.log.Noticef("No store_dir is set, so streams are stored in %s", dir)
	default:
		s.log.Warnf("Temporary storage directory used, data could be lost on system reboot: replace %s by setting store_dir or -sd", dir)
	}
}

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
func hasOwnStoreDir(shared string, opts *Options) bool {
	address := fixedAddress(opts)
	return address != "" && exists(shared+"-"+address)
}

// findOwnStoreDir returns a free directory for a server that does not use the default one.
func findOwnStoreDir(shared string, opts *Options) (string, error) {
	if address := fixedAddress(opts); address != "" {
		if opts.StoreDirIsDefault && !hasOwnStoreDir(shared, opts) && hasStoredIn(shared, opts) {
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
	dir, err := findOwnStoreDir(s.defaultStoreDir(), opts)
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
	if !opts.StoreDirIsDefault || dir != s.defaultStoreDir() || address == "" {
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
