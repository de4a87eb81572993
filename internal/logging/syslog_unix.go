//go:build unix

package logging

import (
	"fmt"
	"log/syslog"
	"net/url"
)

// Syslog is a Logger that writes to the system log. Syslog records the time, the process id and the level itself, so
// only the message text is sent.
type Syslog struct {
	writer *syslog.Writer
}

// OpenSyslog connects to the local syslog daemon, or to a remote one when addr
// ("udp://host:514", "tcp://host:601", "host:514") is not empty.
func OpenSyslog(addr, tag string) (*Syslog, error) {
	network, target := "", ""
	if addr != "" {
		network, target = "udp", addr
		if u, err := url.Parse(addr); err == nil && u.Host != "" {
			network, target = u.Scheme, u.Host
		}
	}
	w, err := syslog.Dial(network, target, syslog.LOG_DAEMON|syslog.LOG_NOTICE, tag)
	if err != nil {
		return nil, fmt.Errorf("connect to syslog: %w", err)
	}
	return &Syslog{writer: w}, nil
}

// Close ends the connection to the daemon.
func (s *Syslog) Close() error {
	return s.writer.Close()
}

// formatMessage formats a message for syslog.
func formatMessage(lv level, format string, v []any) string {
	return string(appendText(nil, lv, format, v))
}

// The methods below ignore write errors: lines are lost while the daemon is unreachable, as is usual with syslog.

// Noticef implements Logger.
func (s *Syslog) Noticef(format string, v ...any) {
	_ = s.writer.Notice(formatMessage(levelInfo, format, v))
}

// Warnf implements Logger.
func (s *Syslog) Warnf(format string, v ...any) {
	_ = s.writer.Warning(formatMessage(levelWarn, format, v))
}

// Fatalf implements Logger. It does not exit the process.
func (s *Syslog) Fatalf(format string, v ...any) {
	_ = s.writer.Crit(formatMessage(levelFatal, format, v))
}

// Errorf implements Logger.
func (s *Syslog) Errorf(format string, v ...any) {
	_ = s.writer.Err(formatMessage(levelError, format, v))
}

// Debugf implements Logger.
func (s *Syslog) Debugf(format string, v ...any) {
	_ = s.writer.Debug(formatMessage(levelDebug, format, v))
}

// Tracef implements Logger.
func (s *Syslog) Tracef(format string, v ...any) {
	_ = s.writer.Debug(formatMessage(levelTrace, format, v))
}
