package conflang

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/base/textfile"
)

// Limits on the size of a configuration, far above what real files need. They apply to a file together with its
// includes, so that neither recursive includes nor nested variable references can exhaust memory.
const (
	maxDepth          = 200       // nesting of maps and arrays
	maxIncludeDepth   = 20        // nesting of includes
	maxIncludedFiles  = 10_000    // total number of included files
	maxFileSize       = 256 << 20 // bytes per file
	maxExpandedValues = 1 << 20   // total number of values produced by expanding variables
)

// expansionCounts counts the included files and expanded values of one configuration, to enforce maxIncludedFiles and
// maxExpandedValues.
type expansionCounts struct{ numFiles, numExpandedValues int }

// parser is a recursive descent parser for one file. At the first error its methods panic with an *Error, which
// parse recovers and returns as an error. That avoids an error check after every step.
type parser struct {
	file             string // file name to report in positions
	dir              string // directory against which relative include paths are resolved
	text             string
	offset           int              // offset of the next byte in text
	line             int              // current line number, starting at 1
	lineStart        int              // offset at which the current line begins
	depth            int              // current nesting of maps and arrays
	includeDepth     int              // current nesting of includes
	scopes           []*Tree          // the maps that enclose the current position, outermost first
	expandingEnvVars map[string]bool  // environment variables whose values are being parsed, to detect cycles
	usage            *expansionCounts // shared with the parsers of included files and environment variables
	isJSON           bool             // the whole text is valid JSON
	inSecret         bool             // the value being read may be a password
	surplusBraces    []Pos            // positions of unmatched closing braces at the end of the file
}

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
	p.isJSON = json.Valid([]byte(p.text))
	if p.expandingEnvVars == nil {
		p.expandingEnvVars = make(map[string]bool)
	}
	if p.usage == nil {
		p.usage = new(expansionCounts)
	}
	defer func() {
		if r := recover(); r != nil {
			e, ok := r.(*Error)
			if !ok {
				panic(r)
			}
			t, err = nil, e
		}
	}()
	t = new(Tree)
	p.scopes = []*Tree{t}
	p.skipSpaceAndComments()
	// As in JSON, the whole file may be enclosed in braces.
	if p.peek() == '{' {
		p.offset++
		p.parseEntries(t, '}')
		p.skipSpaceAndComments()
		if p.offset < len(p.text) && !p.skipSurplusBraces() {
			p.fail("Expected the end of the file behind the outermost map, but got '%c' instead.", p.peekRune())
		}
		t.SurplusBraces = p.surplusBraces
		return t, nil
	}
	p.parseEntries(t, 0)
	t.SurplusBraces = p.surplusBraces
	return t, nil
}

// pos returns the position of the next byte.
func (p *parser) pos() Pos {
	col := p.offset - p.lineStart
	if p.line > 1 {
		col++
	}
	return Pos{File: p.file, Line: p.line, Col: col}
}

// peek returns the next byte without consuming it, or 0 at the end of the input.
func (p *parser) peek() byte {
	if p.offset < len(p.text) {
		return p.text[p.offset]
	}
	return 0
}

// peekRune returns the next rune without consuming it, or 0 at the end of the input.
func (p *parser) peekRune() rune {
	for _, r := range p.text[p.offset:] {
		return r
	}
	return 0
}

// next consumes and returns the next byte, and updates the line number.
func (p *parser) next() byte {
	c := p.text[p.offset]
	p.offset++
	if c == '\n' {
		p.line++
		p.lineStart = p.offset
	}
	return c
}

// skipBlanks skips spaces, tabs and carriage returns, but not newlines.
func (p *parser) skipBlanks() {
	for p.peek() == ' ' || p.peek() == '\t' || p.peek() == '\r' {
		p.checkLineEnd()
		p.offset++
	}
}

// skipComment skips a comment and reports whether there was one. It does not consume the newline that ends the
// comment.
func (p *parser) skipComment() bool {
	if p.peek() != '#' && !strings.HasPrefix(p.text[p.offset:], "//") {
		return false
	}
	for p.offset < len(p.text) && p.peek() != '\n' {
		p.checkLineEnd()
		p.offset++
	}
	return true
}

