// Package process finds the servers that run on this machine and sends them signals.
package process

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// FindServers returns, in ascending order, the ids of the processes that run the named program as a server. It leaves
// out ownPID. It finds them by reading procDir (normally /proc), so it also works in containers that have no pgrep.
// [C-12]
//
// If isTool is not nil, it is called with the first argument of each process, and reports whether that argument is a
// subcommand that does not start a server.
func FindServers(procDir, name string, ownPID int, isTool func(word string) bool) ([]int, error) {
	entries, err := os.ReadDir(procDir)
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == ownPID {
			continue
		}
		if isServerProcess(filepath.Join(procDir, e.Name()), name, isTool) {
			pids = append(pids, pid)
		}
	}
	slices.Sort(pids)
	return pids, nil
}

// isServerProcess reports whether the process whose /proc directory is dir runs the named program as a server. It
// returns false if the process has exited, or runs one of the program's other subcommands.
func isServerProcess(dir, name string, isTool func(string) bool) bool {
	cmdline, err := os.ReadFile(filepath.Join(dir, "cmdline"))
	if err != nil || len(cmdline) == 0 { // a kernel thread or a zombie
		return false
	}
	args := bytes.Split(bytes.TrimSuffix(cmdline, []byte{0}), []byte{0})
	exe, err := os.Readlink(filepath.Join(dir, "exe"))
	// The executable of another user's process cannot be read, so fall back to its command line.
	if err != nil {
		exe = string(args[0])
	}
	// Linux appends " (deleted)" to the path if the executable was replaced while running, as in an upgrade.
	if filepath.Base(strings.TrimSuffix(exe, " (deleted)")) != name {
		return false
	}
	return isTool == nil || len(args) < 2 || !isTool(string(args[1]))
}
