// Package logging writes the server's log to an io.Writer, a rotated file or syslog. Except for syslog, lines are
// either JSON or text with nats-server's levels and line format. [C-14]
//
// A server logs to a Log. The Log passes each line to a Logger, which is either one of this package's implementations
// or the embedding program's own. The Log drops debug and trace lines unless those levels are enabled. A reload may
// change the levels while other goroutines are logging. [C-18]
package logging

// Logger receives the server's log lines. Programs that embed the server can implement it. If a method gets no
// arguments after the format string, it must log that string literally. All methods must be safe for concurrent use.
type Logger interface {
	// Noticef logs an informational message for operators.
	Noticef(format string, v ...any)
	// Warnf logs a condition that is not a failure but needs attention.
	Warnf(format string, v ...any)
	// Fatalf logs why the server cannot continue. It does not exit: the main function decides whether the process
	// ends.
	Fatalf(format string, v ...any)
	// Errorf logs a failure.
	Errorf(format string, v ...any)
	// Debugf logs details for debugging.
	Debugf(format string, v ...any)
	// Tracef logs protocol lines.
	Tracef(format string, v ...any)
}
