package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/midge-nats/midge/internal/logging"
)

// progressInterval is how often long work reports its progress.
const progressInterval = time.Second

// progressLine reports on stderr how far long work has come. On a terminal, each report replaces the one before.
type progressLine struct {
	to             io.Writer
	format, ending string
	last           time.Time
}

func (p *program) newProgressLine() *progressLine {
	l := &progressLine{to: p.stderr, format: "%s\n", last: time.Now()}
	if file, ok := p.stderr.(*os.File); ok && logging.IsTerminal(file) {
		l.format, l.ending = "\r\x1b[K%s", "\r\x1b[K"
	}
	return l
}

// update shows a text if the last one is old enough.
func (l *progressLine) update(text func() string) {
	if time.Since(l.last) >= progressInterval {
		l.show(text())
	}
}

func (l *progressLine) show(text string) {
	l.last = time.Now()
	fmt.Fprintf(l.to, l.format, text)
}

func (l *progressLine) end() { fmt.Fprint(l.to, l.ending) }
