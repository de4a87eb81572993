package core

// This file finds what takes the messages on a subject, for the pattern and the lines of their flow. It is on the hot
// path of message handling, but a meter asks only so often.

import (
	"slices"
	"strings"
	"sync"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/meter"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
)

// maxFollowedImports limits the service imports that are followed for one subject.
const maxFollowedImports = maxFrames

// flowMatcher has the result of Account.matchForFlow, and the buffers for it.
type flowMatcher struct {
	meter.Match
	account   *Account
	published []byte
	literal   string // a subscription to the published subject itself that may not be kept, or ""

	leaves  []*sublist.Result[*Subscription]
	remote  []sublist.Key
	imports []importedSubject
	text    []byte // for the subjects that it makes
}

// importedSubject is what a service import publishes in the exporting account.
type importedSubject struct {
	account *Account
	subject []byte
}

var flowMatchers = sync.Pool{New: func() any { return new(flowMatcher) }}

// matchForFlow returns what takes a message that was published on one subject, and that a mapping may have given
// another. The caller must hold no lock, and release the result.
func (a *Account) matchForFlow(published, mapped []byte) *flowMatcher {
	x := flowMatchers.Get().(*flowMatcher)
	x.account, x.published = a, published
	x.imports = append(x.imports, importedSubject{a, mapped})
	for i := 0; i < len(x.imports); i++ {
		x.addInterest(x.imports[i])
	}
	if len(x.Subscriptions) == 0 {
		return x
	}
	x.declare(a.Mappings().FindSource(published))
	x.addFilters()
	if x.literal != "" && x.Declared != x.literal {
		x.declareIfOfStream(mapped)
	}
	x.IsExact = (x.literal != "" && x.Declared != x.literal) || namesStream(published)
	return x
}

// namesStream reports whether subj writes to a bucket or reads from a stream. Its flow has to keep that name,
// although a JetStream domain behind a leafnode connection declares one pattern for all its streams.
func namesStream(subj []byte) bool {
	_, isGet := flows.CutGetPrefix(subj)
	return isGet || subject.HasPrefix(flows.TrimAPIPrefix(subj), "$KV.")
}

func (x *flowMatcher) release() {
	clear(x.Subscriptions)
	clear(x.leaves)
	clear(x.remote)
	clear(x.imports)
	x.Match = meter.Match{Subscriptions: x.Subscriptions[:0]}
	x.account, x.published = nil, nil
	x.literal = ""
	x.imports, x.text = x.imports[:0], x.text[:0]
	flowMatchers.Put(x)
}

// lookUp sets x.leaves and x.remote to the subscriptions of an account that match subj.
func (x *flowMatcher) lookUp(a *Account, subj []byte) {
	clear(x.leaves)
	x.leaves = a.subs.AppendMatches(x.leaves[:0], subj)
	if g := a.broker.gateways; g != nil {
		x.remote = g.AppendInterest(x.remote[:0], a, subj)
	}
}

func (x *flowMatcher) addInterest(at importedSubject) {
	x.lookUp(at.account, at.subject)
	s := meter.Subscription{}
	if at.account != x.account {
		s.Account = at.account.name
	}
	for _, leaf := range x.leaves {
		s.Subject, s.Queue = "", ""
		s.IsConfigured = false
		for _, sub := range leaf.Plain {
			s.Subject = sub.subject
			s.IsConfigured = s.IsConfigured || sub.conn == nil
			if sub.IsServiceImport() {
				x.follow(sub, at)
			}
		}
		x.add(s)
		for _, g := range leaf.Queues {
			s.Subject, s.Queue = g.Members[0].subject, g.Name
			x.add(s)
		}
	}
	for _, key := range x.remote {
		x.add(meter.Subscription{Account: s.Account, Subject: key.Subject, Queue: key.Queue})
	}
}

// follow makes matchForFlow go on behind the service import that has the subscription sub.
func (x *flowMatcher) follow(sub *Subscription, from importedSubject) {
	found, _ := from.account.importsBySub.Load(sub)
	im, _ := found.(*ServiceImport)
	if im == nil || len(x.imports) > maxFollowedImports {
		return
	}
	subj := from.subject
	if im.toRemote != nil {
		start := len(x.text)
		x.text = im.toRemote.Append(x.text, subj)
		subj = x.text[start:]
	}
	x.imports = append(x.imports, importedSubject{im.From, subj})
}

func (x *flowMatcher) add(s meter.Subscription) {
	switch {
	case s.Subject == "":
		return
	case s.IsConfigured || flows.IsKept(s.Subject, s.Queue):
		x.declare(s.Subject)
	case s.Subject == string(x.published):
		x.literal = s.Subject
	}
	x.Subscriptions = append(x.Subscriptions, s)
}

// declare offers a pattern. It has only words of the published subject, so it reveals nothing of another account.
func (x *flowMatcher) declare(pattern string) {
	isBetter := x.Declared == "" || subject.IsMoreSpecific(pattern, x.Declared)
	if isBetter && flows.HasWord(pattern) && subject.Matches(x.published, pattern) {
		x.Declared = pattern
	}
}

// addFilters offers the filters of the consumers; see flows.FilterPrefix.
func (x *flowMatcher) addFilters() {
	start := len(x.text)
	x.text = append(append(x.text, flows.FilterPrefix...), x.published...)
	x.lookUp(x.account, x.text[start:])
	declare := func(subj string) {
		if filter, isFilter := strings.CutPrefix(subj, flows.FilterPrefix); isFilter {
			x.declare(filter)
		}
	}
	for _, leaf := range x.leaves {
		if len(leaf.Plain) > 0 {
			declare(leaf.Plain[0].subject)
		}
	}
	for _, key := range x.remote {
		declare(key.Subject)
	}
}

// declareIfOfStream offers x.literal if it is the subscription of a stream on another server.
func (x *flowMatcher) declareIfOfStream(subj []byte) {
	streams := x.account.broker.streams.Load()
	if streams == nil {
		return
	}
	if s := (*streams).Lookup(x.account, subj); s == nil || !slices.Contains(s.Subjects, x.literal) {
		return
	}
	x.declare(x.literal)
	for i := range x.Subscriptions {
		s := &x.Subscriptions[i]
		s.IsConfigured = s.IsConfigured || s.Subject == x.literal
	}
}
