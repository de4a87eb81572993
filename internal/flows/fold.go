package flows

// This file replaces the ids in subjects and names. Each result depends on the text alone, so all servers agree on it.

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

const (
	// MaxPatternBytes limits the length of a folded subject.
	MaxPatternBytes  = 160
	maxPatternTokens = 12
	maxWordBytes     = 48 // a longer token is an id
	maxNameBytes     = 64

	minHexBytes    = 8  // of a hexadecimal id that happens to have no digit
	minRandomBytes = 20 // of a NUID or the like
)

// FoldSubject returns the pattern in which a subject is counted. The subject may have wildcards.
//
// A token that looks like an id becomes "*". The key in a bucket, the name of an object, and the end of a very long
// subject become ">".
func FoldSubject(subj string) string { return string(AppendPattern(nil, []byte(subj))) }

// AppendPattern appends the result of FoldSubject to dst.
func AppendPattern(dst, subj []byte) []byte {
	limit := len(dst) + MaxPatternBytes - len(".>")
	isAPI := bytes.HasPrefix(subj, []byte("$JS."))
	isName := false // of a bucket or stream, which is chosen by hand more often than not
	for left := maxPatternTokens; ; left-- {
		token, rest, hasRest := cutToken(subj)
		if left == 0 || len(dst)+min(len(token), maxWordBytes) >= limit || (!hasRest && string(token) == ">") {
			return append(dst, '>')
		}
		if isID(token, isName) {
			dst = append(dst, '*')
		} else {
			dst = append(dst, token...)
		}
		if !hasRest {
			return dst
		}
		dst, subj = append(dst, '.'), rest
		switch {
		case string(token) == "$KV", string(token) == "$O": // BUCKET.KEY
			left, isName = min(left, 2), true
		case isAPI && (string(token) == "CONSUMER" || string(token) == "DIRECT"): // VERB.STREAM.REST
			left, isName = min(left, 3), true
		case isAPI && string(token) == "STREAM":
			isName = true
		}
	}
}

// cutToken is faster than bytes.Cut for the few bytes of a token.
func cutToken(subj []byte) (token, rest []byte, hasRest bool) {
	for i, c := range subj {
		if c == '.' {
			return subj[:i], subj[i+1:], true
		}
	}
	return subj, nil, false
}

// The classes of bytes.
const (
	digit = 1 << iota
	hexLetter
	otherLetter
	punctuation
	nonASCII
	forbidden // in a word: a control character, a wildcard, or the "@" of an address
)

var classes = func() (table [256]uint8) {
	for c := range table {
		switch lower := c | 0x20; {
		case c >= utf8.RuneSelf:
			table[c] = nonASCII
		case c <= ' ', c == 0x7f, c == '@', c == '*', c == '>':
			table[c] = forbidden
		case '0' <= c && c <= '9':
			table[c] = digit
		case 'a' <= lower && lower <= 'f':
			table[c] = hexLetter
		case 'a' <= lower && lower <= 'z':
			table[c] = otherLetter
		default:
			table[c] = punctuation
		}
	}
	return table
}()

func classesOf(text []byte) (all uint8) {
	for _, c := range text {
		all |= classes[c]
	}
	return all
}

// isID reports whether a token of a subject is an id. One digit makes it so, because "dev-7" has to fold with "dev-17".
func isID(token []byte, isName bool) bool {
	all := classesOf(token)
	switch {
	case len(token) == 0, len(token) > maxWordBytes, all&forbidden != 0:
		return true
	case all&nonASCII != 0 && !isPrintable(token):
		return true
	case isName:
		return hasID(token)
	case all&digit != 0:
		return !isWordWithDigit(token)
	}
	return isRandomLetters(token, all)
}

func isPrintable(text []byte) bool {
	return utf8.Valid(text) && !bytes.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
}

// isWordWithDigit reports whether token is a version, such as "v2", or one of a few common words.
func isWordWithDigit(token []byte) bool {
	switch string(token) {
	case "s3", "ec2", "k8s", "2fa", "oauth2", "i18n", "ipv4", "ipv6", "spBv1":
		return true
	}
	isVersion := len(token) >= 2 && len(token) <= 3 && token[0]|0x20 == 'v'
	return isVersion && classesOf(token[1:]) == digit
}

// isRandomLetters reports whether text, which has no digit, is an id all the same. all is the result of classesOf.
func isRandomLetters(text []byte, all uint8) bool {
	if all == hexLetter {
		return len(text) >= minHexBytes
	}
	if len(text) < minRandomBytes || all&^(hexLetter|otherLetter) != 0 {
		return false
	}
	capitals := 0
	for _, c := range text {
		if c <= 'Z' {
			capitals++
		}
	}
	// Words in camel case have fewer capitals.
	return capitals*4 > len(text) && capitals < len(text)
}

