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
	CommandStop   = Command("stop")   // end at once
	CommandQuit   = Command("quit")   // shut down
	CommandReopen = Command("reopen") // open the log file again
	CommandReload = Command("reload") // read the configuration file again
)

// ProcessSignal sends a signal to servers in other processes. processes is a process id, a
// file that holds one, or a pattern for either that ends in *; if it is empty, the only other
// process of this program gets the signal. [C-12]
func ProcessSignal(command Command, processes string) error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	name := filepath.Base(exe)
	value := string(command)
	if processes != "" {
		value += "=" + processes
	}
	return process.Sender{
		Program: name,
		Running: func() ([]int, error) { return process.Servers("/proc", name, os.Getpid(), nil) },
		Kill:    process.Kill,
	}.Send(value)
}
