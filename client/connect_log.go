package client

import (
	"encoding/json"
	"regexp"
	"strings"
	"sync"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/protocol"
)

// jsonMember matches a key and its value, unless that is an object or array.
var jsonMember = sync.OnceValue(func() *regexp.Regexp {
	const text = `"(?:[^"\\]|\\.)*"`
	return regexp.MustCompile(`(` + text + `)(\s*:\s*)(` + text + `|[\w.+-]+)`)
})

// redactConnect returns the argument of CONNECT without its credentials. Nothing is shown of an
// invalid one, in which they cannot be told from the rest. [C-23]
func redactConnect(arg []byte) string {
	o, err := protocol.ParseConnect(arg, nil)
	if err != nil {
		return redact.Mark
	}
	return redact.Keys(jsonMember().ReplaceAllStringFunc(string(arg), func(member string) string {
		m := jsonMember().FindStringSubmatch(member)
		var key string
		if json.Unmarshal([]byte(m[1]), &key) == nil && !isCredential(key, o) {
			return member
		}
		return m[1] + m[2] + `"` + redact.Mark + `"`
	}))
}

// isCredential reports whether the value of a key of CONNECT is secret.
func isCredential(key string, o *protocol.Connect) bool {
	switch key = strings.ToLower(strings.ToUpper(key)); key { // as encoding/json folds keys
	case "jwt", "sig", "proxy_sig":
		return true
	case "nkey", "headers":
		return false // a public key, and a flag
	case "user":
		return o.User != o.ShownUser()
	}
	return redact.SecretName(key)
}
