package conf

import (
	"cmp"
	"strings"
)

// places has the positions of options in the file by their paths, such as
// "cluster.tls.verify", for the checks that run after flags and programs have changed
// the options.
type places map[string]Pos

// usualNames has the name in a path for the other names of an option.
var usualNames = map[string]string{
	"ws": "websocket", "leaf": "leafnodes", "pass": "password", "username": "user", "first": "handshake_first", "immediate": "handshake_first",
	"account_resolver": "resolver", "accounts_resolver": "resolver", "auth_hook": "auth_callout",
	"permissions": "default_permissions", "default_permission": "default_permissions",
}

// placesDepth is the number of names in the longest path that is looked up.
const placesDepth = 3

// add adds the fields of t, whose paths begin with prefix, and those below them.
func (p places) add(prefix string, t *tree, depth int) {
	for _, f := range t.Last() {
		key := strings.ToLower(f.Key)
		path := prefix + cmp.Or(usualNames[key], key)
		p[path] = Pos(f.Pos)
		if below, ok := f.Node.Value.(*tree); ok && depth > 1 && path != "accounts" && path != "resolver_preload" {
			p.add(path+".", below, depth-1)
		}
	}
}
