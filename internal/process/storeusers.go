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

// FindServersUsingStore finds the running nats-server processes that store their streams in dir. It reads their command
// lines from procDir (normally /proc), and also their configuration files, because an idle server has no open files
// that would reveal its directory. The second result lists the servers whose store directory could not be determined,
// for example for lack of permission.
func FindServersUsingStore(procDir, dir string) (users, unknown []string) {
	processes, err := os.ReadDir(procDir)
	if err != nil {
		return nil, nil
	}
	for _, p := range processes {
		if pid, err := strconv.Atoi(p.Name()); err != nil || pid == os.Getpid() {
			continue
		}
		s := natsServer{dir: filepath.Join(procDir, p.Name())}
		if !s.readCommandLine() {
			continue
		}
		name := fmt.Sprintf("process %s (%s)", p.Name(), filepath.Base(s.args[0]))
		switch store, err := s.storeDir(); {
		case err != nil:
			unknown = append(unknown, name)
		case store != "" && (sameFile(store, dir) || sameFile(store, filepath.Join(dir, streamsDir))):
			users = append(users, name)
		}
	}
	return users, unknown
}

// streamsDir is the subdirectory that nats-server appends to its store_dir, unless store_dir already ends in it.
const streamsDir = "jetstream"

func sameFile(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}

// natsServer is a running nats-server process.
type natsServer struct {
	dir  string // the process's directory in /proc
	args []string
	// root and cwd are the paths in /proc of the process's root and working directories. They are empty for another
	// user's process, which is assumed to have the same root as this process.
	root, cwd string
}

// readCommandLine loads the process's command line, and reports whether the process is a nats-server.
func (s *natsServer) readCommandLine() bool {
	line, err := os.ReadFile(filepath.Join(s.dir, "cmdline"))
	if err != nil || len(line) == 0 { // the process has exited
		return false
	}
	s.args = strings.Split(string(bytes.TrimSuffix(line, []byte{0})), "\x00")
	exe, err := os.Readlink(filepath.Join(s.dir, "exe"))
	// The executable of another user's process cannot be read, so fall back to its command line.
	if err != nil {
		exe = s.args[0]
	}
	return strings.Contains(filepath.Base(exe), "nats-server")
}

// storeDir returns the directory in which the server keeps its streams, or "" if it has no JetStream. This process can
// open the path even if the server runs in another container.
func (s *natsServer) storeDir() (string, error) {
	if _, err := os.Stat(filepath.Join(s.dir, "root")); errors.Is(err, fs.ErrNotExist) {
		return "", nil // the process has exited
	} else if err == nil {
		s.root, s.cwd = filepath.Join(s.dir, "root"), filepath.Join(s.dir, "cwd")
	}
	o := &conf.Options{}
	if name := s.flag("c", "config"); name != "" {
		file, err := s.resolvePath(name)
		if err != nil {
			return "", err
		}
		o, _, err = conf.Load(file)
		if err != nil {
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
	return s.resolvePath(o.StoreDir)
}

// resolvePath translates a file name as the server sees it into a path that this process can open.
func (s *natsServer) resolvePath(name string) (string, error) {
	switch {
	case filepath.IsAbs(name):
		return filepath.Join("/", s.root, name), nil
	case s.cwd == "":
		return "", fmt.Errorf("where %s is: %w", name, fs.ErrPermission)
	}
	return filepath.Join(s.cwd, name), nil
}

// flag returns the value of a command-line flag, given the flag's two alternative names. It returns "true" if the flag
// has no value, and "" if the flag is absent.
func (s *natsServer) flag(names ...string) string {
	for i, arg := range s.args[1:] {
		name, value, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		if !strings.HasPrefix(arg, "-") || (name != names[0] && name != names[1]) {
			continue
		}
		switch {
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

// tempDir returns the server's temporary directory, under which it keeps streams if it has no store_dir.
func (s *natsServer) tempDir() string {
	// If the environment cannot be read, the default directory is returned below.
	environment, _ := os.ReadFile(filepath.Join(s.dir, "environ"))
	for line := range strings.SplitSeq(string(environment), "\x00") {
		if dir, ok := strings.CutPrefix(line, "TMPDIR="); ok && dir != "" {
			return dir
		}
	}
	return "/tmp"
}
