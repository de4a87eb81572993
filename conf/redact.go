package conf

import "github.com/midge-nats/midge/internal/base/redact"

// redactedValue returns the value of n in a form that is safe to include in an error message. A string is redacted in
// case it is a URL with a password. A map or list may contain any secret, so only a description of its type is
// returned.
func redactedValue(n *node) any {
	switch v := n.Value.(type) {
	case string:
		return redact.URL(v)
	case *tree, []*node:
		return valueKindName(v)
	}
	return n.Value
}

// redactedUserValue is like redactedValue, for an invalid entry of a users list. Any string in that list may be a
// password, so for a string it returns only a description of the type.
func redactedUserValue(n *node) any {
	if _, ok := n.Value.(string); ok {
		return kindText
	}
	return redactedValue(n)
}

// redactProblems removes anything that looks like a secret from the texts of the problems. It does so for all options,
// not only the secret ones, because users put secrets in the wrong place by mistake: a seed instead of a public key, or
// a private key instead of the name of its file. [C-23]
func redactProblems(lists ...[]Problem) {
	for _, list := range lists {
		for i := range list {
			list[i].Text, list[i].More = redact.Text(list[i].Text), redact.Text(list[i].More)
		}
	}
}
