package logging

import "sync/atomic"

// Log is a Logger that forwards lines to another, replaceable Logger. It also controls whether debug and trace lines
// are enabled. The zero value drops all lines.
type Log struct {
	logger atomic.Pointer[Logger]
	debug  atomic.Bool
	trace  atomic.Bool
}

// New returns a Log that forwards lines to l, or drops them if l is nil. Debug and trace lines are initially
// disabled.
func New(l Logger) *Log {
	log := new(Log)
	log.SetLogger(l)
	return log
}

// SetLogger replaces the Logger that lines are forwarded to; nil drops all lines. The previous Logger is not closed,
// because another goroutine may still be writing a line to it.
func (l *Log) SetLogger(to Logger) {
	if to == nil {
		l.logger.Store(nil)
		return
	}
	l.logger.Store(&to)
}

// Logger returns the Logger that lines are forwarded to, or nil if they are dropped.
func (l *Log) Logger() Logger {
	if to := l.logger.Load(); to != nil {
		return *to
	}
	return nil
}

// SetLevels enables or disables debug and trace lines.
func (l *Log) SetLevels(debug, trace bool) {
	l.debug.Store(debug)
	l.trace.Store(trace)
}

// DebugEnabled reports whether debug lines are written. Check it before computing expensive arguments.
func (l *Log) DebugEnabled() bool { return l.debug.Load() }

// TraceEnabled reports whether trace lines are written.
func (l *Log) TraceEnabled() bool { return l.trace.Load() }

// Noticef implements Logger.
func (l *Log) Noticef(format string, v ...any) {
	if to := l.logger.Load(); to != nil {
		(*to).Noticef(format, v...)
	}
}

// Warnf implements Logger.
func (l *Log) Warnf(format string, v ...any) {
	if to := l.logger.Load(); to != nil {
		(*to).Warnf(format, v...)
	}
}

// Fatalf implements Logger. It does not exit the process.
func (l *Log) Fatalf(format string, v ...any) {
	if to := l.logger.Load(); to != nil {
		(*to).Fatalf(format, v...)
	}
}

// Errorf implements Logger.
func (l *Log) Errorf(format string, v ...any) {
	if to := l.logger.Load(); to != nil {
		(*to).Errorf(format, v...)
	}
}

// Debugf implements Logger; the line is dropped unless debug is on.
func (l *Log) Debugf(format string, v ...any) {
	if !l.debug.Load() {
		return
	}
	if to := l.logger.Load(); to != nil {
		(*to).Debugf(format, v...)
	}
}

// Tracef implements Logger; the line is dropped unless trace is on.
func (l *Log) Tracef(format string, v ...any) {
	if !l.trace.Load() {
		return
	}
	if to := l.logger.Load(); to != nil {
		(*to).Tracef(format, v...)
	}
}
