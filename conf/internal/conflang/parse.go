package conflang

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/base/textfile"
)

// The limits of a configuration, far above what people write. They apply to a file
// together with its includes, so that neither files that include each other nor
// variables in variables can exhaust the memory.
const (
	maxDepth    = 200       // nesting of maps and arrays
	maxIncludes = 20        // nesting of includes
	maxFiles    = 10_000    // files in all
	maxFileSize = 256 << 20 // bytes of one file
	maxExpanded = 1 << 20   // values that stand for variables
)

// spent counts what one configuration has used of the limits.
type spent struct{ files, expanded int }

// parser reads one file. Its methods stop at the first error by panicking with a parseError, which parse turns
// into an error: a recursive descent reads better without a check after each step.
type parser struct {
	file     string // as named by whoever included it
	dir      string // includes are relative to it
	text     string
	at       int // next byte
	line     int // of at, from 1
	start    int // where the line begins
	depth    int
	includes int
	scopes   []*Tree         // maps that are open, outermost first
	env      map[string]bool // environment variables whose values are being parsed
	spent    *spent
	secret   bool  // the value being read may be a password
	surplus  []Pos // of brackets at the end of the file that close nothing
}

// parseError carries an error out of the descent.
type parseError struct{ err error }

// ParseFile reads a configuration file.
func ParseFile(name string) (*Tree, error) {
	text, err := textfile.Read(name, maxFileSize)
	if err != nil {
		return nil, err
	}
	return (&parser{file: name, dir: filepath.Dir(name), text: text}).parse()
}

// ParseText reads a configuration from a string, as name in messages.
func ParseText(text, name string) (*Tree, error) {
	return (&parser{file: name, dir: ".", text: text}).parse()
}

func (p *parser) parse() (t *Tree, err error) {
	p.line = 1
	if p.env == nil {
		p.env = make(map[string]bool)
	}
	if p.spent == nil {
		p.spent = new(spent)
	}
	defer func() {
		if r := recover(); r != nil {
			e, ok := r.(parseError)
			if !ok {
				panic(r)
			}
			t, err = nil, e.err
		}
	}()
	t = new(Tree)
	p.scopes = []*Tree{t}
	p.skipSpace()
	if p.peek() == '{' { // a whole file in braces is JSON
		p.at++
		p.entries(t, '}')
		p.skipSpace()
		if p.at < len(p.text) && !p.skipSurplusBrackets() {
			p.fail("Expected the end of the file behind the outermost map, but got '%c' instead.", p.char())
		}
		t.Surplus = p.surplus
		return t, nil
	}
	p.entries(t, 0)
	t.Surplus = p.surplus
	return t, nil
}

func (p *parser) fail(format string, v ...any) {
	panic(parseError{fmt.Errorf("Parse error on line %d: '%s'", p.line, fmt.Sprintf(format, v...))})
}

// stop is fail for errors that nats-server does not report as parse errors.
func (p *parser) stop(format string, v ...any) { panic(parseError{fmt.Errorf(format, v...)}) }

// pos returns the place of the next byte.
func (p *parser) pos() Pos {
	col := p.at - p.start
	if p.line > 1 {
		col++
	}
	return Pos{File: p.file, Line: p.line, Col: col}
}

// peek returns the next byte, 0 at the end.
func (p *parser) peek() byte {
	if p.at < len(p.text) {
		return p.text[p.at]
	}
	return 0
}

// char returns the next character, for messages.
func (p *parser) char() rune {
	for _, r := range p.text[p.at:] {
		return r
	}
	return 0
}

// next takes a byte and keeps count of lines.
func (p *parser) next() byte {
	c := p.text[p.at]
	p.at++
	if c == '\n' {
		p.line++
		p.start = p.at
	}
	return c
}

// skipBlanks skips blanks within a line.
func (p *parser) skipBlanks() {
	for p.peek() == ' ' || p.peek() == '\t' || p.peek() == '\r' {
		p.checkLineEnd()
		p.at++
	}
}

// skipComment skips a comment and reports whether there was one. The end of the line
// is left.
func (p *parser) skipComment() bool {
	if p.peek() != '#' && !strings.HasPrefix(p.text[p.at:], "//") {
		return false
	}
	for p.at < len(p.text) && p.peek() != '\n' {
		p.checkLineEnd()
		p.at++
	}
	return true
}

