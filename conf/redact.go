package conf

import "github.com/midge-nats/midge/internal/base/redact"

// shown returns a misplaced value for a message, if it may be shown. A text may be a URL with a
// password, and a map or list may hold any secret.
func shown(n *node) any {
	switch v := n.Value.(type) {
	case string:
		return redact.URL(v)
	case *tree, []*node:
		return kindOf(v)
	}
	return n.Value
}

// shownUser is shown for a value among users, where any text may be a password.
func shownUser(n *node) any {
	if _, ok := n.Value.(string); ok {
		return kindText
	}
	return shown(n)
}

// redactProblems removes anything that looks like a secret from problems, whichever option it was given for: a
// seed in place of a public key, or a key in place of its file's name. [C-23]
func redactProblems(lists ...[]Problem) {
	for _, list := range lists {
		for i := range list {
			list[i].Text, list[i].More = redact.Text(list[i].Text), redact.Text(list[i].More)
		}
	}
}
