package explain

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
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
	Reply   string `json:"reply,omitempty"`   // the subject on which User expects a response
	// Mapped says that Subject is already the result of the account's mappings, as in the record of a dropped message.
	Mapped bool `json:"mapped,omitempty"`
}

// Verdict reports whether the message would be delivered.
type Verdict string

// The possible verdicts. IfSubscribed is used when the subscriptions are unknown because there is no running server.
// Unknown is used when the verdict depends on a server or stream that has not answered.
const (
	Delivered    Verdict = "delivered"
	IfSubscribed Verdict = "delivered if subscribed"
	NotDelivered Verdict = "not delivered"
	Unknown      Verdict = "unknown"
)

// Rule is the kind of rule that prevents the delivery.
type Rule string

// The rules, in the order in which they are applied.
const (
	ByLimit      Rule = "limit"            // the message exceeds max_payload
	ByMapping    Rule = "mapping"          // a mapping discards the message
	ByPermission Rule = "permission"       // publishing or receiving is not permitted
	ByImport     Rule = "missing import"   // another account exports the service, but it is not imported
	ByLink       Rule = "link"             // the rules of a route or leafnode connection keep it from another server
	ByDomain     Rule = "JetStream domain" // a request does not name the JetStream domain behind a leafnode connection
	ByStream     Rule = "stream"           // the stream for the subject would not store the message
	ByLeader     Rule = "no leader"        // the stream for the subject has no leader
	ByInterest   Rule = "no interest"      // nobody subscribes, or no subscriber may receive the message
)

// MayNotReceive says that permissions keep a message from a subscriber, in the same words as for a trace.
var MayNotReceive = drops.Classify(trace.EgressType, trace.NotDeliveredSubscriptionDenied).Text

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
	Rule    Rule   `json:"rule,omitempty"`    // the kind of rule that forbids delivery
	Remedy  string `json:"remedy,omitempty"`  // set if the usual remedy for Rule does not apply
	Unknown string `json:"unknown,omitempty"` // why it is unknown whether this receiver gets the message
	Server  string `json:"server,omitempty"`  // the receiver's server, unless it is the one that was asked
	IsLink  bool   `json:"link,omitempty"`    // the receiver is another server, whose own receivers are unknown

	SeenSubject string `json:"-"`                // the message's subject in the receiver's account
	User        string `json:"-"`                // user name, if the receiver is a client
	Stream      string `json:"stream,omitempty"` // stream name, if the receiver is a stream

	MQTT *MQTTReceiver `json:"mqtt,omitempty"` // set if the receiver is an MQTT client

	deniedUser *user // see Deny
	isUntold   bool
}

// Deny records that the permissions of the receiver's connection, whose user is u, forbid the delivery. Set r.User
// first.
func (r *Receiver) Deny(u *ConnectedUser) {
	r.Refused = MayNotReceive
	r.Rule = ByPermission
	r.deniedUser = u.toUser(r.User)
}

// Answer reports whether and to whom the message is delivered, and why.
type Answer struct {
	Question
	Verdict   Verdict    `json:"verdict"`
	Rule      Rule       `json:"rule,omitempty"`    // the rule that prevents delivery, if any
	Because   *Step      `json:"because,omitempty"` // details of the rule that prevents delivery
	Remedy    string     `json:"remedy,omitempty"`  // what to do about LikelyCause, or else about that rule
	Steps     []Step     `json:"steps"`             // what happens to the message, in order
	Receivers []Receiver `json:"receivers"`
	Notes     []Step     `json:"notes,omitempty"`   // warnings, such as a missing import
	Nearest   []string   `json:"nearest,omitempty"` // similar subjects with subscribers, in case of a typo
	Unknown   []Step     `json:"unknown,omitempty"` // what the verdict does not cover, and why
	// LikelyCause is the one of Notes or Unknown that Remedy is for, such as a link that is down.
	LikelyCause *Step `json:"likely_cause,omitempty"`
	// MoreReceivers counts the receivers that were left out to fit max_payload.
	MoreReceivers int `json:"more_receivers,omitempty"`
	// WeightedMapping is a mapping on the way that does not treat every message alike.
	WeightedMapping *Step `json:"weighted_mapping,omitempty"`
	// LostPercent is the part of the messages, from 1 to 99, that weighted mappings keep from every receiver. It is 0
	// if they all fare alike, as far as is known. The verdict is on the others.
	LostPercent int `json:"lost_percent,omitempty"`
	// NeedsQoS is set if only offline MQTT sessions would get the message, so that one of QoS 0 is lost.
	NeedsQoS bool `json:"needs_qos,omitempty"`
	// UserLeft is when the user has disconnected, if the permissions are those of its last connection to this server.
	UserLeft time.Time `json:"user_left,omitzero"`

	// Subjects lists the subject that the message has in each account that it reaches.
	Subjects []string `json:"-"`

	fromConfig           bool   // subscriptions are unknown, so Receivers lists the users who may subscribe
	hasMissingSubscriber bool   // LikelyCause is a subscriber that a server has refused or lost, or that lacks an import
	isBehindLostLink     bool   // LikelyCause is a subscriber behind a link that is still down
	hubNotes             []Step // see NoteHubs
	mayBeTypo            bool   // nobody subscribes, and a person has chosen the subject
	looksMisspelled      bool   // somebody subscribes to nearly the subject, in its account or behind a service import
}

// Interest gives access to the subscriptions of a running server.
type Interest interface {
	// Deliver returns what the server would do with a message in one account, apart from its service imports.
	Deliver(m Message) Delivery
	// LinkEnds returns the routes, and the leafnode connections of an account.
	LinkEnds(account string) []*LinkEnd
	// SubscribedSubjects returns the subjects of an account's subscriptions. They may contain wildcards.
	SubscribedSubjects(account string) []string
	// ConnectedUser returns the user with the given name or public key who is or was lately connected, or nil if there
	// is none. If account is not empty, the user must belong to that account.
	ConnectedUser(account, name string) *ConnectedUser
}

