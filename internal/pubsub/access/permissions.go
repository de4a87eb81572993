// Package access compiles users' publish and subscribe permissions into a form that is fast to check for each
// message.
package access

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// Permissions holds the compiled rules that restrict the subjects a user may publish and subscribe to. It is
// immutable. A nil *Permissions allows everything. [P-19]
type Permissions struct {
	rules        Rules
	publishAllow *patternSet // nil allows every subject
	publishDeny  *patternSet // nil denies no subject
	subAllow     []subjectRule
	subDeny      []subjectRule
	deliverDeny  *patternSet   // the rules in subDeny that name no queue group
	queueDeny    []subjectRule // the rules in subDeny that name a queue group
	responses    *Responses
	// responsesOnly is set if responses are allowed but there is no publish allow list. The user may then publish only
	// responses.
	responsesOnly bool
}

// Rules holds permissions as they are configured. Each entry is a subject. In the subscribe lists, an entry may also
// have the form "subject queue" to refer to a queue group. An empty allow list allows everything.
type Rules struct {
	PublishAllow, PublishDeny     []string
	SubscribeAllow, SubscribeDeny []string
	Responses                     *Responses
}

// Responses configures the permission to publish to the reply subject of a received message.
type Responses struct {
	Max     int           // responses per received message; 0 means 1, negative means unlimited
	Expires time.Duration // measured from delivery; 0 means two minutes, negative means never
}

// The defaults of allow_responses.
const (
	DefaultMaxResponses    = 1
	DefaultResponseExpires = 2 * time.Minute
)

// subjectRule is one entry of a subscribe allow or deny list. queue is empty if the entry names no queue group.
type subjectRule struct{ subject, queue string }

// NewPermissions compiles r. It returns an error if a rule has an invalid subject or queue name.
func NewPermissions(r Rules) (*Permissions, error) {
	p := &Permissions{rules: r}
	var err error
	p.publishAllow, err = newPatternSet(r.PublishAllow)
	if err != nil {
		return nil, err
	}
	p.publishDeny, err = newPatternSet(r.PublishDeny)
	if err != nil {
		return nil, err
	}
	p.subAllow, err = parseSubjectRules(r.SubscribeAllow)
	if err != nil {
		return nil, err
	}
	p.subDeny, err = parseSubjectRules(r.SubscribeDeny)
	if err != nil {
		return nil, err
	}
	p.subDeny = append(p.subDeny, denyCarriers(p.subDeny)...)
	var plain []string
	for _, d := range p.subDeny {
		if d.queue == "" {
			plain = append(plain, d.subject)
		} else {
			p.queueDeny = append(p.queueDeny, d)
		}
	}
	p.deliverDeny, err = newPatternSet(plain)
	if err != nil {
		return nil, err
	}
	if r.Responses != nil {
		p.responses = &Responses{Max: r.Responses.Max, Expires: r.Responses.Expires}
		if p.responses.Max == 0 {
			p.responses.Max = DefaultMaxResponses
		}
		if p.responses.Expires == 0 {
			p.responses.Expires = DefaultResponseExpires
		}
		p.responsesOnly = p.publishAllow == nil
	}
	return p, nil
}

// denyCarriers returns deny rules for the reserved subjects that carry a denied subject.
func denyCarriers(denied []subjectRule) (rules []subjectRule) {
	for e := range reserved.All() {
		if !e.Carries {
			continue
		}
		for _, d := range denied {
			rules = append(rules, subjectRule{strings.TrimSuffix(e.Pattern, ">") + d.subject, d.queue})
		}
	}
	return rules
}

// Rules returns the rules from which p was compiled.
func (p *Permissions) Rules() Rules { return p.rules }

// Equal reports whether p and o were compiled from the same rules. Either may be nil.
func (p *Permissions) Equal(o *Permissions) bool {
	if p == nil || o == nil {
		return p == o
	}
	return reflect.DeepEqual(p.rules, o.rules)
}

func parseSubjectRules(entries []string) ([]subjectRule, error) {
	rules := make([]subjectRule, 0, len(entries))
	for _, e := range entries {
		f := strings.Fields(e)
		if len(f) == 0 || len(f) > 2 || !subject.Valid(f[0]) {
			return nil, fmt.Errorf("subject %q is not a valid subject", e)
		}
		r := subjectRule{subject: f[0]}
		if len(f) == 2 {
			if !subject.Valid(f[1]) {
				return nil, fmt.Errorf("queue %q is not a valid queue", f[1])
			}
			r.queue = f[1]
		}
		rules = append(rules, r)
	}
	return rules, nil
}

// MayPublish reports whether the allow and deny lists permit publishing to subj. It does not consider temporary
// permissions to respond, which ReplyPermissions tracks.
func (p *Permissions) MayPublish(subj []byte) bool {
	return p == nil || p.allowsPublish(subj, true)
}

// MayPublishWithin reports whether the allow and deny lists may permit publishing to some subject that pattern matches.
// They do not if pattern overlaps no allowed subject, or if one denied subject covers it.
func (p *Permissions) MayPublishWithin(pattern string) bool {
	if p == nil || !subject.HasWildcard(pattern) {
		return p.MayPublish([]byte(pattern))
	}
	covers := func(denied string) bool { return subject.IsSubset(pattern, denied) }
	if p.responsesOnly || slices.ContainsFunc(p.rules.PublishDeny, covers) {
		return false
	}
	overlaps := func(allowed string) bool { return subject.Overlaps(pattern, allowed) }
	return p.publishAllow == nil || slices.ContainsFunc(p.rules.PublishAllow, overlaps)
}

// DeniesPublish reports whether the deny list covers subj. p may be nil.
func (p *Permissions) DeniesPublish(subj []byte) bool { return p != nil && p.publishDeny.match(subj) }

