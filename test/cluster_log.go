package test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/server"
)

// logTailLines is the number of log lines that are kept for each server.
const logTailLines = 15

// logTails keeps the end of each server's log, without its notices, across restarts.
type logTails struct {
	mu    sync.Mutex          // guards the field below
	lines map[string][]string // by server name
}

func (l *logTails) newLogger(serverName string) server.Logger { return tailLogger{l, serverName} }

// format returns a section of the report for each server.
func (l *logTails) format() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(l.lines)) {
		text.WriteString(formatSection("End of the log of "+name, l.lines[name]))
	}
	return text.String()
}

// tailLogger is the logger of one server.
type tailLogger struct {
	*logTails
	server string
}

func (l tailLogger) addLine(level, format string, v []any) {
	line := fmt.Sprintf("%s [%s] %s", time.Now().Format("15:04:05.000"), level, fmt.Sprintf(format, v...))
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lines == nil {
		l.lines = make(map[string][]string)
	}
	kept := l.lines[l.server]
	if len(kept) == logTailLines {
		kept = kept[1:]
	}
	kept = append(kept, line)
	l.lines[l.server] = kept
}

// Noticef implements server.Logger. Notices are left out: most are those of a server's start, and would bury the
// findings of the report.
func (tailLogger) Noticef(string, ...any) {}

// Warnf implements server.Logger.
func (l tailLogger) Warnf(format string, v ...any) { l.addLine("WRN", format, v) }

// Errorf implements server.Logger.
func (l tailLogger) Errorf(format string, v ...any) { l.addLine("ERR", format, v) }

// Fatalf implements server.Logger.
func (l tailLogger) Fatalf(format string, v ...any) { l.addLine("FTL", format, v) }

// Debugf implements server.Logger.
func (l tailLogger) Debugf(format string, v ...any) { l.addLine("DBG", format, v) }

// Tracef implements server.Logger.
func (l tailLogger) Tracef(format string, v ...any) { l.addLine("TRC", format, v) }
