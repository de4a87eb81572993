package explain

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// Question asks about one message.
type Question struct {
	Subject string `json:"subject"`
	User    string `json:"user,omitempty"`    // a user's name or key; its permissions count
	Account string `json:"account,omitempty"` // instead of a user: nothing is forbidden
	Size    int64  `json:"size,omitempty"`    // bytes of header and payload
}

// Verdict is whether the message is delivered.
type Verdict string

// The verdicts. Without a running server subscriptions are not known.
const (
	Delivered    Verdict = "delivered"
	IfSubscribed Verdict = "delivered if subscribed"
	NotDelivered Verdict = "not delivered"
)

// Rule is the kind of rule that prevents the delivery.
type Rule string

// The rules, in the order in which they are applied.
const (
	ByLimit      Rule = "limit"
	ByMapping    Rule = "mapping"
	ByPermission Rule = "permission"
	ByImport     Rule = "missing import"
	ByLeader     Rule = "no leader"
	ByInterest   Rule = "no interest"
)

// Reasons that other packages must report with the same text.
const (
	NobodySubscribes = "nobody subscribes to it"
	MayNotReceive    = "its user may not receive this subject"
)

// Step is something that happens to the message, and the place in the
// configuration that causes it, "" if there is none.
type Step struct {
	Text string `json:"text"`
	At   string `json:"at,omitempty"`
}

// Receiver is who gets the message, or may.
type Receiver struct {
	Account string `json:"account"`
	Subject string `json:"subject"` // of the subscription; the message's where that is not known
	Queue   string `json:"queue,omitempty"`
	Who     string `json:"who"`
	Refused string `json:"refused,omitempty"` // why it does not get it
	At      string `json:"at,omitempty"`      // the place in the configuration that causes this

	User string `json:"-"` // of a client
}

// Answer is whether and to whom the message is delivered, and why.
type Answer struct {
	Question
	Verdict   Verdict    `json:"verdict"`
	Rule      Rule       `json:"rule,omitempty"`
	Because   *Step      `json:"because,omitempty"` // what the rule says
	Steps     []Step     `json:"steps"`
	Receivers []Receiver `json:"receivers"`
	Notes     []Step     `json:"notes,omitempty"`
	Nearest   []string   `json:"nearest,omitempty"` // similar subjects with subscribers

	// Subjects are those that the message has in the accounts that it reaches.
	Subjects []string `json:"-"`
}

// Interest is what a running server knows of subscriptions.
type Interest interface {
	// Receivers returns who gets a message on a subject of an account there.
	Receivers(account, subject string) []Receiver
	// Patterns returns the subjects that are subscribed to in an account.
	Patterns(account string) []string
	// Stream returns the name of the cluster's stream that has a subject, "" if none has.
	Stream(account, subject string) string
}

// World has the rules that decide about messages.
type World struct {
	accounts   map[string]*conf.Account
	users      map[string]*user
	maxPayload int64
	cluster    string
	interest   Interest // nil: only the configuration is known
}

// user is a configured user.
type user struct {
	name, account string
	permissions   *conf.Permissions
	at            conf.Pos
}

// New makes a world from a configuration, accounts that are not in it, and the
// subscriptions of a running server, nil without one.
func New(o *conf.Options, more []*conf.Account, interest Interest) *World {
	w := &World{
		accounts: make(map[string]*conf.Account), users: make(map[string]*user),
		maxPayload: int64(o.MaxPayload), cluster: o.Cluster.Name, interest: interest,
	}
	w.accounts[conf.GlobalAccount] = &conf.Account{Name: conf.GlobalAccount, Mappings: o.Mappings}
	for _, a := range slices.Concat(more, o.Accounts) {
		w.accounts[a.Name] = a
	}
	nameOf := func(a *conf.Account) string {
		if a == nil {
			return conf.GlobalAccount
		}
		return a.Name
	}
	for _, u := range o.Users {
		w.users[u.Username] = &user{u.Username, nameOf(u.Account), u.Permissions, u.Pos}
	}
	for _, u := range o.Nkeys {
		w.users[u.Nkey] = &user{u.Nkey, nameOf(u.Account), u.Permissions, u.Pos}
	}
	if o.Username != "" {
		w.users[o.Username] = &user{name: o.Username, account: conf.GlobalAccount}
	}
	return w
}

// Ask answers a question. The error is for an invalid question.
func (w *World) Ask(q Question) (*Answer, error) {
	if !subject.ValidLiteral(q.Subject) {
		return nil, fmt.Errorf("%q is not a subject to publish to", q.Subject)
	}
	u, err := w.findPublisher(&q)
	if err != nil {
		return nil, err
	}
	k := &walk{world: w, user: u, answer: &Answer{Question: q, Steps: []Step{}, Receivers: []Receiver{}}}
	acc := w.accounts[q.Account]
	if k.withinLimits(acc) {
		k.enterAccount(acc, q.Subject, nil)
		k.setVerdict(acc)
	}
	switch k.answer.Rule {
	case ByPermission, ByImport, ByInterest: // another subject may have been meant
		k.answer.Nearest = w.nearest(acc, u, q.Subject)
	}
	return k.answer, nil
}

// findPublisher finds whom the question is about and fills in the account; a user is nil
// if it is about an account.
func (w *World) findPublisher(q *Question) (*user, error) {
	if q.User != "" {
		u := w.users[q.User]
		if u == nil {
			return nil, fmt.Errorf("no user %q is configured%s", q.User, suggestName(q.User, slices.Sorted(maps.Keys(w.users))))
		}
		q.Account = u.account
	}
	if q.Account == "" {
		return nil, errors.New("name the user or the account that publishes the message")
	}
	if w.accounts[q.Account] == nil {
		return nil, fmt.Errorf("there is no account %q%s", q.Account, suggestName(q.Account, slices.Sorted(maps.Keys(w.accounts))))
	}
	return w.users[q.User], nil
}
