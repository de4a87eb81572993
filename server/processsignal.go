package server

import (
	"os"
	"path/filepath"

	"github.com/midge-nats/midge/internal/process"
)

// Command is a command that ProcessSignal sends to a server.
type Command string

// The commands of ProcessSignal.
const (
	CommandStop   = Command("stop")   // kill the process immediately
	CommandQuit   = Command("quit")   // shut down
	CommandReopen = Command("reopen") // open the log file again
	CommandReload = Command("reload") // read the configuration file again
)

// ProcessSignal sends a signal to servers in other processes. The target argument is a process id, a pid file, or a
// pattern that ends in * and matches process ids or pid files. If target is empty, exactly one other process of this
// program must be running, and that process gets the signal. [C-12]
func ProcessSignal(command Command, target string) error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	name := filepath.Base(exe)
	value := string(command)
	if target != "" {
		value += "=" + target
	}
	return process.Sender{
		Program:     name,
		ListServers: func() ([]int, error) { return process.FindServers("/proc", name, os.Getpid(), nil) },
		Kill:        process.Kill,
	}.Send(value)
}
