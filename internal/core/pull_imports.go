package core

// This file recognizes the pull requests whose subjects an import renames. It is on the hot path of requests. [JC-161]

import (
	"bytes"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// isPullSubject reports whether a request on subj is a pull, in the account or behind one of its service imports.
func (a *Account) isPullSubject(subj []byte) bool {
	if len(subj) > len(pullmsg.Infix) && bytes.Contains(subj, []byte(pullmsg.Infix)) {
		return true
	}
	if imports := a.pullImports.Load(); imports != nil {
		for _, im := range *imports {
			if subject.Matches(subj, im.Local) && im.leadsToPull(subj) {
				return true
			}
		}
	}
	return false
}

// leadsToPull reports whether the import turns subj, which matches Local, into the subject of a pull.
func (im *ServiceImport) leadsToPull(subj []byte) bool {
	return strings.Contains(im.Subject, pullmsg.Infix) || bytes.Contains(im.toRemote.Append(nil, subj), []byte(pullmsg.Infix))
}

// setPullImports records the imports that may rename a pull subject. isPullSubject has to check only those.
func (a *Account) setPullImports(all []*ServiceImport) {
	var selected []*ServiceImport
	for _, im := range all {
		isForConsumers := im.toRemote != nil && strings.Contains(im.Subject, ".CONSUMER.")
		if isForConsumers && !strings.Contains(im.Local, pullmsg.Infix) {
			selected = append(selected, im)
		}
	}
	if selected == nil {
		a.pullImports.Store(nil)
		return
	}
	a.pullImports.Store(&selected)
}
