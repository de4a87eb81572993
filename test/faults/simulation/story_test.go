package simulation

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// story is what has happened in a run, in order.
type story struct {
	began time.Time

	mu    sync.Mutex // guards the field below
	lines []line
}

// line is one event of a story.
type line struct {
	at     time.Duration
	object string // the stream or key that an operation is about, if the line is about one
	isLog  bool   // a server has logged it
	text   string
}

// add appends a line and returns its number. The numbers order even the events at one instant of the fake clock.
func (s *story) add(l line) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	l.at = time.Since(s.began)
	s.lines = append(s.lines, l)
	progress.Add(1)
	return int64(len(s.lines))
}

func (s *story) note(format string, v ...any) { s.add(line{text: "-- " + fmt.Sprintf(format, v...)}) }

func (s *story) log(server, text string) { s.add(line{isLog: true, text: "   " + server + " " + text}) }

// tell returns those of the first n lines that keep selects.
func (s *story) tell(n int, keep func(line) bool) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var b strings.Builder
	for _, l := range s.lines[:min(n, len(s.lines))] {
		if keep(l) {
			fmt.Fprintf(&b, "%10.6f %s\n", l.at.Seconds(), l.text)
		}
	}
	return b.String()
}

func (s *story) tellAll() string { return s.tell(math.MaxInt, func(line) bool { return true }) }

// save writes the whole story to the directory of the flag -stories, if that is set.
func (s *story) save(t *testing.T, name string) {
	if *storyDir == "" {
		return
	}
	if err := os.WriteFile(filepath.Join(*storyDir, name+".txt"), []byte(s.tellAll()), 0o644); err != nil {
		t.Error(err)
	}
}

// duration returns the simulated time up to the last event.
func (s *story) duration() time.Duration { return s.lines[len(s.lines)-1].at }
