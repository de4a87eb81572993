package server

import (
	"fmt"
	"path/filepath"
	"sync/atomic"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
)

// ruleLocator finds the permission that has stopped a consumer's client in the configuration. [I-10]
type ruleLocator struct {
	server *Server
	index  atomic.Pointer[userIndex] // built on first use, and again after a reload
}

// userIndex has the users of one version of the options, by name or nkey.
type userIndex struct {
	options *Options
	users   map[string]configuredUser
}

type configuredUser struct {
	permissions *conf.Permissions
	pos         conf.Pos
}

// locate implements the function of core.Broker.SetRuleLocator. It leaves out the file's directory, because ordinary
// users read the result.
func (l *ruleLocator) locate(g *core.Grant, subj string, isPublish bool) string {
	if g == nil {
		return ""
	}
	if g.Token != nil {
		return g.Token.Rule
	}
	u := l.currentIndex().users[g.User]
	if u.permissions == nil {
		return ""
	}
	rules := u.permissions.Subscribe
	if isPublish {
		rules = u.permissions.Publish
	}
	_, pos := explain.LocateDenial(rules, subj, "", u.pos)
	if pos.Line == 0 || pos.File == "" {
		return ""
	}
	return fmt.Sprintf("%s:%d", filepath.Base(pos.File), pos.Line)
}

func (l *ruleLocator) currentIndex() *userIndex {
	opts := l.server.getOpts()
	if index := l.index.Load(); index != nil && index.options == opts {
		return index
	}
	index := &userIndex{opts, make(map[string]configuredUser)}
	for _, u := range opts.Users {
		index.users[u.Username] = configuredUser{u.Permissions, u.Pos}
	}
	for _, u := range opts.Nkeys {
		index.users[u.Nkey] = configuredUser{u.Permissions, u.Pos}
	}
	l.index.Store(index)
	return index
}
