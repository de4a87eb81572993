package conf

import (
	"slices"

	"github.com/midge-nats/midge/internal/base/redact"
)

// authBlock holds the values of an authorization block that is being decoded.
type authBlock struct {
	user, password, token string
	timeout               float64 // seconds
	users                 []*User
	nkeys                 []*NkeyUser
	hasUsers              bool // the block has a users option, even if the list is empty
	proxyRequired         bool // the user must connect through a trusted proxy
	defaultPermissions    *Permissions
	callout               *AuthCallout
	account, nkey         string     // can be set only in the leafnodes block
	passwords             []string   // routes and gateways only: set if the password option is a list
	otherUsers            []LinkUser // routes and gateways only: credentials accepted besides user and password
}

// The decoders for authorization blocks. Each kind of listener accepts a different set of options.
var (
	authFields              optionDecoders[authBlock] // for clients
	linkAuthFields          optionDecoders[authBlock] // for routes and gateways
	leafAuthFields          optionDecoders[authBlock]
	websocketMQTTAuthFields optionDecoders[authBlock] // for WebSocket and MQTT
)

func init() {
	type A = authBlock
	authFields = optionDecoders[A]{
		"user":     stringOption(func(a *A) *string { return &a.user }),
		"password": stringOption(func(a *A) *string { return &a.password }),
		"token":    stringOption(func(a *A) *string { return &a.token }),
		"timeout":  decodeAuthTimeout,
		"users": func(d *decoder, a *A, f *field) {
			a.hasUsers = true
			a.users, a.nkeys = d.decodeUserList(f, nil)
		},
		"default_permissions": func(d *decoder, a *A, f *field) { a.defaultPermissions = d.decodePermissions(f) },
		"auth_callout":        func(d *decoder, a *A, f *field) { a.callout = d.decodeAuthCallout(f) },
		"proxy_required":      boolOption(func(a *A) *bool { return &a.proxyRequired }),
	}
	authFields.addAliases("user", "username")
	authFields.addAliases("password", "pass")
	authFields.addAliases("default_permissions", "default_permission", "permissions")
	authFields.addAliases("auth_callout", "auth_hook")
	linkAuthFields = authFields.withOnlyOptions("user", "username", "token", "timeout", "default_permissions", "default_permission", "permissions")
	linkAuthFields["password"], linkAuthFields["users"] = decodeLinkPassword, decodeLinkUsers
	linkAuthFields.addAliases("password", "pass")
	websocketMQTTAuthFields = authFields.withOnlyOptions("user", "username", "password", "pass", "token", "timeout")
	leafAuthFields = authFields.withOnlyOptions("user", "username", "password", "pass", "timeout", "proxy_required")
	leafAuthFields["account"] = stringOption(func(a *A) *string { return &a.account })
	leafAuthFields["nkey"] = decodeLeafNkey
	leafAuthFields["users"] = func(d *decoder, a *A, f *field) { a.hasUsers, a.users = true, d.decodeLeafUsers(f) }
}

// longAuthTimeout is the authentication timeout, in seconds, above which the decoder warns that the timeout is high.
const longAuthTimeout = 60

func decodeAuthTimeout(d *decoder, a *authBlock, f *field) {
	warnIfNegative(negativeAuthTimeout, secondsOption(func(a *authBlock) *float64 { return &a.timeout }))(d, a, f)
	if a.timeout > longAuthTimeout {
		d.warn(f.Pos, "invalid use of field %q: timeout of %v (%f seconds) is high, consider keeping it below 60 seconds", f.Key, f.Node.Value, a.timeout)
	}
}

// decodeAuthorization decodes an authorization block. The fields argument lists the options that the block may contain.
// If the value is not a map, decodeAuthorization reports an error and returns nil.
func (d *decoder) decodeAuthorization(f *field, fields optionDecoders[authBlock]) *authBlock {
	t, ok := f.Node.Value.(*tree)
	if !ok {
		d.fail(f.Pos, "Expected authorization to be a map, got %s", typeName(f.Node.Value))
		return nil
	}
	a := new(authBlock)
	decodeBlock(d, fields, a, t, unknownField)
	return a
}

// decodeLinkAuthorization decodes the authorization block inside a cluster or gateway block. blockName is "Cluster" or
// "Gateway" and is used in error messages.
func (d *decoder) decodeLinkAuthorization(f *field, blockName string) *authBlock {
	a := d.decodeAuthorization(f, linkAuthFields)
	if a == nil {
		return nil
	}
	d.collectLinkUsers(a, f.Pos, blockName)
	if a.token != "" {
		d.fail(f.Pos, "%s authorization does not support tokens", blockName)
	}
	if a.defaultPermissions != nil {
		d.warn(f.Pos, "invalid use of field %q: setting \"permissions\" within cluster authorization block is deprecated", f.Key)
	}
	return a
}