// FoldName returns the name under which a client or a queue group is counted. Each run of ids in it becomes "*".
//
// Numbers of one or two digits stay, because "worker-2" is one of few. Longer numbers, hexadecimal ids, UUIDs, NUIDs
// and the suffixes of Kubernetes pods are ids.
func FoldName(name string) string { return strings.ToValidUTF8(string(AppendName(nil, name)), "") }

// AppendName appends the result of FoldName to dst, but leaves invalid UTF-8.
func AppendName[S subject.Bytes](dst []byte, name S) []byte {
	limit := len(dst) + maxNameBytes
	isAfterID := false
	for rest := []byte(name); len(rest) > 0 && len(dst) <= limit; {
		var separator, word []byte
		separator, word, rest = cutWord(rest)
		switch {
		case isAfterID && continuesID(word):
		case isIDInName(word):
			dst = append(append(append(dst, separator...), wordBeforeNumber(word)...), '*')
			isAfterID = true
		default:
			dst = append(append(dst, separator...), word...)
			isAfterID = false
		}
	}
	if len(dst) > limit {
		dst = append(dst[:limit-1], '*')
	}
	return dst
}

// madeUpBytes is the length of the names that servers and libraries make up for consumers.
const madeUpBytes = 8

// AppendConsumer appends the name under which a consumer is counted. That of a durable one is chosen by hand, and stays
// unless it has a NUID or the like.
func AppendConsumer(dst, name []byte, isEphemeral bool) []byte {
	hasCapital := bytes.ContainsFunc(name, unicode.IsUpper)
	switch first, _, _ := bytes.Cut(name, []byte("_")); {
	case isEphemeral && len(name) == madeUpBytes && hasCapital:
		return append(dst, '*')
	case isEphemeral, len(first) >= minRandomBytes && classesOf(first)&punctuation == 0 && isIDInName(first):
		return AppendName(dst, name)
	}
	return append(dst, name...)
}

// LooksMadeUp guesses whether a consumer is ephemeral: digits, small letters and capitals take turns in its name more
// often than in words.
func LooksMadeUp(name []byte) bool {
	const minTurns = 4
	if len(name) != madeUpBytes || classesOf(name)&^(digit|hexLetter|otherLetter) != 0 {
		return false
	}
	turns := 0
	for i := 1; i < len(name); i++ {
		if name[i]>>5 != name[i-1]>>5 { // each kind has a block of 32 in ASCII
			turns++
		}
	}
	return turns >= minTurns
}

// hasID reports whether a word in name is an id.
func hasID(name []byte) bool {
	for len(name) > 0 {
		var word []byte
		_, word, name = cutWord(name)
		if isIDInName(word) {
			return true
		}
	}
	return false
}

// cutWord returns the first run of ASCII letters and digits in text, and what is before and after it.
func cutWord(text []byte) (before, word, after []byte) {
	const inWord = digit | hexLetter | otherLetter
	start := 0
	for start < len(text) && classes[text[start]]&inWord == 0 {
		start++
	}
	end := start
	for end < len(text) && classes[text[end]]&inWord != 0 {
		end++
	}
	return text[:start], text[start:end], text[end:]
}

// podAlphabet has the characters of the suffixes that Kubernetes generates.
const podAlphabet = "bcdfghjklmnpqrstvwxz2456789"

func isIDInName(word []byte) bool {
	if len(word) >= 5 && len(bytes.Trim(word, podAlphabet)) == 0 && string(word) != "https" {
		return true
	}
	all := classesOf(word)
	if all&digit == 0 {
		return isRandomLetters(word, all)
	}
	digits, numbers := 0, 0
	for i, c := range word {
		if classes[c] != digit {
			continue
		}
		digits++
		if i == 0 || classes[word[i-1]] != digit {
			numbers++
		}
	}
	isMixed := len(word) >= 6 && (numbers > 1 || all&otherLetter == 0)
	return digits >= 3 || isMixed || len(word) >= minRandomBytes
}

// continuesID reports whether a word after an id belongs to it, as the groups of a UUID do.
func continuesID(word []byte) bool {
	all := classesOf(word)
	return all&digit != 0 || (all == hexLetter && len(word) >= 4) || isIDInName(word)
}

// wordBeforeNumber returns the "sensor" of "sensor4711", and nothing for an id of another form.
func wordBeforeNumber(id []byte) []byte {
	word := bytes.TrimRight(id, "0123456789")
	all := classesOf(word)
	if len(id)-len(word) < 3 || all&digit != 0 || all&otherLetter == 0 || len(id) >= minRandomBytes || isIDInName(word) {
		return nil
	}
	return word
}
