package history

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
)

// newPeerViewer returns the viewer for the server behind the link c.
func (f *Finder) newPeerViewer(c *core.Conn) *disclosure.Viewer {
	la, outgoing := c.LeafnodeAccess()
	return &disclosure.Viewer{
		MayReceive: c.MaySend, Requests: withoutDomainRule(la.Incoming, &la), Domain: la.Domain, IsRestricted: restrictsUsersSubjects(outgoing),
		MayReceiveAll: func(s string) bool { return carriesAll(outgoing, s) && !deniesSubscriber(c, s) },
	}
}

// newOwnViewer returns the viewer for this server, when it asks over the link c.
func (f *Finder) newOwnViewer(c *core.Conn) *disclosure.Viewer {
	la, outgoing := c.LeafnodeAccess()
	v := &disclosure.Viewer{MayReceive: la.Incoming.MayPublish, Domain: f.server.Settings().JetStreamDomain, IsRestricted: restrictsUsersSubjects(la.Incoming)}
	v.MayReceiveAll = func(s string) bool { return carriesAll(la.Incoming, s) }
	if c.Kind().IsLeafnode() { // a cluster shares its streams, whatever the permissions of its routes
		var userDenies []string
		if p := c.Grant().Permissions; p != nil && !c.Kind().IsSpoke() {
			userDenies = slices.DeleteFunc(slices.Clone(p.Rules().SubscribeDeny), func(rule string) bool { return !subject.Valid(rule) })
		}
		v.Requests = withoutDomainRule(outgoing, &la, userDenies...)
	}
	return v
}

// carriesAll reports whether the publish rules of a link, which may be nil, allow all that a pattern of flows matches.
func carriesAll(p *access.Permissions, pattern string) bool {
	if p == nil {
		return true
	}
	r := p.Rules()
	covers := func(allowed string) bool { return subject.IsSubset(pattern, allowed) }
	return (len(r.PublishAllow) == 0 || slices.ContainsFunc(r.PublishAllow, covers)) && !deniesSome(r.PublishDeny, pattern)
}

// deniesSubscriber reports whether the user of a link may not receive some of what a pattern of flows matches.
func deniesSubscriber(c *core.Conn, pattern string) bool {
	g := c.Grant()
	return g != nil && g.Permissions != nil && deniesSome(g.Permissions.Rules().SubscribeDeny, pattern)
}

// deniesSome reports whether a link's rule without a queue group denies some of what a pattern of flows matches. A
// token such as $KV never folds, so the rules that keep JetStream domains apart do not hide "*.temp".
func deniesSome(rules []string, pattern string) bool {
	return slices.ContainsFunc(rules, func(rule string) bool {
		return subject.Valid(rule) && subject.Overlaps(pattern, rule) && (pattern[0] == '$' || flows.FoldSubject(rule)[0] != '$')
	})
}

// withoutDomainRule returns the publish rules of a leafnode connection with further denied subjects, and without the
// rule that only keeps two JetStream domains apart.
func withoutDomainRule(p *access.Permissions, la *core.LeafnodeAccess, denied ...string) *access.Permissions {
	if p == nil {
		return nil
	}
	r := p.Rules()
	deny := slices.Concat(r.PublishDeny, denied)
	if la.SeparatesAPI {
		deny = disclosure.WithoutDomainRule(deny)
	}
	own, err := access.NewPermissions(access.Rules{PublishAllow: r.PublishAllow, PublishDeny: deny, Responses: r.Responses})
	if err != nil {
		return p
	}
	return own
}

// restrictsUsersSubjects reports whether a link's publish rules go beyond the servers' own subjects.
func restrictsUsersSubjects(p *access.Permissions) bool {
	return p != nil && (len(p.Rules().PublishAllow) > 0 ||
		slices.ContainsFunc(p.Rules().PublishDeny, func(rule string) bool { return !strings.HasPrefix(rule, "$") }))
}

// isPrivate reports whether only servers receive the messages on subj, so that no client may subscribe to it. [P-32]
func isPrivate(subj string, inSystem bool) bool {
	if !reserved.MayBeListed(subj) {
		return false
	}
	e := reserved.Lookup(core.TrimAllGatewayPrefixes([]byte(subj)), inSystem)
	return e.PrivatePrefix(inSystem) != "" || e.IsLogin
}