// applyDefaultPermissions assigns the default permissions p to each user that has no permissions of its own.
func applyDefaultPermissions(users []*User, nkeys []*NkeyUser, p *Permissions) {
	for _, u := range users {
		if u.Permissions == nil {
			u.Permissions = p
		}
	}
	for _, u := range nkeys {
		if u.Permissions == nil {
			u.Permissions = p
		}
	}
}

func decodeAuthorization(d *decoder, o *Options, f *field) {
	a := d.decodeAuthorization(f, authFields)
	if a == nil {
		return
	}
	switch {
	case a.user != "" && a.token != "":
		d.fail(f.Pos, "Cannot have a user/pass and token")
	case a.user != "" && a.hasUsers:
		d.fail(f.Pos, "Can not have a single user/pass and a users array")
	case a.token != "" && a.hasUsers:
		d.fail(f.Pos, "Can not have a token and a users array")
	}
	applyDefaultPermissions(a.users, a.nkeys, a.defaultPermissions)
	o.AuthorizationBlock = true
	o.Username = a.user
	o.Password = a.password
	o.Authorization = a.token
	o.AuthTimeout = a.timeout
	o.DefaultPermissions = a.defaultPermissions
	o.AuthCallout = a.callout
	o.ProxyRequired = a.proxyRequired
	o.Users = append(a.users, o.Users...)
	o.Nkeys = append(a.nkeys, o.Nkeys...)
	d.refuseDuplicateUsers(f.Pos, a.users, a.nkeys)
}

// refuseDuplicateUsers reports an error for each user name or nkey that is already defined, in the same account or in
// another one.
func (d *decoder) refuseDuplicateUsers(at position, users []*User, nkeys []*NkeyUser) {
	if d.users == nil {
		d.users, d.nkeys = make(map[string]bool), make(map[string]bool)
	}
	for _, u := range users {
		if d.users[u.Username] {
			d.fail(at, "Duplicate user %q detected", u.Username)
		}
		d.users[u.Username] = true
	}
	for _, u := range nkeys {
		if d.nkeys[u.Nkey] {
			d.fail(at, "Duplicate nkey %q detected", u.Nkey)
		}
		d.nkeys[u.Nkey] = true
	}
}

// decodeAuthCallout decodes the auth_callout block.
func (d *decoder) decodeAuthCallout(f *field) *AuthCallout {
	t, ok := typedValue[*tree](d, f)
	if !ok {
		return nil
	}
	c := &AuthCallout{Account: GlobalAccount}
	decodeBlock(d, calloutFields, c, t, unknownField)
	if c.Issuer == "" {
		d.fail(f.Pos, "Authorization callouts require an issuer to be specified")
	}
	if c.Issuer != "" && !validAccountKey(c.Issuer) {
		d.fail(f.Pos, "Expected callout user to be a valid public account nkey, got %q", redact.Keys(c.Issuer))
	}
	if c.XKey != "" && !validKey(c.XKey, prefixCurve) {
		d.fail(f.Pos, "Expected callout xkey to be a valid public xkey, got %q", redact.Keys(c.XKey))
	}
	if len(c.AuthUsers) == 0 {
		d.fail(f.Pos, "Authorization callouts require authorized users to be specified")
	}
	return c
}

var calloutFields optionDecoders[AuthCallout]

func init() {
	type C = AuthCallout
	calloutFields = optionDecoders[C]{
		"issuer":           stringOption(func(c *C) *string { return &c.Issuer }),
		"account":          stringOption(func(c *C) *string { return &c.Account }),
		"auth_users":       stringListOption(func(c *C) *[]string { return &c.AuthUsers }),
		"xkey":             stringOption(func(c *C) *string { return &c.XKey }),
		"allowed_accounts": stringListOption(func(c *C) *[]string { return &c.AllowedAccounts }),
	}
	calloutFields.addAliases("account", "acc")
	calloutFields.addAliases("auth_users", "users")
	calloutFields.addAliases("xkey", "key")
}

// runFinalChecks runs the checks that are possible only after the whole file has been decoded, and sets the Account
// field of each leafnode user.
func (d *decoder) runFinalChecks() {
	o := d.o
	mistakes := o.expandAccountHashes()
	d.problems = append(d.problems, mistakes...)
	if !d.accountsHaveErrors && len(mistakes) == 0 {
		for _, p := range CheckImports(o.Accounts) {
			p.Pos = Pos(d.accountsPos)
			d.problems = append(d.problems, p)
		}
	}
	if d.accountUsersPos.Line != 0 {
		switch {
		case o.Username != "":
			d.fail(d.accountUsersPos, "Can not have a single user/pass and accounts")
		case o.Authorization != "":
			d.fail(d.accountUsersPos, "Can not have a token and accounts")
		}
	}
	for _, u := range o.LeafNode.Users {
		i := slices.IndexFunc(o.Accounts, func(a *Account) bool { return a.Name == u.AccountName })
		if i >= 0 {
			u.Account = o.Accounts[i]
		}
	}
}
