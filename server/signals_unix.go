//go:build unix

package server

import (
	"os"
	"syscall"
)

// extraSignalHandlers maps the handled signals other than SIGINT and SIGTERM to their handlers. [C-15]
var extraSignalHandlers = map[os.Signal]func(*Server){
	syscall.SIGHUP:  func(s *Server) { _ = s.Reload() }, // Reload logs its own error
	syscall.SIGUSR1: (*Server).ReopenLogFile,
	syscall.SIGUSR2: func(s *Server) { s.stopAndExit("lame duck", s.LameDuckShutdown) },
}
