package conf

// This file finds the configurations with which earlier releases admitted other peers than this one does. What the
// configuration can settle is a warning, and what only its author can judge is a note. docs/how-to/upgrade.md has the
// whole list.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// userListener describes a listener on which the top-level users can log in.
type userListener struct {
	name            string   // as messages call it
	connectionTypes []string // of the connections that it accepts
	maps            bool     // it has verify_and_map
	noAuthUser      string
	noAuthUserPath  string
}

// listUserListeners returns the open listeners on which the top-level users can log in.
func (o *Options) listUserListeners() []userListener {
	const top = "no_auth_user"
	w := &o.Websocket
	m := &o.MQTT
	l := &o.LeafNode
	list := []userListener{{"client", []string{"STANDARD"}, o.TLSMap, o.NoAuthUser, top}}
	add := func(name string, block *TLS, noAuthUser string, connectionTypes ...string) {
		path := top
		if noAuthUser != "" {
			path = name + "." + top
		}
		list = append(list, userListener{name, connectionTypes, block.mapsCertificates(), cmp.Or(noAuthUser, o.NoAuthUser), path})
	}
	if w.Port != 0 && w.Username+w.Token == "" {
		add("websocket", w.TLSBlock, w.NoAuthUser, "WEBSOCKET")
	}
	if m.Port != 0 && m.Username+m.Token == "" {
		add("mqtt", m.TLSBlock, m.NoAuthUser, "MQTT", "MQTT_WS")
	}
	if o.leafnodesUseTopLevelUsers() {
		add("leafnodes", l.TLSBlock, "", "LEAFNODE", "LEAFNODE_WS")
	}
	return list
}

func (t *TLS) mapsCertificates() bool { return t != nil && t.Map }

func (o *Options) leafnodesUseTopLevelUsers() bool {
	l := &o.LeafNode
	return l.Port != 0 && l.Username+l.Nkey == "" && len(l.Users) == 0
}

// accepts reports whether u may use a type of connection that the listener accepts.
func (l *userListener) accepts(u *User) bool {
	isAccepted := func(t string) bool { return slices.Contains(l.connectionTypes, strings.ToUpper(t)) }
	return len(u.AllowedConnectionTypes) == 0 || slices.ContainsFunc(u.AllowedConnectionTypes, isAccepted)
}

// listNamedUsers returns the top-level users that have a name rather than an nkey.
func (o *Options) listNamedUsers() []*User {
	if len(o.Users) == 0 && o.Username != "" {
		return []*User{{Username: o.Username, Password: o.Password, Pos: o.positions["authorization.user"]}}
	}
	return o.Users
}

func loginChange(at Pos, format string, args ...any) Problem {
	return Problem{Pos: at, Text: "who can log in has changed: " + fmt.Sprintf(format, args...)}
}

// describeUsers names the first of some users, and counts the others.
func describeUsers(users []*User) string {
	if len(users) == 1 {
		return fmt.Sprintf("user %q", users[0].Username)
	}
	return fmt.Sprintf("user %q (and %d more)", users[0].Username, len(users)-1)
}

func selectUsers(users []*User, keep func(*User) bool) []*User {
	return slices.DeleteFunc(slices.Clone(users), func(u *User) bool { return !keep(u) })
}

func (f *ineffectiveOptions) checkLoginChanges(o *Options) {
	f.checkLeafnodeLoginChanges(o)
	if o.MaxConn < 0 {
		f.warnings = append(f.warnings, loginChange(o.positions["max_connections"], `a "max_connections" of 0 or less refuses `+
			"every client, although earlier releases took it for unlimited; to admit clients, write a large number, or remove it"))
	}
	if o.hasOperators() {
		return
	}
	for _, a := range o.Accounts {
		f.checkAccountChanges(a)
	}
	listeners := o.listUserListeners()
	isMapped := slices.ContainsFunc(listeners, func(l userListener) bool { return l.maps })
	for _, l := range listeners {
		if l.maps {
			f.checkMappingListener(o, &l)
		} else if isMapped {
			f.checkPasswordListener(o, &l)
		}
	}
	f.checkAnonymousClients(o, isMapped)
	if o.AuthCallout != nil {
		f.checkCalloutChanges(o)
	}
}

