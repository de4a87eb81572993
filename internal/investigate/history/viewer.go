package history

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/investigate/disclosure"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
)

// newPeerViewer returns the viewer for the server behind the link c.
func (f *Finder) newPeerViewer(c *core.Conn) *disclosure.Viewer {
	la, outgoing := c.LeafnodeAccess()
	return &disclosure.Viewer{
		MayReceive: c.MaySend, Requests: withoutDomainRule(la.Incoming, &la), Domain: la.Domain, IsRestricted: restrictsUsersSubjects(outgoing),
	}
}

// newOwnViewer returns the viewer for this server, when it asks over the link c.
func (f *Finder) newOwnViewer(c *core.Conn) *disclosure.Viewer {
	la, outgoing := c.LeafnodeAccess()
	v := &disclosure.Viewer{MayReceive: la.Incoming.MayPublish, Domain: f.server.Settings().JetStreamDomain, IsRestricted: restrictsUsersSubjects(la.Incoming)}
	if c.Kind().IsLeafnode() { // a cluster shares its streams, whatever the permissions of its routes
		var userDenies []string
		if p := c.Grant().Permissions; p != nil && !c.Kind().IsSpoke() {
			userDenies = slices.DeleteFunc(slices.Clone(p.Rules().SubscribeDeny), func(rule string) bool { return !subject.Valid(rule) })
		}
		v.Requests = withoutDomainRule(outgoing, &la, userDenies...)
	}
	return v
}

// withoutDomainRule returns the publish rules of a leafnode connection with further denied subjects, and without the
// rule that only keeps two JetStream domains apart. A user's own rule of the same text stays.
func withoutDomainRule(p *access.Permissions, la *core.LeafnodeAccess, denied ...string) *access.Permissions {
	if p == nil {
		return nil
	}
	r := p.Rules()
	deny := slices.Concat(r.PublishDeny, denied)
	if i := slices.Index(deny, api.Prefix+">"); i >= 0 && la.SeparatesAPI {
		deny = slices.Delete(deny, i, i+1)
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
