package conf

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// optionPositions maps the path of an option, such as "cluster.tls.verify", to its position in the configuration file.
// Some checks run only after the file has been decoded and the flags have been applied. They use this map to report
// where an option was set.
type optionPositions map[string]Pos

// canonicalNames maps the aliases of options to the canonical names that option paths use.
var canonicalNames = map[string]string{
	"authentication": "authorization",
	"ws":             "websocket", "leaf": "leafnodes", "pass": "password", "username": "user", "first": "handshake_first", "immediate": "handshake_first",
	"account_resolver": "resolver", "accounts_resolver": "resolver", "auth_hook": "auth_callout",
	"permissions": "default_permissions", "default_permission": "default_permissions",
	"max_conn":    "max_connections",
	"deny_import": "deny_imports", "deny_export": "deny_exports",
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
		listsAccounts := path == "accounts" || path == "resolver_preload"
		if below, ok := f.Node.Value.(*tree); ok && depth > 1 && !listsAccounts {
			p.add(path+".", below, depth-1)
		}
		if list, ok := f.Node.Value.([]*node); ok && path == remotesPath {
			for i, n := range list {
				if remote, ok := n.Value.(*tree); ok {
					p.add(path+"."+strconv.Itoa(i)+".", remote, 1)
				}
			}
		}
	}
}

// remotesPath is the path of the list of leafnode remotes. The path of a remote ends in its index.
const remotesPath = "leafnodes.remotes"

// RemotePos returns where the configuration file sets an option of the leafnode remote r, such as "deny_exports". It
// returns the zero Pos if the file does not.
func (o *Options) RemotePos(r *RemoteLeafOpts, option string) Pos {
	if r == nil {
		return Pos{}
	}
	return o.remotePos(slices.IndexFunc(o.LeafNode.Remotes, r.Same), option)
}

func (o *Options) remotePos(index int, option string) Pos {
	return o.positions[remotesPath+"."+strconv.Itoa(index)+"."+option]
}
