package core

// The login request of an auth callout holds a password. This file ensures that only servers and the callout's
// users see such requests and their responses. Other messages pay only for isLogin. [A-24] [P-32]

import (
	"bytes"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// loginWarningInterval is the least time between two of an account's warnings about subscribers that get no login
// requests.
const loginWarningInterval = time.Minute

// leafnodeRemedy says how to let login traffic cross a leafnode connection.
const leafnodeRemedy = "give the leafnode's remote a user of its own, and add that user to auth_users on this server"

// maxAuthUsersBytes limits the list of auth users in an envelope, which has to fit into a control line.
const maxAuthUsersBytes = 1024

// authUsers lists the auth_users of a callout, and is empty if there is no callout. It is in the format of an
// envelope's field: the byte 1, and then each name with its length as a uvarint.
type authUsers string

func newAuthUsers(names []string) authUsers {
	list := []byte{1}
	for _, name := range names {
		list = field.AppendText(list, name)
	}
	return authUsers(list)
}

func (u authUsers) contains(name string) bool {
	for rest := []byte(u[1:]); ; {
		next, after, ok := field.CutText(rest)
		if !ok {
			return false
		}
		if name != "" && string(next) == name {
			return true
		}
		rest = after
	}
}

// envelopeField returns the field that tells another server the names. A name that is cut off does not count there.
func (u authUsers) envelopeField() string {
	return string(field.AppendText([]byte{tagAuthUsers}, u[:min(len(u), maxAuthUsersBytes)]))
}

// accountCallout is the part of an Account that concerns its auth callout.
type accountCallout struct {
	users       atomic.Pointer[authUsers] // nil if the account has no callout
	lastWarning mono.Atomic

	// aliases has the subscriptions that are announced beside those of auth users with wildcards; see
	// login_interest.go. It is guarded by the account's interestMu.
	aliases map[*Subscription]*Subscription
}

// SetAuthUsers sets the auth_users of the callout whose service is in this account. An empty list means that there is
// no such callout. Which of the accepted connections are those users is decided at their login; see Grant.IsAuthUser.
func (a *Account) SetAuthUsers(names []string) {
	var users *authUsers
	if len(names) > 0 {
		users = new(newAuthUsers(names))
	}
	if before := a.callout.users.Swap(users); before != nil || users != nil {
		a.updateLoginInterest()
	}
}

func (a *Account) hasCallout() bool { return a.callout.users.Load() != nil }

// SetDialedUser sets the user as which this server logs in to the hub of the leafnode connection c. If that is one of
// the account's auth_users, the callout's service may be on the hub. Call it before the connection's first
// subscription.
func (c *Conn) SetDialedUser(name string) { c.dialedUser = name }

// isLogin reports whether s is the subject of a login request or of a response to one.
func (a *Account) isLogin(s []byte) bool {
	s = TrimAllGatewayPrefixes(s)
	return subject.HasPrefix(s, "$SYS.") && reserved.Lookup(s, a.isSystem.Load()).IsLogin
}

// isGuardedLogin is like isLogin, but false unless this server knows of a callout in the account.
func (a *Account) isGuardedLogin(s []byte) bool { return a.hasCallout() && a.isLogin(s) }

func isLoginRequest(s []byte) bool { return string(TrimAllGatewayPrefixes(s)) == reserved.LoginSubject }

// loginPrefix returns the part of the subject s with which a subscription must begin in order to ask for login traffic.
// That is all of a request's subject, and all but the last token of a response's.
func loginPrefix(s []byte) []byte {
	switch {
	case IsGatewayReply(s):
		return s[:len(gatewayReplyPrefix)]
	case isLoginRequest(s):
		return s
	}
	return s[:bytes.LastIndexByte(s, '.')+1]
}

// isAuthUser reports whether c has logged in to acc as one of users. Only NATS clients and leafnodes count.
func (c *Conn) isAuthUser(acc *Account, users authUsers) bool {
	g := c.Grant()
	switch {
	case g == nil || g.Account != acc || c.mqtt != nil:
		return false
	case c.dialedUser != "":
		return users.contains(c.dialedUser)
	case acc.hasCallout():
		return g.IsAuthUser
	}
	// Only the asking server has the callout. The name of a user that a service has issued proves nothing.
	isIssued := g.Token != nil && g.Token.Rule == ""
	return !isIssued && users.contains(g.User)
}

// localAuthUsers returns the value of SetAuthUsers.
func (a *Account) localAuthUsers() authUsers {
	if users := a.callout.users.Load(); users != nil {
		return *users
	}
	return ""
}

// authUsersFor returns the users that may receive the login traffic m. If the account has no callout on this server, a
// server of the same cluster or supercluster may have named them.
func (p *Publisher) authUsersFor(m *Msg) authUsers {
	users := m.Account.localAuthUsers()
	isFromTrustedServer := p.conn != nil && (p.kind.IsRoute() || p.kind.IsGateway())
	if users == "" && isFromTrustedServer {
		return p.conn.readEnvelope(m.Queues).authUsers
	}
	return users
}

// mayPublishLogin reports whether the sender of m, a login request or a response, may publish it. Without a callout
// nobody is restricted: the account may be that of a service for another server, or of a service's tests.
func (p *Publisher) mayPublishLogin(m *Msg) bool {
	users := m.Account.localAuthUsers()
	switch {
	case m.intent == IntentServer: // a reload may have removed the callout while a login waited for its service
		return users != "" || m.importedBy != nil
	case users == "":
		return true
	case m.intent != intentPeer && m.intent != IntentFlowControl: // the latter is that of an imported service's response
		return false
	case m.importedBy != nil: // the account may offer its service to the leafnodes of other accounts
		export := m.importedBy.Export
		return m.From.IsLeafnode() && export != nil && export.Subject == reserved.LoginSubject
	case m.From.IsRoute(), m.From.IsGateway(), m.crossedAccount:
		return true
	case p.conn == nil || m.From != p.kind, m.From.IsClient() && isLoginRequest(m.Subject):
		return false
	}
	return p.conn.isAuthUser(m.Account, users)
}

// admitsLoginResponse reports whether the client's message m is a response to a login request, and its user may send
// one.
func (p *Publisher) admitsLoginResponse(m *Msg) bool {
	return !IsGatewayReply(m.Subject) && m.Account.isGuardedLogin(m.Subject) && p.mayPublishLogin(m)
}

// mayReceiveLogin reports whether sub may receive login traffic; see loginPrefix. If users is empty, this server does
// not know who the service is. A client or leafnode then has to ask for the subject, so that none overhears it by a
// wildcard.
func mayReceiveLogin(sub *Subscription, prefix []byte, users authUsers) bool {
	c := sub.conn
	asksForIt := strings.HasPrefix(sub.subject, string(prefix))
	switch {
	case sub.viaImport != nil:
		return false
	case c == nil && isLoginRequest(prefix): // the account may import the service
		return asksForIt && sub.IsServiceImport()
	case c == nil:
		return asksForIt && !sub.servesUsers
	case c.Kind().IsRoute():
		return asksForIt
	case users == "":
		return asksForIt && c.mqtt == nil
	}
	return c.isAuthUser(sub.acc, users) && (asksForIt || c.Kind().IsClient())
}

// mayCarryLogin reports whether the leafnode connection c may carry m, as far as login traffic is concerned.
func (c *Conn) mayCarryLogin(m *Msg) bool {
	return !m.Account.isGuardedLogin(m.Subject) || c.isAuthUser(m.Account, m.Account.localAuthUsers())
}

// admitLogin is like mayCarryLogin for login traffic that has arrived on c, and logs a refusal.
func (c *Conn) admitLogin(m *Msg) bool {
	if c.mayCarryLogin(m) {
		return true
	}
	if m.Account.callout.lastWarning.RenewAfter(loginWarningInterval) {
		c.broker.log.Warnf("%s - A login request or response in account %q is refused. If the other server uses the auth callout, %s",
			c, m.Account.name, leafnodeRemedy)
	}
	return false
}

// isPrivateLogin reports whether m, which was received on c, is login traffic that no trace or watch may record.
// Login traffic that a client has forged may be recorded. So may a client's request in an account without a
// callout.
func (c *Conn) isPrivateLogin(m *Msg) bool {
	if m.Account == nil || !m.Account.isLogin(m.Subject) {
		return false
	}
	return c.Kind().IsLink() || (!isLoginRequest(m.Subject) && c.publisher.mayPublishLogin(m))
}

// nameAuthUsers tells the routes and gateways among the targets who may receive a login request.
func nameAuthUsers(targets []linkTarget, users authUsers) {
	for i := range targets {
		if t := &targets[i]; !t.conn.Kind().IsLeafnode() {
			t.marks = users.envelopeField()
		}
	}
}

// warnOfExcludedSubscriber is called for a login request that nobody has taken. It logs a subscriber that was not
// allowed to.
func (p *Publisher) warnOfExcludedSubscriber(m *Msg, receivers *privateReceivers) {
	r := p.Match(m.Account, m.Subject)
	subs := slices.Clone(r.Plain)
	for _, g := range r.Queues {
		subs = append(subs, g.Members...)
	}
	subs = slices.DeleteFunc(subs, receivers.includes)
	if len(subs) == 0 {
		return
	}
	// The longest subject is the most likely to be the service's.
	warnOfExcludedLogin(slices.MaxFunc(subs, func(a, b *Subscription) int { return len(a.subject) - len(b.subject) }))
}

// warnOfExcludedLogin logs that sub gets no login requests, and what to do if it belongs to the service.
func warnOfExcludedLogin(sub *Subscription) {
	acc, c := sub.acc, sub.conn
	if !acc.callout.lastWarning.RenewAfter(loginWarningInterval) {
		return
	}
	var who, remedy string
	switch {
	case c == nil || sub.viaImport != nil:
		who, remedy = "A stream or import", "import the service with exactly the subject "+reserved.LoginSubject
	case c.Kind().IsLink() && sub.subject != reserved.LoginSubject:
		who, remedy = c.String(), "make it subscribe to exactly "+reserved.LoginSubject
	case c.Kind().IsLeafnode():
		who, remedy = c.String(), leafnodeRemedy
	default:
		who, remedy = c.String(), "connect it as a NATS client with one of the auth_users"
	}
	acc.broker.log.Warnf("%s - The subscription to %.128q in account %q gets no login requests. If it is the auth callout service's, %s",
		who, sub.subject, acc.name, remedy)
}
