package conflang

import (
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/redact"
)

// value parses the value at the current position.
func (p *parser) value() *Node {
	n := &Node{Pos: p.pos(), Quoted: p.peek() == '"' || p.peek() == '\''}
	switch c := p.peek(); {
	case p.at == len(p.text):
		p.fail("Unexpected EOF.")
	case c == '\n':
		p.next()
		p.fail("Expected value but found new line")
	case c == '{':
		n.Value = p.mapValue()
	case c == '[':
		n.Value = p.array()
	case c == '"':
		n.Value = p.quoted()
	case c == '\'':
		n.Value = p.raw()
	case c == '(':
		n.Value = p.block()
	case c == '$':
		n.Value = p.variable()
	default:
		n.Value = p.bare()
	}
	n.End = p.pos()
	n.measure()
	return n
}

// enter increments the nesting depth at the start of a map or array, and fails the parse if the depth exceeds
// maxDepth.
func (p *parser) enter() {
	if p.depth++; p.depth > maxDepth {
		p.fail("Maps and arrays are nested more than %d deep", maxDepth)
	}
}

func (p *parser) mapValue() *Tree {
	p.enter()
	p.at++
	t := new(Tree)
	p.scopes = append(p.scopes, t)
	p.entries(t, '}')
	p.scopes = p.scopes[:len(p.scopes)-1]
	p.depth--
	return t
}

func (p *parser) array() []*Node {
	p.enter()
	p.at++
	list := []*Node{}
	for {
		p.skipSpace()
		switch c := p.peek(); {
		case p.at == len(p.text):
			p.fail("Unexpected EOF processing array.")
		case c == ']':
			p.at++
			p.depth--
			return list
		case c == ',':
			p.fail("Unexpected array value terminator ','.")
		}
		list = append(list, p.value())
		p.skipSpace()
		switch c := p.peek(); {
		case c == ',':
			p.at++
		case p.at == len(p.text), c == ']', p.line > list[len(list)-1].End.Line:
		default:
			p.fail("Expected an array value terminator \",\" or an array terminator \"]\", but got '%c' instead.", p.char())
		}
	}
}

// quoted parses a string in double quotes and interprets its escape sequences.
func (p *parser) quoted() string {
	p.at++
	var b strings.Builder
	for {
		if p.at == len(p.text) {
			p.fail("Unexpected EOF.")
		}
		switch c := p.next(); c {
		case '"':
			return b.String()
		case '\\':
			p.escape(&b)
		default:
			b.WriteByte(c)
		}
	}
}

