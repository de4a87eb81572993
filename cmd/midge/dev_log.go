package main

import (
	"io"

	"github.com/midge-nats/midge/internal/logging"
	"github.com/midge-nats/midge/server"
)

// devLogger puts a server's name before its log lines. It omits notices unless verbose is set: a test often does not
// read the log, and a full pipe would block the servers.
type devLogger struct {
	out     server.Logger
	prefix  string
	verbose bool
}

// newDevLoggers returns a function that creates the logger of a server. All these loggers write to w.
func newDevLoggers(w io.Writer, verbose bool) func(name string) server.Logger {
	out := logging.NewWriter(w, logging.Format{})
	return func(name string) server.Logger { return devLogger{out, name + ": ", verbose} }
}

func (l devLogger) Noticef(format string, v ...any) {
	if l.verbose {
		l.out.Noticef(l.prefix+format, v...)
	}
}

func (l devLogger) Warnf(format string, v ...any)  { l.out.Warnf(l.prefix+format, v...) }
func (l devLogger) Errorf(format string, v ...any) { l.out.Errorf(l.prefix+format, v...) }
func (l devLogger) Fatalf(format string, v ...any) { l.out.Fatalf(l.prefix+format, v...) }
func (l devLogger) Debugf(format string, v ...any) { l.out.Debugf(l.prefix+format, v...) }
func (l devLogger) Tracef(format string, v ...any) { l.out.Tracef(l.prefix+format, v...) }
