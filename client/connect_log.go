package client

import (
	"encoding/json"
	"regexp"
	"strings"
	"sync"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/protocol"
)

// jsonMember matches a JSON key and its value, unless the value is an object or an array.
var jsonMember = sync.OnceValue(func() *regexp.Regexp {
	const text = `"(?:[^"\\]|\\.)*"`
	return regexp.MustCompile(`(` + text + `)(\s*:\s*)(` + text + `|[\w.+-]+)`)
})

// redactConnect returns the argument of CONNECT with its credentials hidden. An invalid argument is hidden
// completely, because the credentials in it cannot be located. [C-23]
func redactConnect(arg []byte) string {
	o, err := protocol.ParseConnect(arg, nil)
	if err != nil {
		return redact.Placeholder
	}
	return redact.Keys(jsonMember().ReplaceAllStringFunc(string(arg), func(member string) string {
		m := jsonMember().FindStringSubmatch(member)
		var key string
		if json.Unmarshal([]byte(m[1]), &key) == nil && !isCredential(key, o) {
			return member
		}
		return m[1] + m[2] + `"` + redact.Placeholder + `"`
	}))
}

// isCredential reports whether key names a CONNECT field whose value is secret. For "user", that depends on the value,
// which is taken from o.
func isCredential(key string, o *protocol.Connect) bool {
	// Fold the key's case as encoding/json does when it matches keys to fields.
	switch key = strings.ToLower(strings.ToUpper(key)); key {
	case "jwt", "sig", "proxy_sig":
		return true
	case "nkey", "headers":
		// These names look secret to redact.IsSecretName, but nkey is a public key and headers is a flag.
		return false
	case "user":
		return o.User != o.ShownUser()
	}
	return redact.IsSecretName(key)
}