// checkAnonymousClients looks for the clients without credentials that used to get in because only the system account
// has users.
func (f *ineffectiveOptions) checkAnonymousClients(o *Options, isMapped bool) {
	const change = `%s is refused although only the system account has users; to admit it, %s; to confirm the refusal, add "authorization {}"`
	if !o.hasOnlySystemUsers() || o.NoAuthUser != "" {
		return
	}
	at := o.positions["accounts"]
	if isMapped {
		f.warnings = append(f.warnings, loginChange(at, change, "with verify_and_map, a certificate that names no user", "add its user"))
	} else if !o.AdmitsAnonymous() {
		f.warnings = append(f.warnings, loginChange(at, change, "with a second account, a client without credentials", `set "no_auth_user"`))
	}
}

// checkAccountChanges looks for the limits that used to be ignored, and for the lists of importers that are ignored
// now.
func (f *ineffectiveOptions) checkAccountChanges(a *Account) {
	isFromFile := a.Pos != Pos{}
	hasZeroLimit := a.Limits != nil && (a.Limits.MaxSubs == 0 || a.Limits.MaxPayload == 0)
	if isFromFile && hasZeroLimit {
		f.notes = append(f.notes, Problem{Pos: a.Pos, Text: fmt.Sprintf(`a "max_subs" or "max_payload" of 0 allows account %q nothing; `+
			"earlier releases took it for unlimited, which is -1", a.Name)})
	}
	for _, e := range a.Exports {
		if e.TokenPosition > 0 && len(e.Accounts) > 0 {
			f.warnings = append(f.warnings, Problem{Pos: e.Pos, Text: `"accounts" is not used: with "account_token_position", ` +
				"every account may import the subjects with its own name; remove one of the two"})
		}
	}
}

// checkMappingListener looks for the options that a listener with verify_and_map used to put before the certificate, or
// to ignore.
func (f *ineffectiveOptions) checkMappingListener(o *Options, l *userListener) {
	users := o.listNamedUsers()
	if l.noAuthUser != "" && len(users) > 0 {
		f.warnings = append(f.warnings, loginChange(o.positions[l.noAuthUserPath], "the %s listener takes the user from the "+
			`certificate, and refuses one that names no user; move "no_auth_user" into the websocket or mqtt block that needs it, or remove it`, l.name))
	}
	withPassword := selectUsers(users, func(u *User) bool { return u.Password != "" && l.accepts(u) })
	if len(withPassword) == 0 || l.name == "mqtt" { // MQTT has always asked for both
		return
	}
	const change = "on the %s listener, %s needs its password as well as its certificate; if its clients send none, remove the password"
	untyped := selectUsers(withPassword, func(u *User) bool { return len(u.AllowedConnectionTypes) == 0 })
	if len(untyped) == 0 || len(o.Users) == 0 {
		f.notes = append(f.notes, loginChange(withPassword[0].Pos, change, l.name, describeUsers(withPassword)))
		return
	}
	f.warnings = append(f.warnings, loginChange(untyped[0].Pos,
		change+`; to confirm that it needs both, list its "allowed_connection_types"`, l.name, describeUsers(untyped)))
}

// checkPasswordListener looks for the users of certificates whom a listener without verify_and_map used to admit by
// name.
func (f *ineffectiveOptions) checkPasswordListener(o *Options, l *userListener) {
	listeners := o.listUserListeners()
	users := selectUsers(o.listNamedUsers(), func(u *User) bool {
		isMapped := slices.ContainsFunc(listeners, func(other userListener) bool { return other.maps && other.accepts(u) })
		needsCertificate := isMapped && u.Password == ""
		return needsCertificate && u.Username != l.noAuthUser && l.accepts(u)
	})
	if len(users) > 0 {
		f.warnings = append(f.warnings, loginChange(users[0].Pos, "%s has only a certificate, so the %s listener, which has no "+
			"verify_and_map, refuses it; earlier releases could admit anybody who gave its name there; "+
			`leave %s out of its "allowed_connection_types", set verify_and_map there too, or give it a password, which it then needs everywhere`,
			describeUsers(users), l.name, strings.Join(l.connectionTypes, " and ")))
	}
}

