package conflang

import (
	"strings"
	"unicode/utf8"
)

// Characters that word processors, web pages and old editors use in place of those of
// the language. They look right on a screen, so error messages name them.

// curlyQuotes look like quotes, and would be part of the value.
const curlyQuotes = "\u201c\u201d\u201e\u201f\u2018\u2019\u201a\u201b\u00ab\u00bb\u2039\u203a"

// falseBlanks look like blanks, or are invisible, but do not separate words.
const falseBlanks = "\u0085\u00a0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a" +
	"\u200b\u2028\u2029\u202f\u205f\u2060\u3000\ufeff"

// checkLookalikes refuses a word without quotes that has false blanks in it, or begins
// or ends with curly quotes.
func (p *parser) checkLookalikes(word string) {
	if i := strings.IndexAny(word, falseBlanks); i >= 0 {
		r, _ := utf8.DecodeRuneInString(word[i:])
		p.fail("%+q has a no-break space or the like in it (%U), which separates nothing: type a blank, or put the text in quotes", p.shown(word), r)
	}
	first, _ := utf8.DecodeRuneInString(word)
	last, _ := utf8.DecodeLastRuneInString(word)
	for _, r := range []rune{first, last} {
		if strings.ContainsRune(curlyQuotes, r) {
			p.fail("%c is a typographic quote (%U), which quotes nothing: type \" instead", r, r)
		}
	}
}

// checkLineEnd refuses a carriage return without a line feed: the text after it would
// belong to the same line, and so perhaps to a comment.
func (p *parser) checkLineEnd() {
	if p.peek() != '\r' {
		return
	}
	rest := strings.TrimLeft(p.text[p.at:], "\r")
	if rest != "" && rest[0] != '\n' {
		p.fail("The line ends in a carriage return alone, as on very old computers: save the file with LF or CRLF at the end of lines")
	}
}

// skipSurplusBrackets skips closing brackets if nothing else is left in the file, and
// reports whether it did: people who copy a block often copy one bracket too many.
func (p *parser) skipSurplusBrackets() bool {
	before := *p
	for p.skipSpace(); p.peek() == '}'; p.skipSpace() {
		p.surplus = append(p.surplus, p.pos())
		p.at++
	}
	if p.at < len(p.text) || len(p.surplus) == 0 {
		*p = before
		return false
	}
	return true
}
