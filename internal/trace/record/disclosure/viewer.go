package disclosure

import (
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

// Viewer is somebody to whom the records of drops are shown: a client, or the server on one side of a link.
type Viewer struct {
	// MayReceive reports whether the viewer could have received a message on the subject.
	MayReceive func(subject []byte) bool
	// MayReceiveAll reports whether no subject that the pattern matches is kept from the viewer.
	MayReceiveAll func(pattern string) bool
	// Requests decides which API requests the viewer may send, and Domain is the JetStream domain in which they need no
	// prefix.
	Requests *access.Permissions
	Domain   string
	// User is the user of a client.
	User string
	// IsRestricted is set if the viewer is a link with permissions.
	IsRestricted bool

	hidesID bool
}

// NewClientViewer returns the viewer for a client of the user with the permissions p, which may be nil, on a server of
// the given JetStream domain.
func NewClientViewer(user string, p *access.Permissions, domain string) *Viewer {
	return &Viewer{
		MayReceive:    func(s []byte) bool { return p == nil || (p.MaySubscribe(string(s), "") && p.MayReceive(s, "")) },
		MayReceiveAll: func(s string) bool { return p.MaySubscribe(s, "") && !p.NeedsDeliveryCheck(s, "") },
		Requests:      p, Domain: domain, User: user,
	}
}

const apiPrefix = protocol.StreamPrefix + "API."

// apiSubject returns the subject of an API request to the given JetStream domain, or without one.
func apiSubject(domain, name string) string {
	if domain == "" {
		return apiPrefix + name
	}
	return "$JS." + domain + ".API." + name
}

// mayRequest reports whether the viewer may send the named request to a JetStream domain. The request has two subjects,
// with and without the domain. Neither may be denied, and the one that leads there has to be allowed.
func (v *Viewer) mayRequest(domain, name string) bool {
	plain, prefixed := apiSubject("", name), apiSubject(domain, name)
	if v.Requests.DeniesPublish([]byte(plain)) || v.Requests.DeniesPublish([]byte(prefixed)) {
		return false
	}
	return v.Requests.MayPublish([]byte(prefixed)) || (domain == v.Domain && v.Requests.MayPublish([]byte(plain)))
}

// MayAsk reports whether the viewer may search a server of the given JetStream domain. Either subject will do.
func (v *Viewer) MayAsk(domain string) bool {
	inDomain := Viewer{Requests: v.Requests, Domain: domain}
	return inDomain.mayRequest(domain, drops.FindRequest)
}

// Filter removes from a what the viewer may not see.
func (v *Viewer) Filter(a *drops.Answer, q *drops.Query) {
	removeHidden(a, func(e *drops.Entry) bool { return v.Admit(e, q) })
	if !v.MaySeeSubject(q.Subject) {
		a.Absence = drops.Absence{}
	}
	if s := a.Absence.Subscriber; s != nil {
		s.Party = *v.asAsker().ShowParty(&s.Party)
	}
	if !v.MaySeeSubject(a.Absence.Similar) {
		a.Absence.Similar = ""
	}
	a.Restricted = a.Restricted || (v.IsRestricted && v.MayMiss(q)) || (v.hidesID && q.ID != "")
}

// MayMiss reports whether the permissions of a viewer that has some may hide records from q. It does not depend on
// whether there are any. [I-53]
func (v *Viewer) MayMiss(q *drops.Query) bool {
	switch {
	case !q.Narrow || q.Subject == "":
		return true
	case q.Stream != "" && !v.mayRequest(q.Domain, "STREAM.MSG.GET."+q.Stream):
		return true
	case q.Stream == "" && q.ID == "" && !mayListUsers(v.Requests): // the denied publishes of other users
		return true
	case subject.HasWildcard(q.Subject):
		return !v.MayReceiveAll(q.Subject)
	}
	return !v.MaySeeSubject(q.Subject)
}

// removeHidden keeps the records of a for which admit, which may change them, returns true. If it removes one, the
// further records may all be hidden too, and More would reveal them.
func removeHidden(a *drops.Answer, admit func(*drops.Entry) bool) {
	kept := a.Drops[:0]
	for _, e := range a.Drops {
		if admit(&e) {
			kept = append(kept, e)
		}
	}
	a.Drops, a.More = kept, a.More && len(kept) == len(a.Drops)
}

// Admit removes from e what the viewer may not see, and reports whether to show the rest. The rest must still match q,
// or its presence in the answer would reveal the removed parts.
func (v *Viewer) Admit(e *drops.Entry, q *drops.Query) bool {
	asker := v.asAsker()
	if isDeniedPublish(e) && !asker.MayListUsers && e.From.User != v.User { // no subscriber would have got it
		return false
	}
	e.From, e.To = asker.ShowParty(e.From), asker.ShowParty(e.To)
	if !v.MaySeeSubject(e.Subject) || !v.MaySeeSubject(e.StoredSubject) || !v.mayReadStream(e) {
		// What remains is the state of a message, for those who could ask its stream about it.
		if q.Seq == 0 || !v.mayRequest(e.Domain, findRequest+e.Stream) {
			return false
		}
		removeContent(e)
	}
	if v.hidesID {
		e.ID = ""
		e.RemoveDetail() // it may quote a header
	}
	if !v.MaySeeSubject(e.OriginalSubject()) {
		e.Mapping = new(drops.Renaming)
	}
	return q.Matches(e)
}

// asAsker returns the viewer as an Asker, for the rule about users.
func (v *Viewer) asAsker() Asker { return Asker{MayListUsers: mayListUsers(v.Requests), User: v.User} }

// isDeniedPublish reports whether e is about a message that a client was not allowed to publish.
func isDeniedPublish(e *drops.Entry) bool {
	isDenied := e.Reason == drops.PublishDenied.String() || e.Reason == drops.TraceDenied.String()
	return isDenied && e.From != nil && e.From.Kind == "Client" && e.To == nil
}

// removeContent leaves of e only what a viewer sees who may not read the message. A consumer would reveal the subject
// by its filter, and a delivery's receiver would reveal the consumer.
func removeContent(e *drops.Entry) {
	e.Record = drops.Record{
		Time: e.Time, Messages: e.Messages, Stream: e.Stream, Seq: e.Seq, FirstSeq: e.FirstSeq, FiredSeq: e.FiredSeq, Detail: e.Detail,
		IsLateAck: e.IsLateAck, To: &drops.Party{Kind: "Stream", Name: e.Stream},
	}
	e.RemoveDetail()
}

// MaySeeSubject reports whether the viewer could have received a message on s, and on the subject that s carries. No
// permission can be checked against a truncated subject.
func (v *Viewer) MaySeeSubject(s string) bool {
	carried, _ := reserved.Carried([]byte(s))
	return s == "" || (len(s) < drops.MaxSubjectBytes && v.MayReceive([]byte(s)) && (len(carried) == 0 || v.MayReceive(carried)))
}

// mayReadStream reports whether e is about no stream, or about one whose messages the viewer may get.
func (v *Viewer) mayReadStream(e *drops.Entry) bool {
	stream := e.Stream
	if stream == "" && e.To != nil && e.To.Kind == "Stream" {
		stream = e.To.Name
	}
	return stream == "" || v.mayRequest(e.Domain, "STREAM.MSG.GET."+stream)
}

// RemoveOtherAccounts removes the clients of other accounts from a record, for the users of its own.
func RemoveOtherAccounts(e *drops.Entry) {
	if e.From != nil && e.From.Account != "" {
		e.From = nil
	}
	if e.To != nil && e.To.Account != "" {
		e.To = nil
	}
}

// FilterOpaque removes from the records of an opaque tracing domain what it hides from the viewer. client is nil unless
// the viewer is a client of the domain. [D-7]
func (v *Viewer) FilterOpaque(a *drops.Answer, domain string, client *drops.Party) {
	// The domain names a stream or consumer only to those whom the JetStream API would tell it.
	removeHidden(a, v.mayReadStream)
	a.Absence = drops.Absence{}
	for i := range a.Drops {
		e := &a.Drops[i]
		if e.Consumer != "" && !v.mayRequest(e.Domain, "CONSUMER.INFO."+e.Stream+"."+e.Consumer) {
			e.Consumer, e.To = "", nil
		}
		e.RemoveDetail()
		e.Server = domain
		e.From = hideParty(e.From, client)
		e.To = hideParty(e.To, nil)
		e.Mapping, e.Imported = nil, false
	}
}

// hideParty returns what an opaque domain shows of p, which may be nil. Leafnodes are outside.
// A client is shown only to its own user, as in the ingress event of a trace.
func hideParty(p, client *drops.Party) *drops.Party {
	if p == nil || p.Kind == "Router" || p.Kind == "Gateway" {
		return nil
	}
	if p.Kind == "Client" && (client == nil || client.User != p.User) {
		return nil
	}
	return &drops.Party{Kind: p.Kind, Name: p.Name, User: p.User}
}
