// Package testutil provides helpers for the tests of several packages: a recording logger, seeds for randomized
// tests, and checks of errors.
package testutil

import (
	"fmt"
	"slices"
	"strings"
	"sync"
)

// maxLines is the maximum number of lines that a Log keeps. A full Log drops all its lines and starts over, because
// fuzz tests log too many to keep.
const maxLines = 10_000

// Log records lines, each prefixed with its three-letter level. The zero Log is ready to use.
type Log struct {
	OnLine func(line string) // optional callback for each line; set it before logging anything

	mu    sync.Mutex
	lines []string
}

func (l *Log) add(level, format string, v ...any) {
	line := level + " " + fmt.Sprintf(format, v...)
	if l.OnLine != nil {
		l.OnLine(line)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) == maxLines {
		l.lines = nil
	}
	l.lines = append(l.lines, line)
}

// Noticef records a notice.
func (l *Log) Noticef(format string, v ...any) { l.add("INF", format, v...) }

// Warnf records a warning.
func (l *Log) Warnf(format string, v ...any) { l.add("WRN", format, v...) }

// Errorf records an error.
func (l *Log) Errorf(format string, v ...any) { l.add("ERR", format, v...) }

// Fatalf records a fatal error, and does not exit.
func (l *Log) Fatalf(format string, v ...any) { l.add("FTL", format, v...) }

// Debugf records a debug line.
func (l *Log) Debugf(format string, v ...any) { l.add("DBG", format, v...) }

// Tracef records a protocol trace line.
func (l *Log) Tracef(format string, v ...any) { l.add("TRC", format, v...) }

// Has reports whether any recorded line contains text.
func (l *Log) Has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.lines, func(s string) bool { return strings.Contains(s, text) })
}

// Lines returns a copy of the recorded lines.
func (l *Log) Lines() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.lines)
}

// String returns all lines.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var b strings.Builder
	for _, line := range l.lines {
		b.WriteString(line + "\n")
	}
	return b.String()
}
