package conflang

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
)

// Error is an error in the syntax. Its text is that of nats-server. The parser aborts by panicking with it.
type Error struct {
	error
	line   int
	remedy string
}

// Unwrap returns the error without its line and remedy.
func (e *Error) Unwrap() error { return e.error }

// Explain returns the line of the error, and what to do about it or "". The line is 0 if the error has none, or is in
// an included file, which its text then names.
func (e *Error) Explain() (line int, remedy string) { return e.line, e.remedy }

func (p *parser) fail(format string, v ...any) { p.failWithRemedy("", fmt.Sprintf(format, v...)) }

func (p *parser) failWithRemedy(remedy, text string) {
	panic(&Error{fmt.Errorf("Parse error on line %d: '%s'", p.line, text), p.line, remedy})
}

func (p *parser) failAtEOF() {
	p.failWithRemedy("a string or block further up is not closed", "Unexpected EOF.")
}

// valueWithSpacePattern matches a separator and several bare words that end an entry. A further key would be followed
// by a separator or a block instead.
var valueWithSpacePattern = sync.OnceValue(func() *regexp.Regexp {
	const word = `[^\s:=,;{}[\]"']+`
	return regexp.MustCompile(`[:=]\s*` + word + `(\s+` + word + `)+\s*($|[,;}])`)
})

// failAtTerminator fails at what follows a value instead of the expected terminator.
func (p *parser) failAtTerminator(expected, remedy string) {
	line, _, _ := strings.Cut(p.text[p.lineStart:], "\n")
	line, _, _ = strings.Cut(line, "#")
	if valueWithSpacePattern().MatchString(line) {
		remedy = "put a value that has a space in quotes"
	}
	p.failWithRemedy(remedy, fmt.Sprintf("Expected %s, but got '%c' instead.", expected, p.peekRune()))
}

func failAtVariable(name string, line int, remedy string, err error) {
	panic(&Error{fmt.Errorf("variable reference for '%s' on line %d %w", name, line, err), line, remedy})
}

// failWithoutLine keeps the remedy of an Error that it wraps.
func failWithoutLine(format string, v ...any) {
	e := &Error{error: fmt.Errorf(format, v...)}
	if inner, ok := errors.AsType[*Error](e.error); ok {
		e.remedy = inner.remedy
	}
	panic(e)
}
