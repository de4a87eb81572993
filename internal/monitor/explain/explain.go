package explain

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// ClientName is the connection name of midge explain. A development server recognizes it. [D-27]
const ClientName = "midge explain"

// Question describes the hypothetical message whose delivery is to be explained.
type Question struct {
	Subject string `json:"subject"`
	Topic   string `json:"topic,omitempty"`   // if set, an MQTT client publishes the message, and Subject is derived from it
	User    string `json:"user,omitempty"`    // publisher's name or nkey; that user's permissions apply
	Account string `json:"account,omitempty"` // alternative to User; no publish permissions apply
	Size    int64  `json:"size,omitempty"`    // bytes of header and payload
}

// Verdict says whether the message would be delivered.
type Verdict string

// The possible verdicts. IfSubscribed is used when the subscriptions are unknown because there is no running server.
const (
	Delivered    Verdict = "delivered"
	IfSubscribed Verdict = "delivered if subscribed"
	NotDelivered Verdict = "not delivered"
)

// Rule is the kind of rule that prevents the delivery.
type Rule string

// The rules, in the order in which they are applied.
const (
	ByLimit      Rule = "limit"          // the message exceeds max_payload
	ByMapping    Rule = "mapping"        // a mapping discards the message
	ByPermission Rule = "permission"     // publishing or receiving is not permitted
	ByImport     Rule = "missing import" // another account exports the service, but it is not imported
	ByLeader     Rule = "no leader"      // the stream for the subject has no leader
	ByInterest   Rule = "no interest"    // nobody subscribes, or no subscriber may receive the message
)

// Texts that say why a message is not delivered. They are exported so that other packages can use the same words.
const (
	NobodySubscribes = "nobody subscribes to it"
	MayNotReceive    = "its user may not receive this subject"
)

// Step describes one thing that happens to the message.
type Step struct {
	Text string `json:"text"`
	At   string `json:"at,omitempty"` // position of the configuration entry that causes it, or ""
}

// Receiver is an actual or potential recipient of the message.
type Receiver struct {
	Account string `json:"account"`
	Subject string `json:"subject"` // the subscription's subject, or the message's if subscriptions are unknown
	Queue   string `json:"queue,omitempty"`
	Who     string `json:"who"`               // description of the receiver, such as "user alice"
	Refused string `json:"refused,omitempty"` // why the message is not delivered to this receiver
	At      string `json:"at,omitempty"`      // position of the configuration entry that forbids delivery

	User   string `json:"-"`                // user name, if the receiver is a client
	Stream string `json:"stream,omitempty"` // stream name, if the receiver is a stream

	MQTT *MQTTReceiver `json:"mqtt,omitempty"` // set if the receiver is an MQTT client
}

// Answer says whether and to whom the message is delivered, and why.
type Answer struct {
	Question
	Verdict   Verdict    `json:"verdict"`
	Rule      Rule       `json:"rule,omitempty"`    // the rule that prevents delivery, if any
	Because   *Step      `json:"because,omitempty"` // details of the rule that prevents delivery
	Steps     []Step     `json:"steps"`             // what happens to the message, in order
	Receivers []Receiver `json:"receivers"`
	Notes     []Step     `json:"notes,omitempty"`   // warnings, such as a missing import
	Nearest   []string   `json:"nearest,omitempty"` // similar subjects with subscribers, in case of a typo

	// Subjects lists the subject that the message has in each account that it reaches.
	Subjects []string `json:"-"`

	fromConfig bool // subscriptions are unknown, so Receivers lists the users who may subscribe
}

// Interest gives access to the subscriptions of a running server.
type Interest interface {
	// Receivers returns the subscribers that match a subject in an account.
	Receivers(account, subject string) []Receiver
	// SubscribedSubjects returns the subjects of an account's subscriptions. They may contain wildcards.
	SubscribedSubjects(account string) []string
	// FindStream returns the name of the clustered stream that listens on a subject, or "" if there is none.
	FindStream(account, subject string) string
	// ConnectedUser returns the connected user with the given name or public key, or nil if there is none. If account is
	// not empty, the user must belong to that account.
	ConnectedUser(account, name string) *ConnectedUser
}

// ConnectedUser describes what a user may publish. Users that a JWT or an auth callout defines are not in the
// configuration, so a server knows them only while they are connected.
type ConnectedUser struct {
	Account     string
	Permissions *conf.Permissions // nil allows everything
	MaxPayload  int64             // bytes; zero or negative means unlimited
}

// Model holds the accounts, users and limits that determine how messages are delivered.
type Model struct {
	// FindMQTTSessions returns the persistent MQTT sessions in q.Account whose topic filters match any of the subjects.
	// It may return nil if q.Topic is empty. The field is nil if there is no running server.
	FindMQTTSessions func(q Question, subjects []string) *MQTTSessions

	options    *conf.Options
	accounts   map[string]*conf.Account
	users      map[string]*user
	maxPayload int64
	cluster    string
	jetStream  bool // JetStream is enabled
	usesJWTs   bool // the server is in operator mode
	msgTrace   conf.MsgTraceOpts
	interest   Interest // nil if there is no running server
}

// user is a configured or connected user.
type user struct {
	name, account   string
	permissions     *conf.Permissions
	pos             conf.Pos
	connectionTypes []string
	isNkey          bool
	maxPayload      int64 // bytes; zero or negative means unlimited
}