// skipSpaceAndComments skips white space, including newlines, and comments.
func (p *parser) skipSpaceAndComments() {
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

// parseEntries parses the entries of a map into t. The parameter end is the byte that closes the map: '}', or 0 if the
// map extends to the end of the file.
func (p *parser) parseEntries(t *Tree, end byte) {
	for {
		p.skipSpaceAndComments()
		switch {
		case p.offset == len(p.text):
			if end != 0 {
				p.failWithRemedy("a { further up is not closed by a }", "Unexpected EOF processing map.")
			}
			return
		case end != 0 && p.peek() == end:
			p.offset++
			return
		case p.peek() == ',' || p.peek() == ';':
			p.offset++
			continue
		case end == 0 && p.skipSurplusBraces():
			return
		}
		p.parseEntry(t)
		p.checkTerminator(end)
	}
}

// checkTerminator fails the parse unless the value of an entry is followed by a newline, a comma, a semicolon, a
// comment or the end of the map.
func (p *parser) checkTerminator(end byte) {
	p.skipBlanks()
	c := p.peek()
	isSeparator := c == '\n' || c == ',' || c == ';'
	isEnd := p.offset == len(p.text) || (end != 0 && c == end)
	if isSeparator || isEnd || p.skipComment() {
		return
	}
	if end == 0 && p.skipSurplusBraces() {
		return
	}
	if end == 0 {
		p.failAtTerminator("a top-level value to end with a new line, comment or EOF", "two entries on one line need a comma between them")
	} else {
		p.failAtTerminator(`a map value terminator "," or a map terminator "}"`, "two entries on one line need a comma between them, and a { is closed by a }")
	}
}

// parseEntry reads one entry: a key with its value, or an include.
func (p *parser) parseEntry(t *Tree) {
	pos := p.pos()
	quoted := p.peek() == '"' || p.peek() == '\''
	if quoted {
		// Point at the key itself rather than at its opening quote.
		pos.Col++
	}
	key := p.parseKey()
	p.skipBlanks()
	isAssignment := p.peek() == ':' || p.peek() == '='
	if !quoted && strings.EqualFold(key, "include") && !isAssignment {
		p.parseInclude(t)
		return
	}
	p.skipSeparator()
	outer := p.inSecret
	p.inSecret = outer || redact.IsSecretName(key)
	value := p.parseValue()
	p.inSecret = outer
	switch {
	case !slices.Contains(protectingKeys, strings.ToLower(key)):
	case value.EmptyVariable != "":
		failAtVariable(value.EmptyVariable, value.Pos.Line, "set the environment variable, or remove the option",
			fmt.Errorf("is empty, and '%s' would protect nothing", key))
	case p.isJSON && value.Value == "":
		p.failWithRemedy("give it a value, or remove the option", fmt.Sprintf("%q is empty, and would protect nothing", key))
	}
	t.add(&Field{Key: key, Pos: pos, Node: value})
}

// protectingKeys are the options whose empty value turns a login or encryption off. A variable that somebody forgot to
// set must not do that, although it does on nats-server. In JSON, the program that wrote the file has filled it in.
var protectingKeys = []string{"password", "pass", "token", "key", "ek", "encryption_key"}

// redactWord returns word with any secrets redacted, so that an error message can quote it. [C-23]
func (p *parser) redactWord(word string) string {
	if p.inSecret {
		return redact.Placeholder
	}
	return redact.Keys(redact.URL(word))
}

// skipSeparator skips the optional "=" or ":" and the white space between a key and its value. The value may be on a
// later line, with one exception: at the top level of the file, a value after "=" or ":" must begin on the same line,
// unless the file is JSON.
func (p *parser) skipSeparator() {
	if p.isJSON {
		p.skipSpaceAndComments()
	}
	if p.peek() == ':' || p.peek() == '=' {
		p.offset++
		p.skipBlanks()
		if len(p.scopes) == 1 && !p.isJSON {
			return
		}
	}
	p.skipSpaceAndComments()
}

func (p *parser) parseKey() string {
	switch p.peek() {
	case '"':
		return p.parseQuotedKey()
	case '\'':
		return p.parseRawString()
	}
	begin := p.offset
	for p.offset < len(p.text) && strings.IndexByte(" \t\r\n:={}[],;\"", p.peek()) < 0 {
		p.offset++
	}
	if p.offset == begin {
		p.fail("Unexpected key separator '%c'", p.peekRune())
	}
	p.rejectLookalikeChars(p.text[begin:p.offset])
	return p.text[begin:p.offset]
}

// parseInclude parses an include directive and adds the entries of the named file to t. The included file cannot use
// the variables of the including file, but the including file can use the included file's variables after the
// directive. [C-1]
func (p *parser) parseInclude(t *Tree) {
	var name string
	switch p.peek() {
	case '"':
		name = p.parseQuotedString()
	case '\'':
		name = p.parseRawString()
	case '\n':
		p.next()
		p.fail("Expected include value but found new line")
	default:
		name = p.readWord()
	}
	if name == "" {
		p.fail("Expected the name of a file to include")
	}
	p.usage.numFiles++
	switch {
	case p.includeDepth == maxIncludeDepth:
		failWithoutLine("error parsing include file '%s', files include each other more than %d deep", name, maxIncludeDepth)
	case p.usage.numFiles > maxIncludedFiles:
		failWithoutLine("error parsing include file '%s', more than %d files in all", name, maxIncludedFiles)
	}
	path := name
	if !filepath.IsAbs(path) {
		path = filepath.Join(p.dir, path)
	}
	text, err := textfile.Read(path, maxFileSize)
	if err != nil {
		failWithoutLine("error parsing include file '%s', %w", name, err)
	}
	inner := &parser{file: path, dir: filepath.Dir(path), text: text, depth: p.depth, includeDepth: p.includeDepth + 1, usage: p.usage}
	entries, err := inner.parse()
	if err != nil {
		failWithoutLine("error parsing include file '%s', %w", name, err)
	}
	t.add(entries.Fields...)
}
