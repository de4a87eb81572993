// Package access has the permissions of users, compiled for fast checks of each message.
package access

import (
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// Permissions are compiled rules of what a user may publish and subscribe to.
// Immutable; nil allows everything. [P-19]
type Permissions struct {
	rules        Rules
	publishAllow *patterns // nil: everything
	publishDeny  *patterns // nil: nothing
	subAllow     []subjectRule
	subDeny      []subjectRule
	deliverDeny  *patterns     // the plain entries of subDeny
	queueDeny    []subjectRule // the others
	responses    *Responses
	denyAll      bool // responses without any publish allow: only replies
}

// Rules are permissions as written: subjects, and for subscriptions
// "subject queue" for one queue group. An empty allow list allows everything.
type Rules struct {
	PublishAllow, PublishDeny     []string
	SubscribeAllow, SubscribeDeny []string
	Responses                     *Responses
}

// Responses allow publishing to the reply subject of a message received.
type Responses struct {
	Max     int           // publishes for each; 0 means 1, negative any number
	Expires time.Duration // from delivery; 0 means two minutes, negative never
}

// The defaults of allow_responses.
const (
	DefaultResponses       = 1
	DefaultResponseExpires = 2 * time.Minute
)

// subjectRule is one entry of a subscribe list.
type subjectRule struct{ subject, queue string }

// NewPermissions compiles rules; invalid subjects are refused.
func NewPermissions(r Rules) (*Permissions, error) {
	p := &Permissions{rules: r}
	var err error
	if p.publishAllow, err = newPatterns(r.PublishAllow); err != nil {
		return nil, err
	}
	if p.publishDeny, err = newPatterns(r.PublishDeny); err != nil {
		return nil, err
	}
	if p.subAllow, err = subjectRules(r.SubscribeAllow); err != nil {
		return nil, err
	}
	if p.subDeny, err = subjectRules(r.SubscribeDeny); err != nil {
		return nil, err
	}
	var plain []string
	for _, d := range p.subDeny {
		if d.queue == "" {
			plain = append(plain, d.subject)
		} else {
			p.queueDeny = append(p.queueDeny, d)
		}
	}
	if p.deliverDeny, err = newPatterns(plain); err != nil {
		return nil, err
	}
	if r.Responses != nil {
		p.responses = &Responses{Max: r.Responses.Max, Expires: r.Responses.Expires}
		if p.responses.Max == 0 {
			p.responses.Max = DefaultResponses
		}
		if p.responses.Expires == 0 {
			p.responses.Expires = DefaultResponseExpires
		}
		p.denyAll = p.publishAllow == nil
	}
	return p, nil
}

// Rules returns the permissions as they were written.
func (p *Permissions) Rules() Rules { return p.rules }

func subjectRules(entries []string) ([]subjectRule, error) {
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

// MayPublish reports whether the rules allow publishing to a subject, apart from
// permissions to respond.
func (p *Permissions) MayPublish(subj []byte) bool {
	if p == nil {
		return true
	}
	if p.denyAll || p.publishAllow != nil && !p.publishAllow.match(subj) {
		return false
	}
	return !p.publishDeny.match(subj)
}

// MayRespond reports whether the rules allow responses to the reply subjects of messages.
func (p *Permissions) MayRespond() bool { return p != nil && p.responses != nil }

// Responses returns the limits on responses to a message, nil if MayRespond is false.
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

// CheckSubscription returns the refusal of a subscription, nil if it is
// allowed. A wildcard must be a subset of an entry that allows it; one that
// merely overlaps a denied subject is allowed and filtered at delivery.
func (p *Permissions) CheckSubscription(subj, queue []byte) *protocol.Error {
	if string(queue) == sysQueue {
		return protocol.SubscribeViolation(subj, queue)
	}
	if p == nil {
		return nil
	}
	s, q := string(subj), string(queue)
	if len(p.subAllow) > 0 && !allowed(p.subAllow, s, q) || denied(p.subDeny, s, q) {
		return protocol.SubscribeViolation(s, q)
	}
	return nil
}

// allowed reports whether one of the rules covers a subscription. A member of a
// queue group needs an entry that names its queue as soon as any entry that
// covers the subject names one. Nothing covers a subject that is not valid.
func allowed(rules []subjectRule, subj, queue string) bool {
	if !subject.Valid(subj) {
		return false
	}
	plain, named := false, false
	for _, r := range rules {
		switch {
		case !subject.IsSubset(subj, r.subject):
		case r.queue == "":
			plain = true
		case queue != "" && subject.Matches(queue, r.queue):
			return true
		default:
			named = true
		}
	}
	return plain && (queue == "" || !named)
}

// denied reports whether one of the rules forbids a subscription. It treats the
// subscription's wildcards as literal tokens: a.* covers a.>, but not > alone. [P-19]
func denied(rules []subjectRule, subj, queue string) bool {
	for _, r := range rules {
		if r.queue != "" && (queue == "" || !subject.Matches(queue, r.queue)) {
			continue
		}
		if subject.Matches(subj, r.subject) {
			return true
		}
	}
	return false
}

// NeedsFilter reports whether each message for a subscription has to be checked.
func (p *Permissions) NeedsFilter(subj, queue string) bool {
	if p == nil || !subject.HasWildcard(subj) {
		return false
	}
	for _, d := range p.subDeny {
		if (d.queue == "" || queue != "" && subject.Matches(queue, d.queue)) && subject.Overlaps(subj, d.subject) {
			return true
		}
	}
	return false
}

// MayReceive reports whether the rules let a message of this subject be delivered, to a
// member of a queue group if one is named.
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
		if subject.Matches(queue, d.queue) && subject.Matches(subj, d.subject) {
			return false
		}
	}
	return true
}
