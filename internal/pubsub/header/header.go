// Package header tells the server's guards under which name a receiver may see a header.
//
// A header has many spellings. Client libraries trim its name and ignore its case, and an MQTT 5 client gets the line
//
//	Nmqtt-Prop: NAME.VALUE
//
// as a User Property named NAME, with both parts decoded from base64url. A guard that checked only one spelling
// would let the others pass, so all guards compare names through [Name]. Hot path.
package header

import (
	"bytes"
	"encoding/base64"
	"strings"
)

// Wrapper is the name of the header that wraps another one.
const Wrapper = "Nmqtt-Prop"

// Response is the header that carries the Response Topic of an MQTT message. It is a second form of the reply subject.
const Response = "Nmqtt-Response"

var base64url = base64.RawURLEncoding

// AppendWrapped appends the line of a Wrapper header that stands for the given header.
func AppendWrapped(dst, name, value []byte) []byte {
	dst = append(base64url.AppendEncode(append(dst, Wrapper+":"...), name), '.')
	return append(base64url.AppendEncode(dst, value), "\r\n"...)
}

// Unwrap decodes the value of a Wrapper header, and reports whether it is well-formed. The results point into buf if
// they fit.
func Unwrap(buf, wrapped []byte) (name, value []byte, ok bool) {
	name, value, ok = bytes.Cut(wrapped, []byte("."))
	name, nameErr := base64url.AppendDecode(buf, name)
	value, valueErr := base64url.AppendDecode(name[len(name):], value)
	return name, value, ok && nameErr == nil && valueErr == nil
}

// Name is the name of a header without its wrappers and without surrounding whitespace. Its methods ignore case.
type Name []byte

// NameOf returns the Name of the header with the given name and value. It also unwraps a malformed wrapper, as far as
// that can be decoded. The result points into name, or into buf if it fits.
func NameOf(buf, name, value []byte) Name {
	n := trim(name)
	for n.Is(Wrapper) {
		inner, rest, _ := bytes.Cut(trim(value), []byte("."))
		inner, _ = base64url.AppendDecode(buf[:0], bytes.TrimRight(inner, "=")) // after an error, inner is what was valid
		n = trim(inner)
		if n.Is(Wrapper) { // rare, so values are decoded only here
			value, _ = base64url.AppendDecode(nil, bytes.TrimRight(rest, "="))
		}
	}
	return n
}

// NameOfLine is like NameOf, for a line of a header block.
func NameOfLine(buf, line []byte) Name {
	name, value, _ := bytes.Cut(line, []byte(":"))
	return NameOf(buf, name, value)
}

// Is reports whether n is the given name.
func (n Name) Is(name string) bool {
	return len(n) >= len(name) && bytes.EqualFold(n, []byte(name)) // name is ASCII, so no spelling of it is shorter
}

// HasPrefix reports whether n begins with prefix.
func (n Name) HasPrefix(prefix string) bool {
	return len(n) >= len(prefix) && n[:len(prefix)].Is(prefix)
}

// Matches reports whether n is the name in pattern. A pattern that ends in * is a prefix.
func (n Name) Matches(pattern string) bool {
	if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
		return n.HasPrefix(prefix)
	}
	return n.Is(pattern)
}

// trim removes the spaces and control characters that lenient parsers remove.
func trim(text []byte) Name {
	for len(text) > 0 && text[0] <= ' ' {
		text = text[1:]
	}
	for len(text) > 0 && text[len(text)-1] <= ' ' {
		text = text[:len(text)-1]
	}
	return text
}
