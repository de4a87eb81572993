package conformance

import (
	"encoding/base64"
	"regexp"
	"strings"
	"text/template"
)

// templateAction matches a template action in a scenario's string. It does not match subject transforms, such as
// {{wildcard(1)}}, which are meant for the server.
var templateAction = regexp.MustCompile("\\{\\{(\\.|`|(key|seed|jwt|cid|rep|sig|sigstd|slice) )")

// expandTemplate renders a string of scenario.json, if it is a template.
func (r *scenarioRun) expandTemplate(text string) string { return r.expandTemplateFor(text, nil) }

// expandTemplateFor is like expandTemplate, for text that a raw connection sends. The template may sign that
// connection's nonce.
func (r *scenarioRun) expandTemplateFor(text string, sender *client) string {
	if !templateAction.MatchString(text) {
		return text
	}
	return r.render(text, sender)
}

func (r *scenarioRun) render(text string, sender *client) string {
	signNonce := func(key string) []byte {
		signature, err := sign(r.deriveNKey(key).seed, sender.serverInfo().Nonce)
		r.check(err)
		return signature
	}
	parsed, err := template.New("").Option("missingkey=error").Funcs(template.FuncMap{
		"key":    func(name string) string { return r.deriveNKey(name).public },
		"seed":   func(name string) string { return r.deriveNKey(name).seed },
		"jwt":    r.signedJWT,
		"rep":    strings.Repeat,
		"cid":    func(id string) uint64 { return r.conn(id).serverInfo().ClientID },
		"sig":    func(key string) string { return base64.RawURLEncoding.EncodeToString(signNonce(key)) },
		"sigstd": func(key string) string { return base64.StdEncoding.EncodeToString(signNonce(key)) },
	}).Parse(text)
	r.check(err)
	var rendered strings.Builder
	r.check(parsed.Execute(&rendered, r.variables))
	return rendered.String()
}
