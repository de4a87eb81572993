//go:build !unix

package process

import (
	"errors"
	"os"
	"syscall"
)

// The signals for reopening the log file and for lame duck mode do not exist on this system. They are defined only so
// that the platform-independent code compiles.
const (
	Reopen   = syscall.Signal(0x1e)
	LameDuck = syscall.Signal(0x1f)
)

// Kill terminates a process. On this system, SIGKILL is the only supported signal.
func Kill(pid int, sig syscall.Signal) error {
	if sig != syscall.SIGKILL {
		return errors.New("this system can only send stop")
	}
	p, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	return p.Kill()
}
