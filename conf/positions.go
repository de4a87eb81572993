package conf

import (
	"cmp"
	"strings"
)

// optionPositions maps the path of an option, such as "cluster.tls.verify", to its position in the configuration file.
// Some checks run only after the file has been decoded and the flags have been applied. They use this map to report
// where an option was set.
type optionPositions map[string]Pos

// canonicalNames maps the aliases of options to the canonical names that option paths use.
var canonicalNames = map[string]string{
	"ws": "websocket", "leaf": "leafnodes", "pass": "password", "username": "user", "first": "handshake_first", "immediate": "handshake_first",
	"account_resolver": "resolver", "accounts_resolver": "resolver", "auth_hook": "auth_callout",
	"permissions": "default_permissions", "default_permission": "default_permissions",
}

// maxOptionPathDepth is how many levels of nested options have their positions recorded. No check looks up a path
// with more parts than "cluster.tls.verify".
const maxOptionPathDepth = 3

// add records the positions of the fields of t and of its nested fields. The depth argument limits the number of
// levels. The prefix argument is the path of t, including the trailing dot.
func (p optionPositions) add(prefix string, t *tree, depth int) {
	for _, f := range t.EffectiveFields() {
		key := strings.ToLower(f.Key)
		path := prefix + cmp.Or(canonicalNames[key], key)
		p[path] = Pos(f.Pos)
		if below, ok := f.Node.Value.(*tree); ok && depth > 1 && path != "accounts" && path != "resolver_preload" {
			p.add(path+".", below, depth-1)
		}
	}
}
