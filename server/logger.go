package server

import (
	"os"
	"runtime"
	"slices"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/auth"
	"github.com/midge-nats/midge/internal/logging"
)

// Logger receives a server's log lines. Programs that embed the server can provide their own with SetLogger.
type Logger = logging.Logger

// ConfigureLogger sets up the log destination that the options select: standard error, a file, or syslog. If the
// destination cannot be opened, the error is logged to standard error and the server refuses to start, because nobody
// would look for the log on standard error. ConfigureLogger does nothing if NoLog is set.
func (s *Server) ConfigureLogger() {
	opts := s.getOpts()
	if opts.NoLog {
		return
	}
	s.mu.Lock()
	s.ownsLogger = true
	s.hasCustomLogger = false
	s.logLevels = nil
	s.mu.Unlock()
	s.log.SetLevels(opts.Debug, opts.Trace)
	format := logging.Format{PID: os.Getpid(), NoTime: !opts.Logtime, UTC: opts.LogtimeUTC, JSON: opts.LogJSON}
	switch {
	case opts.LogFile != "":
		f, err := logging.OpenFile(opts.LogFile, logging.FileOptions{Format: format, SizeLimit: opts.LogSizeLimit, MaxFiles: int(opts.LogMaxFiles)})
		if err != nil {
			s.fallBackToStderr(format, err)
			return
		}
		s.setLogOutput(f)
	case opts.Syslog || opts.RemoteSyslog != "":
		l, err := logging.OpenSyslog(opts.RemoteSyslog, "midge")
		if err != nil {
			s.fallBackToStderr(format, err)
			return
		}
		s.setLogOutput(l)
	default:
		s.log.SetLogger(logging.NewStderr(format))
	}
}

// logOutput is a log destination that the server has opened and must close: a file or a connection to syslog.
type logOutput interface {
	Logger
	Close() error
}

// setLogOutput makes the server log to out until closeLog closes it.
func (s *Server) setLogOutput(out logOutput) {
	s.mu.Lock()
	s.logOutput = out
	s.mu.Unlock()
	s.log.SetLogger(out)
}

// fallBackToStderr switches to standard error because the configured log cannot be opened.
func (s *Server) fallBackToStderr(format logging.Format, err error) {
	s.log.SetLogger(logging.NewStderr(format))
	s.mu.Lock()
	starting := s.state == stateNew
	if starting {
		s.startErr = err
	}
	s.mu.Unlock()
	if !starting {
		s.log.Errorf("%v", err)
	}
}

// logLevels are the optional log levels that a program has enabled with SetLogger or SetLoggerV2.
type logLevels struct{ debug, trace, systemTrace bool }

// SetLogger makes the server log to l; a nil l disables logging. The debug and trace arguments override the log levels
// in the options.
func (s *Server) SetLogger(l Logger, debug, trace bool) { s.SetLoggerV2(l, debug, trace, false) }

// SetLoggerV2 is like SetLogger. If systemTrace is set, the operations of the system account are traced too.
func (s *Server) SetLoggerV2(l Logger, debug, trace, systemTrace bool) {
	s.mu.Lock()
	s.ownsLogger = false
	s.hasCustomLogger = true
	s.logLevels = &logLevels{debug, trace, systemTrace}
	s.mu.Unlock()
	s.applyLogLevels()
	s.log.SetLogger(l)
}

// applyLogLevels applies the log levels that were set with SetLogger, or else those in the options.
func (s *Server) applyLogLevels() {
	opts := *s.getOpts()
	s.mu.Lock()
	if l := s.logLevels; l != nil {
		opts.Debug = l.debug
		opts.Trace = l.trace
		opts.TraceVerbose = l.systemTrace
	}
	s.mu.Unlock()
	s.log.SetLevels(opts.Debug, opts.Trace)
	s.broker.SetProtocolLog(protocolLogSettings(&opts))
}

// ReopenLogFile reopens the log file, after log rotation. [C-15]
func (s *Server) ReopenLogFile() {
	s.mu.Lock()
	f, _ := s.logOutput.(*logging.File)
	s.mu.Unlock()
	if f == nil {
		s.log.Noticef("File log re-open ignored, not a file logger")
		return
	}
	// On success, Reopen writes a log line itself.
	if err := f.Reopen(); err != nil {
		s.log.Errorf("Reopen log file: %v", err)
	}
}

func (s *Server) closeLog() {
	s.mu.Lock()
	out := s.logOutput
	s.logOutput = nil
	s.mu.Unlock()
	if out == nil {
		return
	}
	s.log.SetLogger(nil)
	if err := out.Close(); err != nil {
		s.log.Errorf("Close log: %v", err)
	}
}

// maxPayloadWarnBytes is the max_payload, in bytes, above which the server logs a warning at startup. [client.md]
const maxPayloadWarnBytes = 8 << 20

// logStart logs the version and the main settings. [C-14]
func (s *Server) logStart(opts *Options) {
	s.log.Noticef("Starting nats-server")
	s.log.Noticef("  Version:  %s", Version)
	s.log.Noticef("  Build:    midge %s", Build())
	s.log.Noticef("  Git:      [%s]", revision())
	s.log.Noticef("  Go build: %s", runtime.Version())
	if name := s.ClusterName(); name != "" {
		s.log.Noticef("  Cluster:  %s", name)
	}
	s.log.Noticef("  Name:     %s", s.Name())
	s.log.Noticef("  ID:       %s", s.ID())
	if opts.MaxPayload > maxPayloadWarnBytes {
		s.log.Warnf("Maximum payloads over 8.00 MB are generally discouraged and could lead to poor performance")
	}
	if hasPlainPassword(opts) {
		s.log.Warnf("Plaintext passwords detected, use nkeys or bcrypt")
	}
	s.logUnusedOptions(opts)
	if opts.ConfigFile != "" {
		s.log.Noticef("Using configuration file: %s (%s)", opts.ConfigFile, s.configDigest())
	}
}

// logUnusedOptions logs the configured options that have no effect. [C-9]
func (s *Server) logUnusedOptions(opts *Options) {
	for _, n := range opts.Notes {
		s.log.Noticef("%s", n)
	}
	for _, w := range opts.Unused() {
		s.log.Warnf("%s", w)
	}
}

// hasPlainPassword reports whether the configuration has a password in plain text.
// [accounts.md 2]
func hasPlainPassword(opts *Options) bool {
	plain := func(password string) bool { return password != "" && !auth.IsBcrypt(password) }
	return plain(opts.Password) || slices.ContainsFunc(opts.Users, func(u *conf.User) bool { return plain(u.Password) })
}

// Noticef logs a notice.
func (s *Server) Noticef(format string, v ...any) { s.log.Noticef(format, v...) }

// Warnf logs a warning.
func (s *Server) Warnf(format string, v ...any) { s.log.Warnf(format, v...) }

// Errorf logs an error.
func (s *Server) Errorf(format string, v ...any) { s.log.Errorf(format, v...) }

// Fatalf logs a fatal error. It does not stop the server.
func (s *Server) Fatalf(format string, v ...any) { s.log.Fatalf(format, v...) }

// Debugf logs a debug message.
func (s *Server) Debugf(format string, v ...any) { s.log.Debugf(format, v...) }

// Tracef logs protocol lines.
func (s *Server) Tracef(format string, v ...any) { s.log.Tracef(format, v...) }