func (p *parser) escape(b *strings.Builder) {
	if p.at == len(p.text) {
		p.fail("Unexpected EOF.")
	}
	switch c := p.char(); c {
	case 'x':
		if p.at+3 > len(p.text) {
			p.fail("Expected two hexadecimal digits after '\\x', but hit EOF")
		}
		v, err := strconv.ParseUint(p.text[p.at+1:p.at+3], 16, 8)
		if err != nil {
			p.fail("Expected two hexadecimal digits after '\\x', but got '%s'", p.text[p.at+1:p.at+3])
		}
		b.WriteByte(byte(v))
		p.at += 3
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
	p.at++
}

// raw parses a quoted string without interpreting escape sequences. The string ends at the next occurrence of its
// opening quote character.
func (p *parser) raw() string {
	mark := p.next()
	begin := p.at
	for p.at < len(p.text) {
		if p.next() == mark {
			return p.text[begin : p.at-1]
		}
	}
	p.fail("Unexpected EOF.")
	return ""
}

// block parses a multi-line string, which begins after "(" and ends at a line that contains only ")". As in
// nats-server, all line endings in between are part of the string.
func (p *parser) block() string {
	p.at++
	begin := p.at
	for p.at < len(p.text) {
		if p.next() != '\n' || p.peek() != ')' {
			continue
		}
		end := p.at
		p.at++
		if p.skipBlanks(); p.at == len(p.text) || p.peek() == '\n' {
			return p.text[begin:end]
		}
	}
	p.fail("Unexpected EOF processing block.")
	return ""
}

// wordEnds contains the characters that end an unquoted word.
const wordEnds = " \t\r\n,;]}"

// word reads an unquoted word, which ends at white space, a separator or a closing bracket. These characters do not
// end the word inside the double braces of a subject mapping function, as in orders.{{partition(3,1)}}.
func (p *parser) word() string {
	begin := p.at
	for p.at < len(p.text) && strings.IndexByte(wordEnds, p.peek()) < 0 {
		p.at += max(1, functionLength(p.text[p.at:]))
	}
	p.checkLookalikes(p.text[begin:p.at])
	return p.text[begin:p.at]
}

// functionLength returns the length of the {{...}} mapping function at the beginning of s. It returns 0 if s does not
// begin with "{{", or if the braces are not closed on the same line.
func functionLength(s string) int {
	if !strings.HasPrefix(s, "{{") {
		return 0
	}
	end := strings.Index(s, "}}")
	if end < 0 || strings.ContainsAny(s[:end], "\r\n") {
		return 0
	}
	return end + len("}}")
}

// bare reads a value without quotes: boolean, number, date, or else a string.
func (p *parser) bare() any {
	begin := p.at
	w := p.word()
	switch strings.ToLower(w) {
	case "true", "yes", "on":
		return true
	case "false", "no", "off":
		return false
	case "":
		p.fail("Expected value but found '%c'", p.char())
	}
	if digits, unit, ok := Integer(w); ok {
		return p.sized(digits, unit)
	}
	if isDate(w) {
		if t, err := time.Parse(time.RFC3339, w); err == nil {
			return t
		}
		p.fail("Expected Zulu formatted DateTime, but got '%s'", p.shown(w))
	}
	if m := floating(w); m != "" && (m == w || !Numeric(w) && isLetter(w[len(m)])) {
		// Consume only the number. The caller reports any remaining text of the word as an error.
		p.at = begin + len(m)
		f, err := strconv.ParseFloat(m, 64)
		if err != nil {
			p.fail("Float '%s' is out of the range.", p.shown(m))
		}
		return f
	}
	if strings.IndexByte(w, '\\') >= 0 {
		p.at = begin
		return p.escapedWord()
	}
	return w
}

// escapedWord reads an unquoted word and interprets its escape sequences.
func (p *parser) escapedWord() string {
	var b strings.Builder
	for p.at < len(p.text) && strings.IndexByte(wordEnds, p.peek()) < 0 {
		if c := p.next(); c == '\\' {
			p.escape(&b)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }

// sized returns the integer in digits multiplied by its unit. For example, the unit k means 1000, whereas kb, ki and
// kib mean 1024. [C-3]
func (p *parser) sized(digits, unit string) int64 {
	v, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		p.fail("Integer '%s' is out of the range.", p.shown(digits))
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
			p.fail("Integer '%s' is out of the range.", p.shown(digits+unit))
		}
		v *= base
	}
	return v
}

// bcryptPrefix is the prefix of a bcrypt hash. A word with this prefix is a string, not a variable reference,
// although it begins with $. [C-4]
const bcryptPrefix = "$2a$"

// variable parses a $name reference and returns the variable's value. It searches the fields parsed so far in the
// enclosing maps, innermost first, and then the environment.
func (p *parser) variable() any {
	line := p.line
	w := p.word()
	if strings.HasPrefix(w, bcryptPrefix) {
		return w
	}
	name := w[1:]
	for i := len(p.scopes) - 1; i >= 0; i-- {
		if f := p.scopes[i].Get(name); f != nil {
			f.Used = true
			return p.expand(name, f.Node)
		}
	}
	text, ok := os.LookupEnv(name)
	if !ok || name == "" {
		if !redact.VariableName(name) && !isBcryptStub(name) {
			name = p.shown(name)
		}
		p.stop("variable reference for '%s' on line %d can not be found", name, line)
	}
	return p.environment(name, text)
}

// isBcryptStub reports whether word looks like a truncated bcrypt hash without the leading $: a header such as
// "2b$04$", followed by no more than the 22 characters of the salt. Such a word contains no secret, so an error
// message may quote it, as nats-server's does.
func isBcryptStub(word string) bool {
	const head = len("2b$04$")
	return len(word) >= head && len(word) <= head+22 && word[0] == '2' && word[2] == '$' && word[5] == '$'
}

// expand returns the value n of the named variable. It fails the parse if substituting the value would exceed
// maxDepth or maxExpanded.
func (p *parser) expand(name string, n *Node) any {
	p.spent.expanded += n.size
	switch {
	case p.depth+n.depth > maxDepth:
		p.fail("Maps and arrays are nested more than %d deep by variable '%s'", maxDepth, name)
	case p.spent.expanded > maxExpanded:
		p.fail("Variables stand for more than %d values, the last of them '%s'", maxExpanded, name)
	}
	return n.Value
}

// environment parses text, the value of the named environment variable, as if it were a value in a configuration
// file.
func (p *parser) environment(name, text string) any {
	if p.env[name] {
		p.stop("variable reference cycle for '%s'", name)
	}
	p.env[name] = true
	defer delete(p.env, name)
	const key = "value"
	inner := &parser{file: "$" + name, dir: p.dir, text: key + "=" + text, depth: p.depth, env: p.env, includes: p.includes, spent: p.spent, secret: p.secret}
	t, err := inner.parse()
	if err != nil {
		p.stop("environment variable '%s': %w", name, err)
	}
	f := t.Get(key)
	if f == nil {
		p.stop("environment variable '%s' has no value", name)
	}
	return p.expand(name, f.Node)
}