// New returns a Model for the configuration o. The running and interest arguments provide the accounts and
// subscriptions of a running server, and are nil if there is none.
func New(o *conf.Options, running []*conf.Account, interest Interest) *Model {
	w := &Model{
		accounts: make(map[string]*conf.Account), users: make(map[string]*user),
		maxPayload: int64(o.MaxPayload), cluster: o.Cluster.Name, msgTrace: o.MsgTrace, interest: interest,
		jetStream: o.JetStream, options: o, usesJWTs: len(o.Operators) > 0 || len(o.TrustedOperators) > 0 || len(o.TrustedKeys) > 0,
	}
	w.accounts[conf.GlobalAccount] = &conf.Account{Name: conf.GlobalAccount, Mappings: o.Mappings}
	for _, a := range o.Accounts {
		w.accounts[a.Name] = a
	}
	for _, a := range running {
		// Prefer the configured rules, because they have positions in the configuration file.
		if configured := w.accounts[a.Name]; configured != nil {
			a = addBuiltinRules(configured, a)
		}
		w.accounts[a.Name] = a
	}
	nameOf := func(a *conf.Account) string {
		if a == nil {
			return conf.GlobalAccount
		}
		return a.Name
	}
	for _, u := range o.Users {
		w.users[u.Username] = &user{name: u.Username, account: nameOf(u.Account), permissions: u.Permissions, pos: u.Pos, connectionTypes: u.AllowedConnectionTypes}
	}
	for _, u := range o.Nkeys {
		w.users[u.Nkey] = &user{name: u.Nkey, account: nameOf(u.Account), permissions: u.Permissions, pos: u.Pos, connectionTypes: u.AllowedConnectionTypes, isNkey: true}
	}
	for _, name := range []string{o.Username, o.MQTT.Username} {
		if name != "" {
			w.users[name] = &user{name: name, account: conf.GlobalAccount}
		}
	}
	return w
}

// Ask explains what happens to the message that q describes. It returns an error if q is invalid.
func (w *Model) Ask(q Question) (*Answer, error) {
	if q.Topic != "" {
		var err error
		if q.Subject, err = TopicSubject(q.Topic); err != nil {
			return nil, err
		}
	}
	if !subject.ValidLiteral(q.Subject) {
		return nil, fmt.Errorf("%q is not a subject to publish to", q.Subject)
	}
	u, err := w.findPublisher(&q)
	if err != nil {
		return nil, err
	}
	k := &deliveryWalk{model: w, user: u, result: &Answer{Question: q, Steps: []Step{}, Receivers: []Receiver{}, fromConfig: w.interest == nil}}
	acc := w.accounts[q.Account]
	if !k.checkMQTTPublish() {
		return k.result, nil
	}
	if k.checkMaxPayload(acc) {
		k.mapAndPublish(acc, q.Subject, nil)
		k.addMQTTSessions(acc)
		k.setVerdict(acc)
		k.addJetStreamSteps()
	}
	switch k.result.Rule {
	// The subject may be a typo, so suggest similar subjects.
	case ByPermission, ByImport, ByInterest:
		k.result.Nearest = w.similarSubjects(acc, u, q.Subject)
	}
	if hint := TopicHint(q.Subject); hint != "" && q.Topic == "" && k.result.Rule == ByInterest {
		k.result.Notes = append(k.result.Notes, Step{Text: hint})
	}
	k.result.Notes = append(k.result.Notes, w.traceViewNotes(acc, q.User)...)
	return k.result, nil
}

// findPublisher returns the user that q names and sets q.Account to that user's account. It returns a nil user if q
// names only an account.
func (w *Model) findPublisher(q *Question) (*user, error) {
	var u *user
	if q.User != "" {
		if u = w.findUser(q.Account, q.User); u == nil {
			return nil, w.errUnknownUser(q.User)
		}
		q.Account = u.account
	}
	if q.Account == "" {
		return nil, errors.New("name the user or the account that publishes the message")
	}
	if w.accounts[q.Account] == nil {
		return nil, w.errUnknownAccount(q.Account)
	}
	return u, nil
}

// findUser returns the configured user with the given name, or else a connected one, or nil. If account is not empty, a
// connected user must belong to that account.
func (w *Model) findUser(account, name string) *user {
	if u := w.users[name]; u != nil || w.interest == nil {
		return u
	}
	if c := w.interest.ConnectedUser(account, name); c != nil {
		return &user{name: name, account: c.Account, permissions: c.Permissions, maxPayload: c.MaxPayload}
	}
	return nil
}

// errNeedsServer is the error for a question about a configuration file whose accounts and users are defined by JWTs.
var errNeedsServer = errors.New("in operator mode, accounts and users are defined by JWTs: ask a running server instead of its configuration file")

func (w *Model) errUnknownUser(name string) error {
	switch {
	case !w.usesJWTs:
		return fmt.Errorf("no user %q is configured%s", name, suggestName(name, slices.Sorted(maps.Keys(w.users))))
	case w.interest == nil:
		return errNeedsServer
	}
	return fmt.Errorf("no user with the public key %q is connected; in operator mode, a server knows only its connected users", name)
}

func (w *Model) errUnknownAccount(name string) error {
	switch {
	case !w.usesJWTs:
		return fmt.Errorf("there is no account %q%s", name, suggestName(name, slices.Sorted(maps.Keys(w.accounts))))
	case w.interest == nil:
		return errNeedsServer
	}
	return fmt.Errorf("no account with the public key %q is loaded; in operator mode, a server loads an account when one of its users connects", name)
}