// skipSpace skips blanks, new lines and comments.
func (p *parser) skipSpace() {
	for {
		p.skipBlanks()
		if p.skipComment() {
			continue
		}
		if p.peek() != '\n' {
			return
		}
		p.next()
	}
}

// entries reads the entries of a map up to its end: '}', or 0 for the end of
// the file.
func (p *parser) entries(t *Tree, end byte) {
	for {
		p.skipSpace()
		switch {
		case p.at == len(p.text):
			if end != 0 {
				p.fail("Unexpected EOF processing map.")
			}
			return
		case end != 0 && p.peek() == end:
			p.at++
			return
		case p.peek() == ',' || p.peek() == ';':
			p.at++
			continue
		case end == 0 && p.skipSurplusBrackets():
			return
		}
		p.entry(t)
		p.checkTerminator(end)
	}
}

// checkTerminator checks what follows the value of an entry.
func (p *parser) checkTerminator(end byte) {
	p.skipBlanks()
	switch c := p.peek(); {
	case p.at == len(p.text), c == '\n', c == ',', c == ';', end != 0 && c == end, p.skipComment():
	case end == 0 && p.skipSurplusBrackets():
	case end == 0:
		p.fail("Expected a top-level value to end with a new line, comment or EOF, but got '%c' instead.", p.char())
	default:
		p.fail("Expected a map value terminator \",\" or a map terminator \"}\", but got '%c' instead.", p.char())
	}
}

// entry reads one entry: a key with its value, or an include.
func (p *parser) entry(t *Tree) {
	pos := p.pos()
	quoted := p.peek() == '"' || p.peek() == '\''
	if quoted {
		pos.Col++ // of the key itself
	}
	key := p.key()
	p.skipBlanks()
	if !quoted && strings.EqualFold(key, "include") && p.peek() != ':' && p.peek() != '=' {
		p.include(t)
		return
	}
	p.skipSeparator()
	outer := p.secret
	p.secret = outer || redact.SecretName(key)
	t.add(&Field{Key: key, Pos: pos, Node: p.value()})
	p.secret = outer
}

// shown returns a word of the file as a message may quote it. [C-23]
func (p *parser) shown(word string) string {
	if p.secret {
		return redact.Mark
	}
	return redact.Keys(redact.URL(word))
}

// skipSeparator skips what stands between a key and its value. Without "=" or ":", and
// within a map, the value may be on another line.
func (p *parser) skipSeparator() {
	if p.peek() == ':' || p.peek() == '=' {
		p.at++
		if p.skipBlanks(); len(p.scopes) == 1 {
			return
		}
	}
	p.skipSpace()
}

func (p *parser) key() string {
	switch p.peek() {
	case '"', '\'': // a key has no escapes
		return p.raw()
	}
	begin := p.at
	for p.at < len(p.text) && strings.IndexByte(" \t\r\n:={}[],;\"", p.peek()) < 0 {
		p.at++
	}
	if p.at == begin {
		p.fail("Unexpected key separator '%c'", p.char())
	}
	p.checkLookalikes(p.text[begin:p.at])
	return p.text[begin:p.at]
}

// include merges another file's entries. That file can use only its own variables;
// those that it defines can be used after the include. [C-1]
func (p *parser) include(t *Tree) {
	var name string
	switch p.peek() {
	case '"':
		name = p.quoted()
	case '\'':
		name = p.raw()
	case '\n':
		p.next()
		p.fail("Expected include value but found new line")
	default:
		name = p.word()
	}
	if name == "" {
		p.fail("Expected the name of a file to include")
	}
	p.spent.files++
	switch {
	case p.includes == maxIncludes:
		p.stop("error parsing include file '%s', files include each other more than %d deep", name, maxIncludes)
	case p.spent.files > maxFiles:
		p.stop("error parsing include file '%s', more than %d files in all", name, maxFiles)
	}
	path := name
	if !filepath.IsAbs(path) {
		path = filepath.Join(p.dir, path)
	}
	text, err := textfile.Read(path, maxFileSize)
	if err != nil {
		p.stop("error parsing include file '%s', %w", name, err)
	}
	inner := &parser{file: path, dir: filepath.Dir(path), text: text, depth: p.depth, includes: p.includes + 1, spent: p.spent}
	entries, err := inner.parse()
	if err != nil {
		p.stop("error parsing include file '%s', %w", name, err)
	}
	t.add(entries.Fields...)
}
