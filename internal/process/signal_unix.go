//go:build unix

package process

import "syscall"

// The signals that make a server reopen its log file and enter lame duck mode. Only Unix has them.
const (
	Reopen   = syscall.SIGUSR1
	LameDuck = syscall.SIGUSR2
)

// Kill sends a signal to a process.
func Kill(pid int, sig syscall.Signal) error { return syscall.Kill(pid, sig) }
