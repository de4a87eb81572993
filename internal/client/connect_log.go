package client

import (
	"encoding/json"
	"regexp"
	"strings"
	"sync"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// jsonMember matches a JSON key and its value, unless the value is an object or an array.
var jsonMember = sync.OnceValue(func() *regexp.Regexp {
	const text = `"(?:[^"\\]|\\.)*"`
	return regexp.MustCompile(`(` + text + `)(\s*:\s*)(` + text + `|[\w.+-]+)`)
})

// redactConnect returns the argument of CONNECT with its credentials hidden. An invalid argument is hidden
// completely, because the credentials in it cannot be located. [C-23]
func redactConnect(b *core.Broker, arg []byte) string {
	o, err := protocol.ParseConnect(arg, nil)
	if err != nil {
		return redact.Placeholder
	}
	return redact.Keys(jsonMember().ReplaceAllStringFunc(string(arg), func(member string) string {
		m := jsonMember().FindStringSubmatch(member)
		var key string
		if json.Unmarshal([]byte(m[1]), &key) == nil && !isCredential(b, key, o) {
			return member
		}
		return m[1] + m[2] + `"` + redact.Placeholder + `"`
	}))
}

// isCredential reports whether key names a CONNECT field whose value is secret. For a name, that depends on the value,
// which is taken from o.
func isCredential(b *core.Broker, key string, o *protocol.Connect) bool {
	// Fold the key's case as encoding/json does when it matches keys to fields.
	key = strings.ToLower(strings.ToUpper(key))
	switch key {
	case "jwt", "sig", "proxy_sig":
		return true
	case "headers": // looks secret to redact.IsSecretName, but is a flag
		return false
	case "user":
		return o.User != b.ShownUser(o)
	}
	if name, ok := map[string]string{"name": o.Name, "lang": o.Lang, "version": o.Version, "nkey": o.NKey}[key]; ok {
		return name != b.ShownName(name, o)
	}
	return redact.IsSecretName(key)
}