// checkLeafnodeLoginChanges looks for the options of other listeners that used to apply to leafnodes and to MQTT over
// WebSocket.
func (f *ineffectiveOptions) checkLeafnodeLoginChanges(o *Options) {
	w := &o.Websocket
	hasUsers := len(o.listNamedUsers()) > 0
	hasMQTTOverWebSocket := w.Port != 0 && o.MQTT.Port != 0
	if hasMQTTOverWebSocket && hasUsers && w.TLSBlock.mapsCertificates() != o.MQTT.TLSBlock.mapsCertificates() {
		f.notes = append(f.notes, loginChange(o.positions["mqtt"], "MQTT over WebSocket follows the verify_and_map of the mqtt "+
			"block, not that of the websocket block; if devices use that port, give both blocks the same setting"))
	}
	if !o.leafnodesUseTopLevelUsers() {
		return
	}
	othersMap := o.TLSMap || (w.Port != 0 && w.TLSBlock.mapsCertificates())
	if hasUsers && othersMap && !o.LeafNode.TLSBlock.mapsCertificates() {
		f.notes = append(f.notes, loginChange(o.positions["leafnodes"], "leafnodes log in by password, because the verify_and_map "+
			`of other listeners does not apply to them; to map their certificates, set it in "leafnodes.tls"`))
	}
	hasCookies := w.JWTCookie+w.UserCookie+w.PassCookie+w.TokenCookie != ""
	hasOwnLogin := w.Username+w.Token != "" && !o.hasOperators()
	if w.Port != 0 && (hasCookies || hasOwnLogin) {
		f.notes = append(f.notes, loginChange(o.positions["websocket"], "the user, token and cookies of the websocket block admit "+
			"no leafnode; give leafnodes that use this port the credentials of the leafnode port"))
	}
}

// checkCalloutChanges looks for the logins that used to skip the auth callout or to depend on it, and for the users who
// could read its requests.
func (f *ineffectiveOptions) checkCalloutChanges(o *Options) {
	c, at := o.AuthCallout, o.positions["authorization.auth_callout"]
	if len(c.AllowedAccounts) > 0 {
		f.notes = append(f.notes, loginChange(cmp.Or(o.positions["authorization.auth_callout.allowed_accounts"], at),
			`"allowed_accounts" names the accounts whose configured users are sent to the callout; those of other accounts, `+
				"also of its own, log in by their credentials; the service can place users in any account, so check that it does not rely on the list"))
	}
	w, m := &o.Websocket, &o.MQTT
	hasWebSocketLogin := w.Port != 0 && w.Username+w.Token+w.NoAuthUser != ""
	hasMQTTLogin := m.Port != 0 && m.Username+m.Token+m.NoAuthUser != ""
	if hasWebSocketLogin || hasMQTTLogin {
		f.notes = append(f.notes, loginChange(at, "the callout also decides about the user, token and no_auth_user of the "+
			"websocket and mqtt blocks; let the service admit those that are to get in"))
	}
	account := cmp.Or(c.Account, GlobalAccount)
	if a := o.account(account); a != nil {
		f.checkCalloutImports(a)
	}
	isBystander := func(name string, a *Account) bool {
		return a != nil && a.Name == account && !slices.Contains(c.AuthUsers, name)
	}
	isShared := account == GlobalAccount ||
		slices.ContainsFunc(slices.Concat(o.Users, o.LeafNode.Users), func(u *User) bool { return isBystander(u.Username, u.Account) }) ||
		slices.ContainsFunc(o.Nkeys, func(u *NkeyUser) bool { return isBystander(u.Nkey, u.Account) })
	if isShared {
		f.notes = append(f.notes, Problem{Pos: at, Text: fmt.Sprintf(`only "auth_users" get and answer login requests; in earlier `+
			"releases, every user of account %q could; if one of those ran this configuration without an xkey, change the passwords and tokens of all users", account)})
	}
}

// checkCalloutImports looks for the imports of a callout's account that used to lead to its service.
func (f *ineffectiveOptions) checkCalloutImports(a *Account) {
	const request = "$SYS.REQ.USER.AUTH"
	if slices.ContainsFunc(a.Imports, func(im *Import) bool { return im.Service != "" && im.LocalSubject() == request }) {
		return
	}
	for _, im := range a.Imports {
		if im.Service != "" && subject.Matches(request, im.LocalSubject()) {
			f.warnings = append(f.warnings, loginChange(im.Pos, "an import with a wildcard gets no login requests; "+
				"if it leads to the auth callout's service, import exactly %q; otherwise narrow it", request))
		}
	}
}
