// Package topic converts between MQTT topics and NATS subjects.
//
// The levels of a topic become the tokens of a subject. Inside a token, "/" is the escape character: "/" alone is an
// empty level, "//" is a dot, and "/" with two hexadecimal digits is a character that subjects cannot contain.
package topic

// This file is on the hot path of message handling.

import (
	"bytes"
	"unicode/utf8"
)

// escapes maps the bytes that a token cannot contain to their escape sequences.
var escapes = [256]string{'.': "//", ' ': "/20", '\t': "/09", '\n': "/0A", '\f': "/0C", '\r': "/0D", 0x7f: "/7F"}

// Valid reports whether a message may be published on the topic: it is UTF-8, not empty, and has no wildcard or NUL.
func Valid(topic []byte) bool {
	var all byte
	for _, c := range topic {
		if c == '+' || c == '#' || c == 0 {
			return false
		}
		all |= c
	}
	return len(topic) > 0 && (all < utf8.RuneSelf || utf8.Valid(topic))
}

// AppendSubject converts an MQTT topic to a NATS subject, and appends the subject to dst.
func AppendSubject(dst, topic []byte) []byte {
	if b := append(dst, topic...); convertPlainTopic(b[len(dst):]) {
		return b
	}
	start := 0
	for i, c := range topic {
		if c == '/' {
			dst = append(appendToken(dst, topic[start:i]), '.')
			start = i + 1
		}
	}
	return appendToken(dst, topic[start:])
}

// convertPlainTopic converts a topic to a subject in place. It returns false if the subject may need an escape
// sequence.
func convertPlainTopic(topic []byte) bool {
	previous := byte('/')
	for i, c := range topic {
		switch {
		case c == '/' && previous != '/':
			topic[i] = '.'
		case c <= ' ', c == '/', c == '.', c == '*', c == '>', c == 0x7f:
			return false
		}
		previous = c
	}
	return previous != '/'
}

func appendToken(dst, level []byte) []byte {
	switch string(level) {
	case "":
		return append(dst, '/')
	case "*":
		return append(dst, "/2A"...)
	case ">":
		return append(dst, "/3E"...)
	}
	for _, c := range level {
		if e := escapes[c]; e != "" {
			dst = append(dst, e...)
		} else {
			dst = append(dst, c)
		}
	}
	return dst
}

// FilterToSubject returns the subject of a topic filter. It returns false if a wildcard is misplaced.
func FilterToSubject(filter []byte) (string, bool) {
	var s []byte
	for {
		level, rest, more := bytes.Cut(filter, []byte("/"))
		switch {
		case string(level) == "+":
			s = append(s, '*')
		case string(level) == "#" && !more:
			s = append(s, '>')
		case bytes.ContainsAny(level, "+#"):
			return "", false
		default:
			s = appendToken(s, level)
		}
		if !more {
			return string(s), true
		}
		s, filter = append(s, '.'), rest
	}
}

// SubjectToFilter returns the topic filter of a subject that may have wildcards. It is the inverse of FilterToSubject.
func SubjectToFilter(subject string) string {
	tokens := bytes.Split([]byte(subject), []byte("."))
	for i, t := range tokens {
		switch string(t) {
		case "*":
			t[0] = '+'
		case ">":
			t[0] = '#'
		default:
			tokens[i] = AppendFromSubject(nil, t)
		}
	}
	return string(bytes.Join(tokens, []byte("/")))
}

// AppendFromSubject converts a NATS subject to an MQTT topic, and appends the topic to dst. The topic may be invalid;
// see Valid.
func AppendFromSubject(dst, subject []byte) []byte {
	if b := append(dst, subject...); convertPlainSubject(b[len(dst):]) {
		return b
	}
	for i := 0; i < len(subject); i++ {
		switch c := subject[i]; c {
		case '.':
			dst = append(dst, '/')
		case '/':
			if c, n := unescape(subject[i+1:]); n > 0 {
				dst = append(dst, c)
				i += n
			}
		default:
			dst = append(dst, c)
		}
	}
	return dst
}

// convertPlainSubject converts a subject to a topic in place. It returns false if the subject has an escape sequence.
func convertPlainSubject(subject []byte) bool {
	for i, c := range subject {
		switch c {
		case '.':
			subject[i] = '/'
		case '/':
			return false
		}
	}
	return true
}

// unescape decodes the text after a "/". It returns the character and the number of bytes used, which is 0 if the text
// begins with no escape sequence.
func unescape(text []byte) (c byte, n int) {
	const codes, characters = "20090A0C0D7F2A3E", " \t\n\f\r\x7f*>"
	if len(text) > 0 && text[0] == '/' {
		return '.', 1
	}
	for i := 0; len(text) >= 2 && i < len(characters); i++ {
		if string(text[:2]) == codes[2*i:2*i+2] {
			return characters[i], 2
		}
	}
	return 0, 0
}
