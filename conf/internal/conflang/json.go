package conflang

// This file reads what JSON has and the configuration language lacks. Some of it would change the meaning of other
// files, where "C:\bin" is a mistake and 1e6 may be a password. That part applies only if the whole file is JSON.

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Null is the type of the value null, written without quotes.
type Null string

// null is a string underneath, so that a file has the same digest as on nats-server.
const null Null = "null"

// parseJSONEscape parses an escape sequence of JSON, after its backslash. It reports whether there is one.
func (p *parser) parseJSONEscape(b *strings.Builder) bool {
	switch c := p.peek(); {
	case c == 'u':
		b.WriteRune(p.parseUnicodeEscape())
		return true
	case c == '/':
		b.WriteByte('/')
	case c == 'b' && p.isJSON:
		b.WriteByte('\b')
	case c == 'f' && p.isJSON:
		b.WriteByte('\f')
	default:
		return false
	}
	p.offset++
	return true
}

// parseUnicodeEscape parses uXXXX, or two such sequences that form a surrogate pair.
func (p *parser) parseUnicodeEscape() rune {
	r := p.parseCodeUnit()
	if !utf16.IsSurrogate(r) {
		return r
	}
	var second rune
	if strings.HasPrefix(p.text[p.offset:], `\u`) {
		p.offset++
		second = p.parseCodeUnit()
	}
	r = utf16.DecodeRune(r, second)
	if r == utf8.RuneError {
		p.failWithRemedy("write both halves, or the character itself", `Half of a surrogate pair after '\u'`)
	}
	return r
}

func (p *parser) parseCodeUnit() rune {
	end := p.offset + len("uXXXX")
	v, err := strconv.ParseUint(p.text[p.offset+1:min(end, len(p.text))], 16, 16)
	if err != nil || end > len(p.text) {
		p.failWithRemedy(`write a backslash as \\, or use single quotes`, `Expected four hexadecimal digits after '\u'`)
	}
	p.offset = end
	return rune(v)
}

// parseQuotedKey parses a key in double quotes. As in nats-server, a backslash in it is an ordinary character, unless a
// program has evidently written the key as JSON.
func (p *parser) parseQuotedKey() string {
	if p.isJSON {
		return p.parseQuotedString()
	}
	raw := p.parseRawString()
	var key string
	if strings.Contains(raw, `\u`) && json.Unmarshal([]byte(`"`+raw+`"`), &key) == nil {
		return key
	}
	return raw
}

// parseJSONFloat parses a number with a fraction or an exponent. Many programs have no other type for numbers, and
// write 1048576 as 1.048576e+06, so a whole number becomes an integer.
func (p *parser) parseJSONFloat(w string) any {
	f, err := strconv.ParseFloat(w, 64)
	if err != nil {
		p.fail("Float '%s' is out of the range.", p.redactWord(w))
	}
	if f == math.Trunc(f) && math.Abs(f) < math.MaxInt64 {
		return int64(f)
	}
	return f
}
