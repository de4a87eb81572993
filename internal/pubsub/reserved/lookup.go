package reserved

// This file is on the hot path of message handling.

import (
	"bytes"
	"iter"
	"slices"
	"strings"
)

// node is a node of the tree of the table's patterns, which has one level for each token.
type node struct {
	token    string
	literals []*node
	wildcard *node  // the child for "*"
	exact    *Entry // the entry whose pattern ends here
	rest     *Entry // the entry whose pattern continues with ">"
	// hasPlainPattern is true if a pattern that continues with a child of the node has no "$" from that child on.
	hasPlainPattern bool
}

var root = buildTree()

func buildTree() *node {
	top := new(node)
	for i := range table {
		n := top
		pattern, hasRest := strings.CutSuffix(table[i].Pattern, ".>")
		for pattern != "" {
			n.hasPlainPattern = n.hasPlainPattern || !strings.Contains(pattern, "$")
			var token string
			token, pattern, _ = strings.Cut(pattern, ".")
			n = n.ensureChild(token)
		}
		if hasRest {
			n.rest = &table[i]
		} else {
			n.exact = &table[i]
		}
	}
	return top
}

func (n *node) ensureChild(token string) *node {
	if token == "*" {
		if n.wildcard == nil {
			n.wildcard = new(node)
		}
		return n.wildcard
	}
	if i := slices.IndexFunc(n.literals, func(c *node) bool { return c.token == token }); i >= 0 {
		return n.literals[i]
	}
	child := &node{token: token}
	n.literals = append(n.literals, child)
	return child
}

// find returns the most specific entry below n for the tokens s, or nil.
func (n *node) find(s []byte) (e *Entry) {
	end := bytes.IndexByte(s, '.')
	if end < 0 {
		end = len(s)
	}
	for _, child := range n.literals {
		if child.token == string(s[:end]) {
			e = child.findAfter(s, end)
			break
		}
	}
	// An ordinary entry must not hide a reserved one: "$JS.EVENT.API.INFO" is a request if a domain is named EVENT.
	if n.wildcard != nil && (e == nil || e.Class == Ordinary) {
		if other := n.wildcard.findAfter(s, end); other != nil {
			e = other
		}
	}
	if e == nil {
		return n.rest
	}
	return e
}

// findAfter is like find, for the tokens that follow s[:end], which n has matched.
func (n *node) findAfter(s []byte, end int) *Entry {
	switch {
	case end == len(s):
		return n.exact
	case len(n.literals) == 0 && n.wildcard == nil:
		return n.rest
	case !n.hasPlainPattern && bytes.IndexByte(s[end:], '$') < 0: // spares ordinary acknowledgements the search
		return n.rest
	}
	return n.find(s[end+1:])
}

// unlisted is the entry of the subjects that the table does not list.
var unlisted Entry

// systemInboxes is the entry of the reply subjects of servers, other than those of login requests.
var systemInboxes = root.find([]byte("$SYS._INBOX.x"))

// MayBeListed is a quick check of whether the table could restrict s. It returns false for nearly all subjects,
// including inboxes.
func MayBeListed[S ~string | ~[]byte](s S) bool {
	return len(s) > len("_R_.") && (s[0] == '$' || (s[0] == '_' && s[1] != 'I'))
}

// Lookup returns the entry for the subject s in the system account or in another one. If there is none, it returns an
// entry of the class Ordinary with an empty pattern. A wildcard in s counts as a literal token. The caller must not
// modify the result.
func Lookup(s []byte, inSystem bool) *Entry {
	e := root.find(s)
	switch {
	case e == nil, e.SystemOnly && !inSystem:
		return &unlisted
	case e.IsLogin && inSystem && e.Class == Ordinary && !bytes.HasPrefix(s, []byte(LoginInboxPrefix)):
		return systemInboxes
	}
	return e
}

// PrivatePrefix returns e.Private if that applies to the system account or to another one, and "" otherwise.
func (e *Entry) PrivatePrefix(inSystem bool) string {
	if e.PrivateInSystemOnly && !inSystem {
		return ""
	}
	return e.Private
}

// Carried returns the subject that s carries, and the entry of s. It returns nil if s carries none; see Entry.Carries.
func Carried(s []byte) (carried []byte, e *Entry) {
	if len(s) == 0 || s[0] != '$' {
		return nil, nil
	}
	e = Lookup(s, false)
	if !e.Carries {
		return nil, nil
	}
	for range strings.Count(e.Pattern, ".") {
		s = s[bytes.IndexByte(s, '.')+1:]
	}
	return s, e
}

// IsStream reports whether the table names the stream, which may then publish to subjects of the class StateResponse.
func IsStream(name string) bool {
	return strings.HasPrefix(name, "$") && slices.Contains(streams, name)
}

var streams = listStreams(table)

func listStreams(entries []Entry) (names []string) {
	for _, e := range entries {
		if e.Stream != "" && !slices.Contains(names, e.Stream) {
			names = append(names, e.Stream)
		}
	}
	return names
}

// All returns the entries of the table.
func All() iter.Seq[Entry] { return slices.Values(table) }
