package redact

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// SecretName reports whether the value of an option, variable or JSON key of this name may be
// secret. It errs on the safe side: a public key's name looks like a private one's.
func SecretName(name string) bool {
	name = strings.ToLower(name)
	for _, part := range []string{"pass", "pwd", "secret", "sentinel"} {
		if strings.Contains(name, part) {
			return true
		}
	}
	for _, end := range []string{"token", "key", "seed", "pw", "_ek"} {
		if strings.HasSuffix(name, end) {
			return true
		}
	}
	return name == "ek" || name == "headers"
}

// VariableName reports whether a word after a $ is written like the name of an environment
// variable. Any other may be a password that begins with $ and lacks its quotes.
func VariableName(word string) bool {
	return strings.Trim(word, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") == ""
}

var (
	// keyPattern matches a key and what separates it from its value.
	keyPattern      = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`([\w.$-]+)["']?(?:[ \t]*[:=]\s*|[ \t\x{a0}]*)`) })
	variablePattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\$([\w-]+)`) })
)

// Config returns the text of a configuration with asterisks in place of its secrets, byte for byte,
// so that lines and columns stay. The text need not be valid. The values of the keys in more are
// secret too, as are those of variables that a secret refers to.
func Config(text string, more ...string) string {
	masked := []byte(text)
	mask := func(from, to int) {
		for i := from; i < to; i++ {
			if masked[i] != '\n' && masked[i] != '\r' {
				masked[i] = '*'
			}
		}
	}
	names := make(map[string]bool)
	for _, name := range more {
		names[name] = true
	}
	// A variable is defined before it is used, so one pass from the end finds chains of them.
	for _, m := range slices.Backward(secretCandidates(text)) {
		key := text[m.key:m.keyEnd]
		secret := SecretName(key) || names[key]
		if !secret && key != "users" {
			continue
		}
		value := text[m.value:valueEnd(text, m.value, m.limit)]
		if !secret && (strings.Contains(value, "{") || !strings.Contains(value, ":")) { // not "user:password"
			continue
		}
		for _, v := range variablePattern().FindAllStringSubmatch(value, -1) {
			names[v[1]] = true
		}
		if name, ok := strings.CutPrefix(strings.TrimSpace(value), "$"); !ok || !VariableName(name) {
			mask(m.value, m.value+len(strings.TrimRight(value, " \t\r")))
		}
	}
	stars := func(secret string) string { return strings.Repeat("*", len(secret)-1) + "@" }
	for _, p := range append(slices.Clone(keyPatterns()), queryPattern()) {
		for _, m := range p.FindAllStringSubmatchIndex(text, -1) {
			mask(m[3], m[1])
		}
	}
	return replaceSecret(configURLPattern(), string(masked), stars)
}

// configURLPattern matches a URL's credentials, which in a faulty line may have blanks in them.
var configURLPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(://(?:[^\s":@]*:)?|["'][^\s"':@/]+:)[^"\n]+@`)
})

var queryPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(://[^\s"?]*\?)[^\s"]+`) })

// candidate is a word that may be a key, as offsets into the text.
type candidate struct{ key, keyEnd, value, limit int }

// maxValue bounds the search for the end of one value, in bytes, so that a file of unclosed
// brackets takes no quadratic time.
const maxValue = 16 << 10

// secretCandidates returns the words that are followed by a value.
func secretCandidates(text string) (list []candidate) {
	for _, m := range keyPattern().FindAllStringSubmatchIndex(text, -1) {
		if !strings.ContainsAny(text[m[2]:m[3]], "$.") && m[1] < len(text) && !strings.ContainsRune(",;}]\n", rune(text[m[1]])) {
			list = append(list, candidate{m[2], m[3], m[1], min(m[1]+maxValue, len(text))})
		}
	}
	return list
}

// valueEnd returns where the value that begins at an offset ends. Whatever follows it without a
// separator counts as part of it, as does a lone word after one: the password may lack its quotes.
func valueEnd(text string, at, limit int) int {
	depth := 0
	for i := at; i < limit; i++ {
		switch c := text[i]; {
		case (c == '"' || c == '\'') && (i == at || depth > 0):
			i = quoteEnd(text[:limit], i)
		case (c == '{' || c == '[' || c == '(') && (i == at || depth > 0):
			depth++
		case depth > 0:
			if c == '}' || c == ']' || c == ')' {
				depth--
			}
		case c == '\n', strings.IndexByte(",;}]", c) >= 0 && !loneWord(text[i+1:limit]):
			return i
		}
	}
	return limit
}

// quoteEnd returns the offset of the quote that closes the one at an offset, or of the last byte of
// the line if there is none.
func quoteEnd(text string, at int) int {
	for i := at + 1; i < len(text); i++ {
		switch {
		case text[i] == text[at]:
			return i
		case text[i] == '\n':
			return i - 1
		case text[i] == '\\' && text[at] == '"':
			i++
		}
	}
	return len(text) - 1
}

// loneWord reports whether a text begins with a word that no value follows.
func loneWord(text string) bool {
	end := strings.IndexAny(text, " \t\r\n,;}]:={[\"")
	if end < 0 {
		return text != ""
	}
	rest := strings.TrimLeft(text[end:], " \t\r")
	return end > 0 && (rest == "" || strings.IndexByte("\n,;}]", rest[0]) >= 0)
}
