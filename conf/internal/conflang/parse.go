package conflang

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/base/textfile"
)

// Limits on the size of a configuration, far above what real files need. They apply to a file together with its
// includes, so that neither recursive includes nor nested variable references can exhaust memory.
const (
	maxDepth    = 200       // nesting of maps and arrays
	maxIncludes = 20        // nesting of includes
	maxFiles    = 10_000    // total number of included files
	maxFileSize = 256 << 20 // bytes per file
	maxExpanded = 1 << 20   // total number of values produced by expanding variables
)

// spent counts the included files and expanded values of one configuration, to enforce maxFiles and maxExpanded.
type spent struct{ files, expanded int }

// parser is a recursive descent parser for one file. At the first error its methods panic with a parseError, which
// parse recovers and returns as an error. That avoids an error check after every step.
type parser struct {
	file     string // file name to report in positions
	dir      string // directory against which relative include paths are resolved
	text     string
	at       int // offset of the next byte in text
	line     int // current line number, starting at 1
	start    int // offset at which the current line begins
	depth    int
	includes int
	scopes   []*Tree         // the maps that enclose the current position, outermost first
	env      map[string]bool // environment variables whose values are being parsed
	spent    *spent
	secret   bool  // the value being read may be a password
	surplus  []Pos // positions of unmatched closing braces at the end of the file
}

// parseError is the panic value with which the parser aborts at an error.
type parseError struct{ err error }

// ParseFile reads a configuration file.
func ParseFile(name string) (*Tree, error) {
	text, err := textfile.Read(name, maxFileSize)
	if err != nil {
		return nil, err
	}
	return (&parser{file: name, dir: filepath.Dir(name), text: text}).parse()
}

// ParseText parses a configuration from a string. Positions and error messages use name as the file name.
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
	// As in JSON, the whole file may be enclosed in braces.
	if p.peek() == '{' {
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

// stop aborts the parse like fail, but without the "Parse error on line" prefix. It is used for errors that
// nats-server reports without that prefix.
func (p *parser) stop(format string, v ...any) { panic(parseError{fmt.Errorf(format, v...)}) }

// pos returns the position of the next byte.
func (p *parser) pos() Pos {
	col := p.at - p.start
	if p.line > 1 {
		col++
	}
	return Pos{File: p.file, Line: p.line, Col: col}
}

// peek returns the next byte without consuming it, or 0 at the end of the input.
func (p *parser) peek() byte {
	if p.at < len(p.text) {
		return p.text[p.at]
	}
	return 0
}

// char returns the next rune without consuming it, or 0 at the end of the input.
func (p *parser) char() rune {
	for _, r := range p.text[p.at:] {
		return r
	}
	return 0
}

// next consumes and returns the next byte, and updates the line number.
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

// skipComment skips a comment and reports whether there was one. It does not consume the newline that ends the
// comment.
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

// entries parses the entries of a map into t. The parameter end is the byte that closes the map: '}', or 0 if the map
// extends to the end of the file.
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

// checkTerminator fails the parse unless the value of an entry is followed by a newline, a comma, a semicolon, a
// comment or the end of the map.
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
		// Point at the key itself rather than at its opening quote.
		pos.Col++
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

// shown returns word with any secrets redacted, so that an error message can quote it. [C-23]
func (p *parser) shown(word string) string {
	if p.secret {
		return redact.Mark
	}
	return redact.Keys(redact.URL(word))
}

// skipSeparator skips the optional "=" or ":" and the white space between a key and its value. The value may be on a
// later line, except after "=" or ":" at the top level of the file.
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
	// Escape sequences are not interpreted in a quoted key.
	case '"', '\'':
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

// include parses an include directive and adds the entries of the named file to t. The included file cannot use the
// variables of the including file, but the including file can use the included file's variables after the directive.
// [C-1]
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
