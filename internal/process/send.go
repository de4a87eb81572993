package process

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/midge-nats/midge/internal/base/textfile"
)

// signalsByCommand maps each command of the --signal flag to the signal that it sends. [C-12]
var signalsByCommand = map[string]syscall.Signal{
	"stop":   syscall.SIGKILL,
	"quit":   syscall.SIGINT,
	"term":   syscall.SIGTERM,
	"reopen": Reopen,
	"reload": syscall.SIGHUP,
	"ldm":    LameDuck,
}

// Sender sends a signal command to running servers. It accesses the operating system through its function fields, so
// that tests can replace them.
type Sender struct {
	Program     string                                  // program name, used in error messages
	ListServers func() ([]int, error)                   // lists the process ids of this program's running servers
	Kill        func(pid int, sig syscall.Signal) error // sends a signal to a process; normally this package's Kill
}

// Send sends the signal that a --signal flag requests. The flag's value has the form command[=target]. The target is a
// process id, a pid file, or a pattern that ends in *. A pattern of digits matches the process ids of running servers;
// any other pattern matches pid files. If there is no target, exactly one server must be running. [C-12]
func (s Sender) Send(value string) error {
	command, target, _ := strings.Cut(value, "=")
	pids, err := s.resolveTarget(target)
	if err != nil {
		return err
	}
	sig, ok := signalsByCommand[command]
	if !ok {
		return fmt.Errorf("unknown signal %q", command)
	}
	var failed strings.Builder
	for _, pid := range pids {
		if err := s.Kill(pid, sig); err != nil {
			fmt.Fprintf(&failed, "\nsignal %q %d: %v", command, pid, err)
		}
	}
	if failed.Len() > 0 {
		return fmt.Errorf("%s", failed.String())
	}
	return nil
}

func (s Sender) resolveTarget(target string) ([]int, error) {
	if prefix, ok := strings.CutSuffix(target, "*"); ok && isDigits(prefix) {
		return s.serverPidsWithPrefix(prefix)
	}
	switch {
	case target == "":
		pids, err := s.serverPidsWithPrefix("")
		if err == nil && len(pids) > 1 {
			return nil, fmt.Errorf("multiple %s processes running:\n%s", s.Program, formatPids(pids))
		}
		return pids, err
	case strings.HasSuffix(target, "*"):
		return readPidFiles(target)
	}
	pid, err := resolvePid(target)
	return []int{pid}, err
}

// serverPidsWithPrefix returns the running servers whose process id starts with prefix.
func (s Sender) serverPidsWithPrefix(prefix string) ([]int, error) {
	pids, err := s.ListServers()
	if err != nil {
		return nil, fmt.Errorf("list %s processes (give a process id instead, as in --signal reload=1234): %w", s.Program, err)
	}
	pids = slices.DeleteFunc(pids, func(pid int) bool {
		return !strings.HasPrefix(strconv.Itoa(pid), prefix)
	})
	if len(pids) == 0 {
		return nil, fmt.Errorf("no %s processes running", s.Program)
	}
	return pids, nil
}

func readPidFiles(pattern string) ([]int, error) {
	names, err := filepath.Glob(pattern)
	if err != nil || len(names) == 0 {
		return nil, fmt.Errorf("no pid file matches %q", pattern)
	}
	var pids []int
	for _, name := range names {
		pid, err := resolvePid(name)
		if err != nil {
			return nil, err
		}
		pids = append(pids, pid)
	}
	return pids, nil
}

// resolvePid parses s as a process id, or else reads the process id from the file named s. It rejects zero and
// negative numbers, which kill(2) would interpret as process groups.
func resolvePid(s string) (int, error) {
	if pid, err := strconv.Atoi(s); err == nil && pid > 0 {
		return pid, nil
	}
	b, err := textfile.ReadKeyMaterial(s)
	if err != nil {
		return 0, fmt.Errorf("invalid pid: %s", s)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil || pid <= 0 {
		return 0, fmt.Errorf("invalid pid: %s holds no process id", s)
	}
	return pid, nil
}

func isDigits(s string) bool {
	return strings.Trim(s, "0123456789") == ""
}

func formatPids(pids []int) string {
	var b strings.Builder
	for _, pid := range pids {
		fmt.Fprintln(&b, pid)
	}
	return strings.TrimSuffix(b.String(), "\n")
}
