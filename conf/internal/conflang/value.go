package conflang

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/redact"
)

// parseValue parses the value at the current position.
func (p *parser) parseValue() *Node {
	n := &Node{Pos: p.pos(), Quoted: p.peek() == '"' || p.peek() == '\''}
	switch c := p.peek(); {
	case p.offset == len(p.text):
		p.failAtEOF()
	case c == '\n':
		p.next()
		p.fail("Expected value but found new line")
	case c == '{':
		n.Value = p.parseMap()
	case c == '[':
		n.Value = p.parseArray()
	case c == '"':
		n.Value = p.parseQuotedString()
	case c == '\'':
		n.Value = p.parseRawString()
	case c == '(':
		n.Value = p.parseBlockString()
	case c == '$':
		definition := p.parseVariable()
		n.Value, n.EmptyVariable = definition.Value, definition.EmptyVariable
	default:
		n.Value = p.parseUnquoted()
	}
	n.End = p.pos()
	n.computeSizeAndDepth()
	return n
}

// enterNested increments the nesting depth at the start of a map or array, and fails the parse if the depth exceeds
// maxDepth.
func (p *parser) enterNested() {
	p.depth++
	if p.depth > maxDepth {
		p.fail("Maps and arrays are nested more than %d deep", maxDepth)
	}
}

func (p *parser) parseMap() *Tree {
	p.enterNested()
	p.offset++
	t := new(Tree)
	p.scopes = append(p.scopes, t)
	p.parseEntries(t, '}')
	p.scopes = p.scopes[:len(p.scopes)-1]
	p.depth--
	return t
}

func (p *parser) parseArray() []*Node {
	p.enterNested()
	p.offset++
	list := []*Node{}
	for {
		p.skipSpaceAndComments()
		switch c := p.peek(); {
		case p.offset == len(p.text):
			p.failWithRemedy("a [ further up is not closed by a ]", "Unexpected EOF processing array.")
		case c == ']':
			p.offset++
			p.depth--
			return list
		case c == ',':
			p.fail("Unexpected array value terminator ','.")
		}
		list = append(list, p.parseValue())
		p.skipSpaceAndComments()
		if p.peek() == ',' {
			p.offset++
			continue
		}
		isTerminated := p.offset == len(p.text) || p.peek() == ']' || p.line > list[len(list)-1].End.Line
		if !isTerminated {
			p.failAtTerminator(`an array value terminator "," or an array terminator "]"`,
				"two values on one line need a comma between them, and a [ is closed by a ]")
		}
	}
}

// parseQuotedString parses a string in double quotes and interprets its escape sequences.
func (p *parser) parseQuotedString() string {
	p.offset++
	var b strings.Builder
	for {
		if p.offset == len(p.text) {
			p.failAtEOF()
		}
		switch c := p.next(); c {
		case '"':
			return b.String()
		case '\\':
			if !p.parseJSONEscape(&b) {
				p.parseEscape(&b)
			}
		default:
			b.WriteByte(c)
		}
	}
}

func (p *parser) parseEscape(b *strings.Builder) {
	if p.offset == len(p.text) {
		p.failAtEOF()
	}
	switch c := p.peekRune(); c {
	case 'x':
		if p.offset+3 > len(p.text) {
			p.fail("Expected two hexadecimal digits after '\\x', but hit EOF")
		}
		v, err := strconv.ParseUint(p.text[p.offset+1:p.offset+3], 16, 8)
		if err != nil {
			p.fail("Expected two hexadecimal digits after '\\x', but got '%s'", p.text[p.offset+1:p.offset+3])
		}
		b.WriteByte(byte(v))
		p.offset += 3
		return
	case 't':
		b.WriteByte('\t')
	case 'n':
		b.WriteByte('\n')
	case 'r':
		b.WriteByte('\r')
	case '"', '\\':
		b.WriteRune(c)
	default:
		p.fail("Invalid escape character '%c'. Only the following escape characters are allowed: \\xXX, \\t, \\n, \\r, \\\", \\\\.", c)
	}
	p.offset++
}

