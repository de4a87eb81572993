package conf

import (
	"fmt"
	"strings"
)

// Pos is a place in a configuration file. Line counts from 1; the column, as in nats-server's messages, counts
// from 0 in the first line and from 1 in the others.
type Pos struct {
	File string
	Line int
	Col  int
}

// String returns file:line:col, "" for no place.
func (p Pos) String() string {
	if p.Line == 0 {
		return ""
	}
	return fmt.Sprintf("%s:%d:%d", p.File, p.Line, p.Col)
}

// Problem is something wrong, or odd, in a configuration file.
type Problem struct {
	Pos  Pos
	Text string
	Hint string // the word that was probably meant; empty if unknown
	More string // details, on a line of their own
}

// String returns the problem as a line: where, and what.
func (p Problem) String() string {
	text := p.Text
	if p.More != "" {
		text += "\n  " + p.More
	}
	if at := p.Pos.String(); at != "" {
		return at + ": " + text
	}
	return text
}

// Errors are the problems for which a configuration is refused. [C-5]
type Errors struct{ Problems []Problem }

// Error lists them, one a line.
func (e *Errors) Error() string {
	lines := make([]string, len(e.Problems))
	for i, p := range e.Problems {
		lines[i] = p.String()
	}
	return strings.Join(lines, "\n")
}

// Report is what loading found besides the options.
type Report struct {
	Warnings []Problem // for which a check fails and a server starts [C-6]
	Notes    []Problem // options that are accepted but not used: Options.Notes, then Options.Unused [C-9]
	Digest   string
}