// Message is the message in one account, after the mappings.
type Message struct {
	Account, Subject string
	Imported         bool // a service import has brought it into the account
	Mapped           bool // a mapping has matched it, which frees it from the queue groups that a leafnode has sent it for
	Republished      bool // the server itself publishes it; see Delivery.Republished
}

// Delivery is what a running server does with a Message.
type Delivery struct {
	IsReserved  bool // the subject is reserved for other senders, so nobody gets it
	Receivers   []Receiver
	Links       []Link
	OtherQueues []string        // see Visit
	Stream      ClusteredStream // without a name if there is none
	Republished string          // the subject on which the MQTT service publishes the message again, or ""
}

// ClusteredStream is a stream of a cluster whose leader should get the message.
type ClusteredStream struct {
	Name   string `json:"name"`
	Stores bool   `json:"stores,omitempty"` // false for an acknowledgement or a pull request
}

// ConnectedUser describes what a user may do. Users that a JWT or an auth callout defines are not in the
// configuration, so a server knows them only from their connections.
type ConnectedUser struct {
	Account     string
	Permissions *conf.Permissions // nil allows everything
	MaxPayload  int64             // bytes; zero or negative means unlimited
	// SendsNoPayload is set if the user's payload limit is zero.
	SendsNoPayload bool      `json:",omitempty"`
	Left           time.Time // when the user has disconnected; zero while it is connected
	Rule           string    // the JWT that has the permissions, such as drops.RuleInScope, or ""
}

// toUser returns nil if c is nil.
func (c *ConnectedUser) toUser(name string) *user {
	if c == nil {
		return nil
	}
	return &user{
		name: name, account: c.Account, permissions: c.Permissions, maxPayload: c.MaxPayload, sendsNoPayload: c.SendsNoPayload,
		left: c.Left, jwtRule: c.Rule,
	}
}

// Model holds the accounts, users and limits that determine how messages are delivered.
type Model struct {
	// FindMQTTSessions returns the persistent MQTT sessions in q.Account whose topic filters match any of the subjects.
	// It may return nil if q.Topic is empty. The field is nil if there is no running server.
	FindMQTTSessions func(q Question, subjects []string) *MQTTSessions
	// Server is the name of the running server, and Servers are the others. Both are unset if there is no running
	// server.
	Server  string
	Servers Servers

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
	jwtRule         string    // see ConnectedUser.Rule
	left            time.Time // set if the user is known only from a connection that has ended
	maxPayload      int64     // bytes; zero or negative means unlimited
	sendsNoPayload  bool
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
		w.users[u.Username] = &user{
			name: u.Username, account: nameOf(u.Account), permissions: u.Permissions, pos: u.Pos, connectionTypes: u.AllowedConnectionTypes,
		}
	}
	for _, u := range o.Nkeys {
		w.users[u.Nkey] = &user{
			name: u.Nkey, account: nameOf(u.Account), permissions: u.Permissions, pos: u.Pos, connectionTypes: u.AllowedConnectionTypes, isNkey: true,
		}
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
		q.Subject, err = TopicSubject(q.Topic)
		if err != nil {
			return nil, err
		}
	}
	if !subject.ValidLiteral(q.Subject) {
		return nil, fmt.Errorf("%q is not a subject to publish to", q.Subject)
	}
	if q.Size < 0 {
		return nil, fmt.Errorf("the size is %d bytes, which is negative", q.Size)
	}
	u, err := w.findPublisher(&q)
	if err != nil {
		return nil, err
	}
	k := &deliveryWalk{model: w, user: u, result: &Answer{Question: q, Steps: []Step{}, Receivers: []Receiver{}, fromConfig: w.interest == nil}}
	acc := w.accounts[q.Account]
	if u != nil && !u.left.IsZero() {
		k.result.UserLeft = u.left
		k.addUnknown(fmt.Sprintf("whether user %s has been revoked or has other permissions is unknown: these are from its last connection", u.name))
	}
	if !k.checkMQTTPublish() {
		return k.result, nil
	}
	if k.checkMaxPayload(acc) {
		k.mapAndPublish(acc, q.Subject, nil)
		if w.interest != nil {
			k.followLinks()
			k.addInboundNotes(w.interest.LinkEnds(acc.Name), q.Subject)
		}
		k.addMQTTSessions(acc)
		k.setVerdict(acc)
		k.addJetStreamSteps()
		k.noteQoS()
		if k.result.Verdict != NotDelivered {
			k.noteLoss()
		}
	}
	// The subject may be a typo, so suggest similar subjects.
	if rule := k.result.Rule; rule == ByPermission || rule == ByImport || rule == ByInterest {
		k.result.Nearest = w.similarSubjects(acc, u, q.Subject)
		k.result.suspectTypo()
	}
	k.noteSimilarServices()
	if hint := TopicHint(q.Subject); hint != "" && q.Topic == "" && k.result.Rule == ByInterest {
		k.result.Notes = append(k.result.Notes, Step{Text: hint})
	}
	k.noteHidingRules()
	k.checkReplyPermission()
	k.result.Notes = append(k.result.Notes, w.traceViewNotes(acc, q.User)...)
	return k.result, nil
}

// findPublisher returns the user that q names and sets q.Account to that user's account. It returns a nil user if q
// names only an account.
func (w *Model) findPublisher(q *Question) (*user, error) {
	var u *user
	if q.User != "" {
		u = w.findUser(q.Account, q.User)
		if u == nil {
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
	return w.interest.ConnectedUser(account, name).toUser(name)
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
