// Package logging writes the server's log: with NATS's levels and line format to a
// stream or a rotated file, as JSON lines, or to syslog. [C-14]
//
// A server logs to a Log. It passes lines to a Logger, one of this package or of the
// embedding program, and drops debug and trace lines unless they are switched on. A
// reload may switch them while other goroutines log. [C-18]
package logging

// Logger is where lines go. It is the interface that embedding programs implement; a format without arguments
// is literal text. All methods may be called by any goroutine.
type Logger interface {
	// Noticef logs what an operator wants to know.
	Noticef(format string, v ...any)
	// Warnf logs what works but should be looked at.
	Warnf(format string, v ...any)
	// Fatalf logs why the server cannot continue. It returns: the main function decides whether the process
	// ends.
	Fatalf(format string, v ...any)
	// Errorf logs what did not work.
	Errorf(format string, v ...any)
	// Debugf logs details for debugging.
	Debugf(format string, v ...any)
	// Tracef logs protocol lines.
	Tracef(format string, v ...any)
}
