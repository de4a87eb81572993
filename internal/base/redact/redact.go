// Package redact removes secrets from text that others may read: errors, logs and quoted lines of a configuration. It
// recognizes secrets only by their format or by the name of their option, so code that has a password must still not
// print it.
package redact

import (
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"
)

// The texts that replace a secret. urlPlaceholder is for secrets in URLs, and is the text that net/url uses.
const (
	Placeholder    = "[REDACTED]"
	urlPlaceholder = "xxxxx"
)

// The patterns are compiled on first use, so that they do not slow down the server's startup. In each pattern, the
// first group matches the text before the secret, which is kept.
var (
	// credentialPatterns match PEM private keys, JWTs and nkey seeds.
	credentialPatterns = sync.OnceValue(func() []*regexp.Regexp {
		return []*regexp.Regexp{
			regexp.MustCompile(`(?s)()-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*-----|$)`),
			regexp.MustCompile(`()eyJ[\w-]{8,}\.[\w.-]+`),             // a JWT
			regexp.MustCompile(`(^|[^A-Z2-7])S[OAUNCX][A-Z2-7]{48,}`), // an nkey seed, which has 58 characters
		}
	})
	userinfoPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(://(?:[^\s":@]*:)?|[\s"'][^\s"':@/]+:)[^\s"]+@`)
	})
)

// Keys returns the text with JWTs, nkey seeds and PEM-encoded private keys replaced by Placeholder.
func Keys(text string) string {
	if !mayHaveKeys(text) {
		return text
	}
	for _, p := range credentialPatterns() {
		text = p.ReplaceAllString(text, "${1}"+Placeholder)
	}
	return text
}

// mayHaveKeys reports whether one of credentialPatterns may match. It spares ordinary names the cost of the patterns,
// in time and in stack space.
func mayHaveKeys(text string) bool {
	const minSeedBytes = 50
	run := 0
	for i := 0; i < len(text) && run < minSeedBytes; i++ {
		switch c := text[i]; {
		case 'A' <= c && c <= 'Z', '2' <= c && c <= '7':
			run++
		default:
			run = 0
		}
	}
	return run == minSeedBytes || strings.Contains(text, "eyJ") || strings.Contains(text, "-----BEGIN ")
}

// MaxNameBytes is how much of a name that a peer has chosen is kept in logs, events and records.
const MaxNameBytes = 256

// Truncate returns the whole characters within the first MaxNameBytes of text. A shortened result is a copy, so that it
// does not keep text in memory. Remove secrets first, because part of one may not be recognized.
func Truncate(text string) string {
	if len(text) <= MaxNameBytes {
		return text
	}
	end := MaxNameBytes
	for end > MaxNameBytes-utf8.UTFMax && !utf8.RuneStart(text[end]) {
		end--
	}
	return strings.Clone(text[:end])
}

// Text hides the JWTs, nkey seeds and PEM-encoded private keys in a text, and the passwords and tokens in its URLs.
func Text(text string) string {
	text = Keys(text)
	return replaceSecret(userinfoPattern(), text, func(string) string { return urlPlaceholder + "@" })
}

// replaceSecret replaces the secret in each match of p by the result of the given function. The secret is the part of
// the match after the first group.
func replaceSecret(p *regexp.Regexp, text string, with func(secret string) string) string {
	var b strings.Builder
	done := 0
	for _, m := range p.FindAllStringSubmatchIndex(text, -1) {
		start := m[3]
		// If "//" follows, the pattern has mistaken the URL's scheme for a user name. Skip to the real secret.
		if strings.HasPrefix(text[start:], "//") {
			start += len("//")
			if i := strings.IndexAny(text[start:m[1]], ":@"); text[start+i] == ':' {
				start += i + 1
			}
		}
		b.WriteString(text[done:start])
		b.WriteString(with(text[start:m[1]]))
		done = m[1]
	}
	return b.String() + text[done:]
}

// URL hides the password and the query string of a URL, even if the URL cannot be parsed. A user name without a
// password is an authentication token, so it is hidden too.
func URL(url string) string {
	start := 0
	if scheme, _, ok := strings.Cut(url, "://"); ok && !strings.ContainsAny(scheme, ":@") {
		start = len(scheme) + len("://")
	}
	if end := strings.LastIndexByte(url, '@'); end >= start {
		start += strings.IndexByte(url[start:end], ':') + 1
		url = url[:start] + urlPlaceholder + url[end:]
	}
	if address, _, ok := strings.Cut(url, "?"); ok {
		return address + "?" + urlPlaceholder
	}
	return url
}
