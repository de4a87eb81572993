package conflang

import (
	"strings"
	"unicode/utf8"
)

// This file detects characters that word processors, web pages and old editors substitute for quotes, spaces and line
// endings. They look correct on screen, so the error messages name them explicitly.

// curlyQuotes are typographic quotation marks. The language does not treat them as quotes, so they would become part
// of the value.
const curlyQuotes = "\u201c\u201d\u201e\u201f\u2018\u2019\u201a\u201b\u00ab\u00bb\u2039\u203a"

// spaceLookalikes are Unicode characters that look like spaces or are invisible, but that the language does not treat
// as separators.
const spaceLookalikes = "\u0085\u00a0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a" +
	"\u200b\u2028\u2029\u202f\u205f\u2060\u3000\ufeff"

// rejectLookalikeChars fails the parse if an unquoted word contains one of the characters in spaceLookalikes, or begins
// or ends with a typographic quote.
func (p *parser) rejectLookalikeChars(word string) {
	if i := strings.IndexAny(word, spaceLookalikes); i >= 0 {
		r, _ := utf8.DecodeRuneInString(word[i:])
		p.fail("%+q has a no-break space or the like in it (%U), which is not a separator: type a space, or put the text in quotes", p.redactWord(word), r)
	}
	first, _ := utf8.DecodeRuneInString(word)
	last, _ := utf8.DecodeLastRuneInString(word)
	for _, r := range []rune{first, last} {
		if strings.ContainsRune(curlyQuotes, r) {
			p.fail("%c is a typographic quote (%U), which quotes nothing: type \" instead", r, r)
		}
	}
}

// checkLineEnd fails the parse at a carriage return that is not followed by a line feed. The parser would treat the
// text after it as part of the same line, and so possibly as part of a comment.
func (p *parser) checkLineEnd() {
	if p.peek() != '\r' {
		return
	}
	rest := strings.TrimLeft(p.text[p.offset:], "\r")
	if rest != "" && rest[0] != '\n' {
		p.fail("The line ends in a carriage return (CR) alone: save the file with LF or CRLF line endings")
	}
}

// skipSurplusBraces skips unmatched closing braces if nothing else remains of the file, and reports whether it
// skipped any. Such braces are tolerated because people who copy a block often copy one brace too many.
func (p *parser) skipSurplusBraces() bool {
	before := *p
	for p.skipSpaceAndComments(); p.peek() == '}'; p.skipSpaceAndComments() {
		p.surplusBraces = append(p.surplusBraces, p.pos())
		p.offset++
	}
	if p.offset < len(p.text) || len(p.surplusBraces) == 0 {
		*p = before
		return false
	}
	return true
}
