package redact

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// IsSecretName reports whether an option, variable or JSON key with this name may have a secret value. It errs on the
// safe side: for example, it is also true for the name of a public key, which looks like the name of a private key.
func IsSecretName(name string) bool {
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

// IsVariableName reports whether a word that follows a $ looks like the name of an environment variable. Any other word
// may be part of an unquoted password that begins with $.
func IsVariableName(word string) bool {
	return strings.Trim(word, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") == ""
}

var (
	// configKeyPattern matches a configuration key and the separator between the key and its value.
	configKeyPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`([\w.$-]+)["']?(?:[ \t]*[:=]\s*|[ \t\x{a0}]*)`) })
	variablePattern  = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\$([\w-]+)`) })
)

// Config returns the text of a configuration with each byte of its secrets replaced by an asterisk, so that line and
// column numbers are preserved. The text need not be valid. The secretKeys arguments name additional keys whose values
// are secret. If a secret refers to a variable, the variable's value is hidden too.
func Config(text string, secretKeys ...string) string {
	masked := []byte(text)
	mask := func(from, to int) {
		for i := from; i < to; i++ {
			if masked[i] != '\n' && masked[i] != '\r' {
				masked[i] = '*'
			}
		}
	}
	names := make(map[string]bool)
	for _, name := range secretKeys {
		names[name] = true
	}
	// Scan backward. A variable is defined before it is used, so the scan sees that a secret refers to a variable
	// before it reaches the variable's definition, which it must hide too.
	for _, m := range slices.Backward(findKeyCandidates(text)) {
		key := text[m.key:m.keyEnd]
		secret := IsSecretName(key) || names[key]
		if !secret && key != "users" {
			continue
		}
		value := text[m.value:valueEnd(text, m.value, m.limit)]
		// The value of "users" is secret only if it has the form "user:password".
		if !secret && (strings.Contains(value, "{") || !strings.Contains(value, ":")) {
			continue
		}
		for _, v := range variablePattern().FindAllStringSubmatch(value, -1) {
			names[v[1]] = true
		}
		if name, ok := strings.CutPrefix(strings.TrimSpace(value), "$"); !ok || !IsVariableName(name) {
			mask(m.value, m.value+len(strings.TrimRight(value, " \t\r")))
		}
	}
	stars := func(secret string) string { return strings.Repeat("*", len(secret)-1) + "@" }
	for _, p := range append(slices.Clone(credentialPatterns()), urlQueryPattern()) {
		for _, m := range p.FindAllStringSubmatchIndex(text, -1) {
			mask(m[3], m[1])
		}
	}
	return replaceSecret(configURLPattern(), string(masked), stars)
}

// configURLPattern matches the credentials in a URL. It allows spaces in them, because the configuration line may be
// malformed.
var configURLPattern = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(://(?:[^\s":@]*:)?|["'][^\s"':@/]+:)[^"\n]+@`)
})

// urlQueryPattern matches the query string of a URL.
var urlQueryPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(://[^\s"?]*\?)[^\s"]+`) })

// keyCandidate locates a possible key and its value, as byte offsets into the configuration text. The search for the
// end of the value stops at limit.
type keyCandidate struct{ key, keyEnd, value, limit int }

// maxValueBytes limits the search for the end of one value, in bytes, so that a file full of unclosed brackets does not
// take quadratic time.
const maxValueBytes = 16 << 10

// findKeyCandidates returns the position of each word in the text that is followed by a value, and so may be a
// configuration key.
func findKeyCandidates(text string) (list []keyCandidate) {
	for _, m := range configKeyPattern().FindAllStringSubmatchIndex(text, -1) {
		if !strings.ContainsAny(text[m[2]:m[3]], "$.") && m[1] < len(text) && !strings.ContainsRune(",;}]\n", rune(text[m[1]])) {
			list = append(list, keyCandidate{m[2], m[3], m[1], min(m[1]+maxValueBytes, len(text))})
		}
	}
	return list
}

// valueEnd returns the end offset of the value that begins at text[at]. A separator, such as a comma, normally ends the
// value. But if the word after the separator has no value of its own, it cannot be the next key. It may be the rest of
// an unquoted password, so it counts as part of the value.
func valueEnd(text string, at, limit int) int {
	depth := 0
	for i := at; i < limit; i++ {
		mayOpen := i == at || depth > 0
		switch c := text[i]; {
		case mayOpen && (c == '"' || c == '\''):
			i = quoteEnd(text[:limit], i)
		case mayOpen && (c == '{' || c == '[' || c == '('):
			depth++
		case depth > 0:
			if c == '}' || c == ']' || c == ')' {
				depth--
			}
		case c == '\n', strings.IndexByte(",;}]", c) >= 0 && !firstWordHasNoValue(text[i+1:limit]):
			return i
		}
	}
	return limit
}

// quoteEnd returns the offset of the quote that closes the quote at text[at]. If the line has no closing quote, it
// returns the offset of the line's last byte.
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

// firstWordHasNoValue reports whether text begins with a word that is not followed by a value, and so cannot be a key.
func firstWordHasNoValue(text string) bool {
	end := strings.IndexAny(text, " \t\r\n,;}]:={[\"")
	if end < 0 {
		return text != ""
	}
	rest := strings.TrimLeft(text[end:], " \t\r")
	return end > 0 && (rest == "" || strings.IndexByte("\n,;}]", rest[0]) >= 0)
}
