package logging

import (
	"io"
	"os"
	"sync"
	"time"
)

// Writer is a Logger that writes each line to an io.Writer in a single Write call. Lines that cannot be written are
// lost, because there is nowhere to report the error.
type Writer struct {
	// Immutable after construction.
	format Format

	// Guarded by mu.
	mu   sync.Mutex
	out  io.Writer
	line []byte // reusable buffer for formatting a line
}

// maxLineBufferBytes is the capacity in bytes above which the line buffer is released instead of reused.
const maxLineBufferBytes = 16 << 10

// NewWriter returns a Writer that writes lines to w in the given format. It never calls w.Write concurrently.
func NewWriter(w io.Writer, format Format) *Writer {
	return &Writer{out: w, format: format}
}

// NewStderr returns a Writer to standard error. It uses colours only if standard error is a terminal. [C-14]
func NewStderr(format Format) *Writer {
	format.Colour = IsTerminal(os.Stderr)
	return NewWriter(os.Stderr, format)
}

// IsTerminal reports whether f is a character device. This is true for terminals, but also for devices such as
// /dev/null, where colour codes do no harm.
func IsTerminal(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// write writes one line.
func (w *Writer) write(lv level, format string, v []any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.line = w.format.appendLine(w.line[:0], time.Now(), lv, format, v)
	// The error is ignored, because there is nowhere to report a failure of the log itself.
	_, _ = w.out.Write(w.line)
	if cap(w.line) > maxLineBufferBytes {
		w.line = nil
	}
}

// Noticef implements Logger.
func (w *Writer) Noticef(format string, v ...any) { w.write(levelInfo, format, v) }

// Warnf implements Logger.
func (w *Writer) Warnf(format string, v ...any) { w.write(levelWarn, format, v) }

// Fatalf implements Logger. It does not exit the process.
func (w *Writer) Fatalf(format string, v ...any) { w.write(levelFatal, format, v) }

// Errorf implements Logger.
func (w *Writer) Errorf(format string, v ...any) { w.write(levelError, format, v) }

// Debugf implements Logger.
func (w *Writer) Debugf(format string, v ...any) { w.write(levelDebug, format, v) }

// Tracef implements Logger.
func (w *Writer) Tracef(format string, v ...any) { w.write(levelTrace, format, v) }