// parseRawString parses a quoted string without interpreting escape sequences. The string ends at the next occurrence
// of its opening quote character.
func (p *parser) parseRawString() string {
	mark := p.next()
	begin := p.offset
	for p.offset < len(p.text) {
		if p.next() == mark {
			return p.text[begin : p.offset-1]
		}
	}
	p.failAtEOF()
	return ""
}

// parseBlockString parses a multi-line string, which begins after "(" and ends at a line that contains only ")". As in
// nats-server, all line endings in between are part of the string.
func (p *parser) parseBlockString() string {
	p.offset++
	begin := p.offset
	for p.offset < len(p.text) {
		if p.next() != '\n' || p.peek() != ')' {
			continue
		}
		end := p.offset
		p.offset++
		p.skipBlanks()
		if p.offset == len(p.text) || p.peek() == '\n' {
			return p.text[begin:end]
		}
	}
	p.fail("Unexpected EOF processing block.")
	return ""
}

// wordTerminators contains the characters that end an unquoted word.
const wordTerminators = " \t\r\n,;]}"

// readWord reads an unquoted word, which ends at white space, a separator or a closing bracket. These characters do not
// end the word inside the double braces of a subject mapping function, as in orders.{{partition(3,1)}}.
func (p *parser) readWord() string {
	begin := p.offset
	for p.offset < len(p.text) && strings.IndexByte(wordTerminators, p.peek()) < 0 {
		p.offset += max(1, mappingFunctionLength(p.text[p.offset:]))
	}
	p.rejectLookalikeChars(p.text[begin:p.offset])
	return p.text[begin:p.offset]
}

// mappingFunctionLength returns the length of the {{...}} mapping function at the beginning of s. It returns 0 if s
// does not begin with "{{", or if the braces are not closed on the same line.
func mappingFunctionLength(s string) int {
	if !strings.HasPrefix(s, "{{") {
		return 0
	}
	end := strings.Index(s, "}}")
	if end < 0 || strings.ContainsAny(s[:end], "\r\n") {
		return 0
	}
	return end + len("}}")
}

// parseUnquoted parses an unquoted value: null, a boolean, a number, a date or, if it is none of these, a string.
func (p *parser) parseUnquoted() any {
	begin := p.offset
	w := p.readWord()
	if w == string(null) {
		return null
	}
	switch strings.ToLower(w) {
	case "true", "yes", "on":
		return true
	case "false", "no", "off":
		return false
	case "":
		p.fail("Expected value but found '%c'", p.peekRune())
	}
	if p.isJSON && strings.ContainsAny(w, ".eE") {
		return p.parseJSONFloat(w)
	}
	if digits, unit, ok := SplitInteger(w); ok {
		return p.applyUnit(digits, unit)
	}
	if isDate(w) {
		if t, err := time.Parse(time.RFC3339, w); err == nil {
			return t
		}
		p.fail("Expected Zulu formatted DateTime, but got '%s'", p.redactWord(w))
	}
	if m := floatPrefix(w); m != "" && (m == w || (!IsNumeric(w) && isLetter(w[len(m)]))) {
		// Consume only the number. The caller reports any remaining text of the word as an error.
		p.offset = begin + len(m)
		f, err := strconv.ParseFloat(m, 64)
		if err != nil {
			p.fail("Float '%s' is out of the range.", p.redactWord(m))
		}
		return f
	}
	if strings.IndexByte(w, '\\') >= 0 {
		p.offset = begin
		return p.readEscapedWord()
	}
	return w
}

