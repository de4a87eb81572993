// Package redact removes secrets from texts that others may read: errors, logs and quoted lines of a
// configuration. It knows secrets by their form or by their option's name, so code that holds a password must
// still not print it.
package redact

import (
	"regexp"
	"strings"
	"sync"
)

// Mark stands for a secret, and urlMark for one in a URL, as in net/url.
const (
	Mark    = "[REDACTED]"
	urlMark = "xxxxx"
)

// The patterns are compiled on first use, which keeps them out of the server's start. The first
// group of each is not secret.
var (
	keyPatterns = sync.OnceValue(func() []*regexp.Regexp {
		return []*regexp.Regexp{
			regexp.MustCompile(`(?s)()-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*-----|$)`),
			regexp.MustCompile(`()eyJ[\w-]{8,}\.[\w.-]+`),             // a JWT
			regexp.MustCompile(`(^|[^A-Z2-7])S[OAUNCX][A-Z2-7]{48,}`), // an nkey seed, which has 58 characters
		}
	})
	userinfoPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(://(?:[^\s":@]*:)?|[\s"'][^\s"':@/]+:)[^\s"]+@`)
	})
	headerPattern = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`(?im)^((?:(?:proxy-)?authorization|(?:set-)?cookie|(?:x-)?api-key)[ \t]*:[ \t]*)[^\r\n]+`)
	})
)

// Keys hides JWTs, nkey seeds and private keys in PEM.
func Keys(text string) string {
	for _, p := range keyPatterns() {
		text = p.ReplaceAllString(text, "${1}"+Mark)
	}
	return text
}

// Text hides what Keys does, and the passwords and tokens of URLs.
func Text(text string) string {
	text = Keys(text)
	return replaceSecret(userinfoPattern(), text, func(string) string { return urlMark + "@" })
}

// replaceSecret replaces what follows the first group in each match of a pattern.
func replaceSecret(p *regexp.Regexp, text string, with func(secret string) string) string {
	var b strings.Builder
	done := 0
	for _, m := range p.FindAllStringSubmatchIndex(text, -1) {
		start := m[3]
		if strings.HasPrefix(text[start:], "//") { // what looked like a user is a scheme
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

// Headers hides the values of the headers that carry credentials in HTTP, in a header block.
func Headers(block string) string { return headerPattern().ReplaceAllString(block, "${1}"+Mark) }

// URL hides the password and the query of a URL, even of one that cannot be parsed. A user without
// a password is a token, and is hidden too.
func URL(url string) string {
	start := 0
	if scheme, _, ok := strings.Cut(url, "://"); ok && !strings.ContainsAny(scheme, ":@") {
		start = len(scheme) + len("://")
	}
	if end := strings.LastIndexByte(url, '@'); end >= start {
		start += strings.IndexByte(url[start:end], ':') + 1
		url = url[:start] + urlMark + url[end:]
	}
	if address, _, ok := strings.Cut(url, "?"); ok {
		return address + "?" + urlMark
	}
	return url
}
