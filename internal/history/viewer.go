package history

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
)

// viewer is somebody to whom records are shown: a client, or the server on one side of a link. [I-3]
type viewer struct {
	// mayReceive reports whether the viewer could have received a message on the subject.
	mayReceive func(subject []byte) bool
	// requests decides which API requests the viewer may send, and domain is the JetStream domain in which they need no prefix.
	requests *access.Permissions
	domain   string

	isRestricted bool // the viewer is a link with permissions
	hidesID      bool
}

func newClientViewer(p *access.Permissions, domain string) *viewer {
	return &viewer{
		mayReceive: func(s []byte) bool { return p == nil || (p.MaySubscribe(string(s), "") && p.MayReceive(s, "")) },
		requests:   p, domain: domain,
	}
}

// newPeerViewer returns the viewer for the server behind the link c.
func (f *Finder) newPeerViewer(c *core.Conn) *viewer {
	la, outgoing := c.LeafnodeAccess()
	return &viewer{
		mayReceive: c.MaySend, requests: withoutDomainRule(la.Incoming, &la), domain: la.Domain, isRestricted: restrictsUsersSubjects(outgoing),
	}
}

// newOwnViewer returns the viewer for this server, when it asks over the link c.
func (f *Finder) newOwnViewer(c *core.Conn) *viewer {
	la, outgoing := c.LeafnodeAccess()
	v := &viewer{mayReceive: la.Incoming.MayPublish, domain: f.server.Settings().JetStreamDomain, isRestricted: restrictsUsersSubjects(la.Incoming)}
	if c.Kind().IsLeafnode() { // a cluster shares its streams, whatever the permissions of its routes
		var userDenies []string
		if p := c.Grant().Permissions; p != nil && !c.Kind().IsSpoke() {
			userDenies = slices.DeleteFunc(slices.Clone(p.Rules().SubscribeDeny), func(rule string) bool { return !subject.Valid(rule) })
		}
		v.requests = withoutDomainRule(outgoing, &la, userDenies...)
	}
	return v
}

// newRedactingViewer returns a viewer who sees all but the headers that the option redact lists. [D-12]
func newRedactingViewer(redact []string) *viewer {
	return &viewer{mayReceive: func([]byte) bool { return true }, hidesID: slices.ContainsFunc(redact, coversIDHeader)}
}

// withoutDomainRule returns the publish rules of a leafnode connection with further denied subjects, and without the rule that
// only keeps two JetStream domains apart. A user's own rule of the same text stays.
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

// apiSubject returns the subject of an API request to the given JetStream domain, or without one.
func apiSubject(domain, name string) string {
	if domain == "" {
		return api.Prefix + name
	}
	return "$JS." + domain + ".API." + name
}

// denies reports whether a deny rule of p covers publishing to subj.
func denies(p *access.Permissions, subj string) bool {
	return p != nil && slices.ContainsFunc(p.Rules().PublishDeny, func(rule string) bool { return subject.Matches(subj, rule) })
}

// mayRequest reports whether the viewer may send the named request to a JetStream domain. The request has two subjects, with
// and without the domain. Neither may be denied, and the one that leads there has to be allowed.
func (v *viewer) mayRequest(domain, name string) bool {
	plain, prefixed := apiSubject("", name), apiSubject(domain, name)
	if denies(v.requests, plain) || denies(v.requests, prefixed) {
		return false
	}
	return v.requests.MayPublish([]byte(prefixed)) || (domain == v.domain && v.requests.MayPublish([]byte(plain)))
}

// mayAsk reports whether the viewer may search a server of the given JetStream domain. Either subject will do.
func (v *viewer) mayAsk(domain string) bool {
	inDomain := viewer{requests: v.requests, domain: domain}
	return inDomain.mayRequest(domain, drops.FindRequest)
}

// filter removes from a what the viewer may not see.
func (v *viewer) filter(a *drops.Answer, q *drops.Query) {
	removeHidden(a, func(e *drops.Entry) bool { return v.admit(e, q) })
	a.Restricted = a.Restricted || v.isRestricted || (v.hidesID && q.ID != "")
}

// removeHidden keeps the records of a for which admit, which may change them, returns true. If it removes one, the further
// records may all be hidden too, and More would reveal them.
func removeHidden(a *drops.Answer, admit func(*drops.Entry) bool) {
	kept := a.Drops[:0]
	for _, e := range a.Drops {
		if admit(&e) {
			kept = append(kept, e)
		}
	}
	a.Drops, a.More = kept, a.More && len(kept) == len(a.Drops)
}

// admit removes from e what the viewer may not see, and reports whether to show the rest. The rest must still match q, or its
// presence in the answer would reveal the removed parts.
func (v *viewer) admit(e *drops.Entry, q *drops.Query) bool {
	switch isHidden := !v.maySeeSubject(e.Subject) || !v.maySeeSubject(e.StoredSubject) || !v.mayReadStream(e); {
	case isHidden && q.Stream == "": // the rest is of use only to somebody who asks by stream and sequence
		return false
	case isHidden:
		e.Subject, e.StoredSubject, e.ID, e.TraceID, e.Detail = "", "", "", "", "" // a stream's error may quote the others
		e.Mapping = nil
		// A consumer's filter would reveal the subject, and a delivery's receiver the consumer.
		if e.Consumer != "" {
			e.Consumer, e.To = "", &drops.Party{Kind: "Stream", Name: e.Stream}
		}
	case v.hidesID:
		e.ID, e.Detail = "", ""
	}
	if !v.maySeeSubject(e.OriginalSubject()) {
		e.Mapping = new(drops.Renaming)
	}
	return q.Matches(&e.Record)
}

// maySeeSubject reports whether the viewer could have received a message on s, and on the subject that s carries. No permission
// can be checked against a truncated subject.
func (v *viewer) maySeeSubject(s string) bool {
	carried, _ := reserved.Carried([]byte(s))
	return s == "" || (len(s) < drops.MaxSubjectBytes && v.mayReceive([]byte(s)) && (len(carried) == 0 || v.mayReceive(carried)))
}

// mayReadStream reports whether e is about no stream, or about one whose messages the viewer may get.
func (v *viewer) mayReadStream(e *drops.Entry) bool {
	stream := e.Stream
	if stream == "" && e.To != nil && e.To.Kind == "Stream" {
		stream = e.To.Name
	}
	return stream == "" || v.mayRequest(e.Domain, "STREAM.MSG.GET."+stream)
}

// isPrivate reports whether only servers receive the messages on subj, so that no client may subscribe to it. [P-32]
func isPrivate(subj string, inSystem bool) bool {
	return reserved.MayBeListed(subj) && reserved.Lookup(core.TrimAllGatewayPrefixes([]byte(subj)), inSystem).PrivatePrefix(inSystem) != ""
}

// coversIDHeader reports whether an entry of the option redact covers Nats-Msg-Id. The traceparent is never redacted.
func coversIDHeader(pattern string) bool {
	name, isPrefix := strings.CutSuffix(strings.ToLower(pattern), "*")
	id := strings.ToLower(drops.IDHeader)
	return name == id || (isPrefix && strings.HasPrefix(id, name))
}
