// Package redact removes secrets from text that others may read: errors, logs and quoted lines of a configuration. It
// recognizes secrets only by their format or by the name of their option, so code that has a password must still not
// print it.
package redact

import (
	"regexp"
	"strings"
	"sync"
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
	credentialHeaderPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?im)^((?:(?:proxy-)?authorization|(?:set-)?cookie|(?:x-)?api-key)[ \t]*:[ \t]*)[^\r\n]+`)
	})
)

// Keys returns the text with JWTs, nkey seeds and PEM-encoded private keys replaced by Placeholder.
func Keys(text string) string {
	for _, p := range credentialPatterns() {
		text = p.ReplaceAllString(text, "${1}"+Placeholder)
	}
	return text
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

// Headers returns a header block with the values of HTTP credential headers, such as Authorization and Cookie,
// hidden.
func Headers(block string) string {
	return credentialHeaderPattern().ReplaceAllString(block, "${1}"+Placeholder)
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
