package process

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/conf"
)

// StoreUsers returns the nats-servers below proc (/proc) that store their streams in a directory, according to
// their command lines and configurations: an idle one has no files open. unknown are those whose directory
// this process has no permission to see.
func StoreUsers(proc, dir string) (users, unknown []string) {
	processes, err := os.ReadDir(proc)
	if err != nil {
		return nil, nil
	}
	for _, p := range processes {
		if pid, err := strconv.Atoi(p.Name()); err != nil || pid == os.Getpid() {
			continue
		}
		s := natsServer{dir: filepath.Join(proc, p.Name())}
		if !s.read() {
			continue
		}
		name := fmt.Sprintf("process %s (%s)", p.Name(), filepath.Base(s.args[0]))
		switch store, err := s.store(); {
		case err != nil:
			unknown = append(unknown, name)
		case store != "" && (sameFile(store, dir) || sameFile(store, filepath.Join(dir, streamsDir))):
			users = append(users, name)
		}
	}
	return users, unknown
}

// streamsDir is what a nats-server adds to a store_dir that does not end in it.
const streamsDir = "jetstream"

func sameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}

// natsServer is a process of that program.
type natsServer struct {
	dir  string // of the process, below /proc
	args []string
	// The paths to its root and working directory. They are "" for another user's process, whose root is
	// assumed to be ours.
	root, cwd string
}

// read reads the command line, and reports whether it is a nats-server's.
func (s *natsServer) read() bool {
	line, err := os.ReadFile(filepath.Join(s.dir, "cmdline"))
	if err != nil || len(line) == 0 { // it has ended
		return false
	}
	s.args = strings.Split(string(bytes.TrimSuffix(line, []byte{0})), "\x00")
	exe, err := os.Readlink(filepath.Join(s.dir, "exe"))
	if err != nil { // another user's
		exe = s.args[0]
	}
	return strings.Contains(filepath.Base(exe), "nats-server")
}

// store returns the directory with the server's streams as this process reaches it, also in another container,
// and "" if it keeps none.
func (s *natsServer) store() (string, error) {
	if _, err := os.Stat(filepath.Join(s.dir, "root")); errors.Is(err, fs.ErrNotExist) {
		return "", nil // it has ended
	} else if err == nil {
		s.root, s.cwd = filepath.Join(s.dir, "root"), filepath.Join(s.dir, "cwd")
	}
	o := &conf.Options{}
	if name := s.flag("c", "config"); name != "" {
		file, err := s.path(name)
		if err != nil {
			return "", err
		}
		if o, _, err = conf.Load(file); err != nil {
			return "", err
		}
	}
	if on := s.flag("js", "jetstream"); on != "" {
		o.JetStream = on != "false"
	}
	if dir := s.flag("sd", "store_dir"); dir != "" {
		o.StoreDir = dir
	}
	switch {
	case !o.JetStream:
		return "", nil
	case o.StoreDir == "":
		o.StoreDir = filepath.Join(s.tempDir(), "nats")
	}
	if filepath.Base(o.StoreDir) != streamsDir {
		o.StoreDir = filepath.Join(o.StoreDir, streamsDir)
	}
	return s.path(o.StoreDir)
}

// path returns how this process reaches a file of the server's.
func (s *natsServer) path(name string) (string, error) {
	switch {
	case filepath.IsAbs(name):
		return filepath.Join("/", s.root, name), nil
	case s.cwd == "":
		return "", fmt.Errorf("where %s is: %w", name, fs.ErrPermission)
	}
	return filepath.Join(s.cwd, name), nil
}

// flag returns the value of a flag, "true" for one without a value, "" if it is not there.
func (s *natsServer) flag(names ...string) string {
	for i, arg := range s.args[1:] {
		name, value, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		switch {
		case !strings.HasPrefix(arg, "-") || name != names[0] && name != names[1]:
		case hasValue:
			return value
		case names[0] == "js" || i+2 == len(s.args):
			return "true"
		default:
			return s.args[i+2]
		}
	}
	return ""
}

// tempDir returns where the server keeps streams without a store_dir.
func (s *natsServer) tempDir() string {
	environment, _ := os.ReadFile(filepath.Join(s.dir, "environ")) // if it is unreadable, the default applies
	for line := range strings.SplitSeq(string(environment), "\x00") {
		if dir, ok := strings.CutPrefix(line, "TMPDIR="); ok && dir != "" {
			return dir
		}
	}
	return "/tmp"
}
