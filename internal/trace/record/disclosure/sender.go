package disclosure

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// Sender says what the sender of a traced message or of an investigation's request may learn. Only the client's own
// server knows its permissions, so that server makes the Sender. It travels in the message's envelope, which no client
// can send. Each leafnode connection narrows it, and no import passes it on. The zero value stands for an unknown
// sender, who is told the least. [I-3]
//
// The first byte has the flags. Then come, for the client and each leafnode connection with such rules, the allowed and
// the denied subjects that concern STREAM.FIND. Each list is a field text, with spaces between the subjects.
type Sender string

// The flags of a Sender.
const (
	mayFindSome   = 1 << iota // no allow list rules out all STREAM.FIND requests
	seesUsers                 // see mayListUsers
	hasLeftDomain             // requests need the prefix of a JetStream domain to come this far
	isImporter                // the sender is in another account
)

const (
	// Unrestricted is a client without permissions.
	Unrestricted = Sender(rune(mayFindSome | seesUsers))
	// Importer is a client of another account, whose request has crossed an import on its way to a leafnode connection.
	Importer = Sender(rune(isImporter))
)

// findRequest begins the name of the request that tells what has become of a stored message. The stream follows.
const findRequest = "STREAM.FIND."

// IsInvestigation reports whether subj is that of a request of midge find or midge explain to a stream. Hot path.
func IsInvestigation(subj []byte) bool {
	if !subject.HasPrefix(subj, "$JS.") {
		return false
	}
	rest := subj[len("$JS."):]
	if !subject.HasPrefix(rest, "API.") {
		rest = rest[slices.Index(rest, '.')+1:]
	}
	return subject.HasPrefix(rest, "API."+findRequest) || subject.HasPrefix(rest, "API.STREAM.EXPLAIN.")
}

// NewSender returns the Sender for a client with the permissions p, which may be nil.
func NewSender(p *access.Permissions) Sender { return Unrestricted.Through(p, false) }

// Through returns what remains of s behind a leafnode connection that accepts messages by the permissions p, which may
// be nil. If separatesAPI is set, p denies $JS.API.> in order to keep two JetStream domains apart.
func (s Sender) Through(p *access.Permissions, separatesAPI bool) Sender {
	if s == "" || p == nil {
		return s
	}
	flags, lists := s[0], []byte(s[1:])
	rules := p.Rules()
	allow, deny := selectFindRules(rules.PublishAllow), selectFindRules(rules.PublishDeny)
	if separatesAPI {
		flags |= hasLeftDomain
		deny = WithoutDomainRule(deny)
	}
	if !mayListUsers(p) {
		flags &^= seesUsers
	}
	hasAllowList := len(rules.PublishAllow) > 0 || p.MayRespond()
	if hasAllowList && len(allow) == 0 {
		flags &^= mayFindSome
	}
	if flags&mayFindSome == 0 {
		return Sender([]byte{flags})
	}
	if len(allow)+len(deny) > 0 {
		lists = field.AppendText(field.AppendText(lists, strings.Join(allow, " ")), strings.Join(deny, " "))
	}
	return Sender(append([]byte{flags}, lists...))
}

// selectFindRules returns the rules that concern STREAM.FIND in any JetStream domain.
func selectFindRules(rules []string) (selected []string) {
	const plain, prefixed = apiPrefix + findRequest + "*", "$JS.*.API." + findRequest + "*"
	for _, rule := range rules {
		if subject.Overlaps(rule, plain) || subject.Overlaps(rule, prefixed) {
			selected = append(selected, rule)
		}
	}
	return selected
}

// WithoutDomainRule removes from the denied subjects of a leafnode connection the one that only keeps two JetStream
// domains apart. A user's own rule of the same text stays.
func WithoutDomainRule(deny []string) []string {
	if i := slices.Index(deny, apiPrefix+">"); i >= 0 {
		return slices.Delete(deny, i, i+1)
	}
	return deny
}

func (s Sender) has(flag byte) bool { return s != "" && s[0]&flag != 0 }

// SeesUsers reports whether the sender may learn the names of the account's other users.
func (s Sender) SeesUsers() bool { return s.has(seesUsers) }

// IsImporter reports whether the sender is known to be in another account.
func (s Sender) IsImporter() bool { return s.has(isImporter) }

// AllStreams is the name of a stream with which MayFollow asks about all of the account's streams.
const AllStreams = "*"

// MayFollow reports whether the sender may learn what the consumers of a stream in the given JetStream domain do with
// its message. It may if STREAM.FIND would tell it. [D-40]
func (s Sender) MayFollow(domain, stream string) bool {
	if !s.has(mayFindSome) {
		return false
	}
	v := Viewer{Domain: domain}
	if s.has(hasLeftDomain) {
		v.Domain = ""
	}
	name := findRequest + stream
	deniesSome := func(rule string) bool {
		return subject.Overlaps(rule, apiSubject("", name)) || subject.Overlaps(rule, apiSubject(domain, name))
	}
	for lists := []byte(s[1:]); len(lists) > 0; {
		v.Requests, lists = cutPermissions(lists)
		if v.Requests == nil || !v.mayRequest(domain, name) || slices.ContainsFunc(v.Requests.Rules().PublishDeny, deniesSome) {
			return false
		}
	}
	return true
}

// cutPermissions decodes the first two lists of a Sender. It returns nil if they are invalid.
func cutPermissions(lists []byte) (_ *access.Permissions, rest []byte) {
	allow, rest, hasAllow := field.CutText(lists)
	deny, rest, hasDeny := field.CutText(rest)
	p, err := access.NewPermissions(access.Rules{PublishAllow: strings.Fields(string(allow)), PublishDeny: strings.Fields(string(deny))})
	if !hasAllow || !hasDeny || err != nil {
		return nil, nil
	}
	return p, rest
}