// readEscapedWord reads an unquoted word and interprets its escape sequences.
func (p *parser) readEscapedWord() string {
	var b strings.Builder
	for p.offset < len(p.text) && strings.IndexByte(wordTerminators, p.peek()) < 0 {
		if c := p.next(); c == '\\' {
			p.parseEscape(&b)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }

// applyUnit parses the digits argument as an integer and multiplies it by the unit. For example, the unit k means 1000,
// whereas kb, ki and kib mean 1024. [C-3]
func (p *parser) applyUnit(digits, unit string) int64 {
	v, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		p.fail("Integer '%s' is out of the range.", p.redactWord(digits))
	}
	if unit == "" {
		return v
	}
	base := int64(1000)
	if len(unit) > 1 {
		base = 1024
	}
	for range strings.IndexByte("kmgtpe", unit[0]) + 1 {
		if v > (1<<63-1)/base || v < -(1<<63-1)/base {
			p.fail("Integer '%s' is out of the range.", p.redactWord(digits+unit))
		}
		v *= base
	}
	return v
}

// bcryptPrefix is the prefix of a bcrypt hash. A word with this prefix is a string, not a variable reference,
// although it begins with $. [C-4]
const bcryptPrefix = "$2a$"

// parseVariable parses a $name reference and returns the variable's definition. It searches the fields parsed so far
// in the enclosing maps, innermost first, and then the environment.
func (p *parser) parseVariable() *Node {
	line := p.line
	w := p.readWord()
	if strings.HasPrefix(w, bcryptPrefix) {
		return &Node{Value: w}
	}
	name := w[1:]
	for i := len(p.scopes) - 1; i >= 0; i-- {
		if f := p.scopes[i].Get(name); f != nil {
			f.UsedAsVariable = true
			return p.expandVariable(name, f.Node)
		}
	}
	text, ok := os.LookupEnv(name)
	if !ok || name == "" {
		if !redact.IsVariableName(name) && !isTruncatedBcryptHash(name) {
			name = p.redactWord(name)
		}
		failAtVariable(name, line, "define the variable before it is used, or in the environment; if it is no variable, put it in quotes",
			errors.New("can not be found"))
	}
	if strings.TrimSpace(text) == "" {
		return &Node{Value: "", EmptyVariable: name}
	}
	return p.parseEnvValue(name, text)
}

// isTruncatedBcryptHash reports whether word looks like a truncated bcrypt hash without the leading $: a header such as
// "2b$04$", followed by no more than the 22 characters of the salt. Such a word contains no secret, so an error
// message may quote it, as nats-server's does.
func isTruncatedBcryptHash(word string) bool {
	const head = len("2b$04$")
	return len(word) >= head && len(word) <= head+22 && word[0] == '2' && word[2] == '$' && word[5] == '$'
}

// expandVariable returns n, the node that defines the named variable. It fails the parse if substituting
// the value would exceed maxDepth or maxExpandedValues.
func (p *parser) expandVariable(name string, n *Node) *Node {
	p.usage.numExpandedValues += n.numValues
	switch {
	case p.depth+n.depth > maxDepth:
		p.fail("Maps and arrays are nested more than %d deep by variable '%s'", maxDepth, name)
	case p.usage.numExpandedValues > maxExpandedValues:
		p.fail("Variables stand for more than %d values, the last of them '%s'", maxExpandedValues, name)
	}
	return n
}

// parseEnvValue parses text, the value of the named environment variable, as if it were a value in a configuration
// file.
func (p *parser) parseEnvValue(name, text string) *Node {
	if p.expandingEnvVars[name] {
		failWithoutLine("variable reference cycle for '%s'", name)
	}
	p.expandingEnvVars[name] = true
	defer delete(p.expandingEnvVars, name)
	const key = "value"
	inner := &parser{
		file: "$" + name, dir: p.dir, text: key + "=" + text, depth: p.depth, expandingEnvVars: p.expandingEnvVars,
		includeDepth: p.includeDepth, usage: p.usage, inSecret: p.inSecret,
	}
	t, err := inner.parse()
	if err != nil {
		failAtVariable(name, p.line, "the variable is read like a value in the file; put quotes into it, around a text with spaces or special characters",
			fmt.Errorf("could not be parsed: %w", err))
	}
	f := t.Get(key)
	if f == nil {
		failAtVariable(name, p.line, "", errors.New("has no value"))
	}
	return p.expandVariable(name, f.Node)
}
