package conf

import (
	"fmt"
	"strings"
)

// Pos is a position in a configuration file. Lines are numbered from 1. To match nats-server's error messages,
// columns are numbered from 0 on the first line and from 1 on all other lines.
type Pos struct {
	File string
	Line int
	Col  int
}

// String returns the position as file:line:col, or "" if the position is not set.
func (p Pos) String() string {
	if p.Line == 0 {
		return ""
	}
	return fmt.Sprintf("%s:%d:%d", p.File, p.Line, p.Col)
}

// Problem is an error, a warning or a note about a configuration file.
type Problem struct {
	Pos  Pos
	Text string
	Hint string // for a misspelled key, the key that was probably meant; otherwise empty
	More string // further details, printed on a separate line
	// Remedy is what to do, if Text does not say. String leaves it out.
	Remedy string
}

// String returns the problem's position, if it has one, followed by its text and details.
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

// Errors is the error for an invalid configuration. It lists all problems that were found. [C-5]
type Errors struct{ Problems []Problem }

// Error returns the problems, one per line.
func (e *Errors) Error() string {
	lines := make([]string, len(e.Problems))
	for i, p := range e.Problems {
		lines[i] = p.String()
	}
	return strings.Join(lines, "\n")
}

// Report holds the warnings, the notes and the digest that result from loading a configuration file.
type Report struct {
	Warnings []Problem // problems that make a configuration check fail but do not prevent startup [C-6]
	Notes    []Problem // remarks on options that are accepted but have no effect, or an unexpected one [C-9]
	Digest   string    // hash of the configuration, independent of how the file is formatted
}
