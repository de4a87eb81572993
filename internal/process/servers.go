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

// Servers lists the processes below proc (/proc) that run the program called name as a
// server, without the one called self, in ascending order. isTool, if there is one, knows
// the first words of command lines that start no server.
// Reading /proc works in containers that have no pgrep. [C-12]
func Servers(proc, name string, self int, isTool func(word string) bool) ([]int, error) {
	entries, err := os.ReadDir(proc)
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == self {
			continue
		}
		if runsServer(filepath.Join(proc, e.Name()), name, isTool) {
			pids = append(pids, pid)
		}
	}
	slices.Sort(pids)
	return pids, nil
}

// runsServer reports whether a process directory belongs to a server: not if the process
// has ended, or runs another command of this program.
func runsServer(dir, name string, isTool func(string) bool) bool {
	cmdline, err := os.ReadFile(filepath.Join(dir, "cmdline"))
	if err != nil || len(cmdline) == 0 { // a kernel thread or a zombie
		return false
	}
	args := bytes.Split(bytes.TrimSuffix(cmdline, []byte{0}), []byte{0})
	exe, err := os.Readlink(filepath.Join(dir, "exe"))
	if err != nil { // another user's process: only its command line is readable
		exe = string(args[0])
	}
	// The file of a running server may have been replaced by an upgrade.
	if filepath.Base(strings.TrimSuffix(exe, " (deleted)")) != name {
		return false
	}
	return isTool == nil || len(args) < 2 || !isTool(string(args[1]))
}