// AllowsByPrefix reports whether an entry of the allow list for publishing begins with prefix.
func (p *Permissions) AllowsByPrefix(prefix []byte) bool {
	return slices.ContainsFunc(p.rules.PublishAllow, func(allowed string) bool {
		return len(allowed) >= len(prefix) && allowed[:len(prefix)] == string(prefix)
	})
}

// ListsAllow is like MayPublish, but ignores a subject that subj carries.
func (p *Permissions) ListsAllow(subj []byte) bool { return p == nil || p.allowsPublish(subj, false) }

func (p *Permissions) allowsPublish(subj []byte, checkCarried bool) bool {
	isListed := !p.responsesOnly && (p.publishAllow == nil || p.publishAllow.match(subj))
	if !isListed || p.publishDeny.match(subj) {
		return false
	}
	return len(subj) == 0 || subj[0] != '$' || !checkCarried || p.allowsCarried(subj)
}

// allowsCarried applies the rules to the subject that the reserved subject subj carries, if any.
func (p *Permissions) allowsCarried(subj []byte) bool {
	switch carried, e := reserved.Carried(subj); {
	case carried == nil:
		return true
	case e.DenyOnly:
		return !p.publishDeny.match(carried)
	default:
		nested, _ := reserved.Carried(carried)
		return nested == nil && reserved.Lookup(carried, false).Class < reserved.State && p.MayPublish(carried)
	}
}

// MayRespond reports whether the user has a response permission, which allows publishing to the reply subjects of
// received messages.
func (p *Permissions) MayRespond() bool { return p != nil && p.responses != nil }

// Responses returns the limits on responses to a received message, or nil if MayRespond is false.
func (p *Permissions) Responses() *Responses {
	if p == nil {
		return nil
	}
	return p.responses
}

// MaySubscribe reports whether the rules allow a subscription.
func (p *Permissions) MaySubscribe(subj, queue string) bool {
	return p.CheckSubscription([]byte(subj), []byte(queue)) == nil
}

// sysQueue is a queue group name that no client may use. [client.md 5]
const sysQueue = "_sys_"

// CheckSubscription returns a permissions violation error if the subscription is not allowed, or nil if it is. A
// wildcard subscription must be a subset of an allow rule. If it merely overlaps a denied subject, it is allowed, and
// the denied messages are filtered out at delivery.
func (p *Permissions) CheckSubscription(subj, queue []byte) *protocol.Error {
	if string(queue) == sysQueue {
		return protocol.SubscribeViolation(subj, queue)
	}
	if p == nil {
		return nil
	}
	s, q := string(subj), string(queue)
	if (len(p.subAllow) > 0 && !isAllowed(p.subAllow, s, q)) || isDenied(p.subDeny, s, q) {
		return protocol.SubscribeViolation(s, q)
	}
	return nil
}

// MatchesQueue reports whether the queue name of a rule covers a queue group. A group's name need not be a valid
// subject. If it has wildcards, the rule must cover all that they stand for, so "v1.*" does not cover "v1.>".
func MatchesQueue(queue, rule string) bool {
	for {
		want, restOfRule, ruleGoesOn := strings.Cut(rule, ".")
		got, restOfQueue, queueGoesOn := strings.Cut(queue, ".")
		switch {
		case want == ">":
			return true
		case got == "" || got == ">" || (want != "*" && want != got):
			return false
		case !ruleGoesOn || !queueGoesOn:
			return ruleGoesOn == queueGoesOn
		}
		queue, rule = restOfQueue, restOfRule
	}
}

// isAllowed reports whether one of the allow rules covers a subscription to subj. A rule without a queue group also
// covers queue subscriptions, unless another rule for subj names a queue group. In that case, only the named groups are
// allowed. An invalid subject is never allowed.
func isAllowed(rules []subjectRule, subj, queue string) bool {
	if !subject.Valid(subj) {
		return false
	}
	plain, named := false, false
	for _, r := range rules {
		if !subject.IsSubset(subj, r.subject) {
			continue
		}
		switch {
		case r.queue == "":
			plain = true
		case queue != "" && MatchesQueue(queue, r.queue):
			return true
		default:
			named = true
		}
	}
	return plain && (queue == "" || !named)
}

// isDenied reports whether one of the deny rules forbids a subscription to subj. A rule has to cover all of subj, so
// "a.*" does not deny a subscription to "a.>". [P-19]
func isDenied(rules []subjectRule, subj, queue string) bool {
	for _, r := range rules {
		if r.queue != "" && (queue == "" || !MatchesQueue(queue, r.queue)) {
			continue
		}
		if subject.IsSubset(subj, r.subject) {
			return true
		}
	}
	return false
}

// NeedsDeliveryCheck reports whether the subscription has wildcards and overlaps a deny rule, so that each message must
// be checked with MayReceive before delivery.
func (p *Permissions) NeedsDeliveryCheck(subj, queue string) bool {
	if p == nil || !subject.HasWildcard(subj) {
		return false
	}
	for _, d := range p.subDeny {
		coversQueue := d.queue == "" || (queue != "" && MatchesQueue(queue, d.queue))
		if coversQueue && subject.Overlaps(subj, d.subject) {
			return true
		}
	}
	return false
}

// MayReceive reports whether the deny rules permit delivering a message on subj to a subscription. queue is the
// subscription's queue group, or "" if it has none.
func (p *Permissions) MayReceive(subj []byte, queue string) bool {
	if p == nil {
		return true
	}
	if p.deliverDeny.match(subj) {
		return false
	}
	if queue == "" {
		return true
	}
	for _, d := range p.queueDeny {
		if MatchesQueue(queue, d.queue) && subject.Matches(subj, d.subject) {
			return false
		}
	}
	return true
}
