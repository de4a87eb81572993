package conf

import "strings"

// leafUserFields holds the decoders for a user entry in the leafnodes block. Such an entry has an account option,
// whereas other users belong to the account in whose block they are listed.
var leafUserFields optionDecoders[User]

func init() {
	type U = User
	leafUserFields = optionDecoders[U]{
		"user":     stringOption(func(u *U) *string { return &u.Username }),
		"password": stringOption(func(u *U) *string { return &u.Password }),
		"account":  stringOption(func(u *U) *string { return &u.AccountName }),

		"proxy_required": boolOption(func(u *U) *bool { return &u.ProxyRequired }),
	}
	leafUserFields.addAliases("user", "username")
	leafUserFields.addAliases("password", "pass")
}

// decodeLeafUsers decodes the users in the leafnodes block.
func (d *decoder) decodeLeafUsers(f *field) []*User {
	list, ok := f.Node.Value.([]*node)
	if !ok {
		d.fail(f.Pos, "Expected users field to be an array, got %v", redactedUserValue(f.Node))
		return nil
	}
	var users []*User
	for _, n := range list {
		t, ok := n.Value.(*tree)
		if !ok {
			d.fail(n.ErrorPos(), "Expected user entry to be a map/struct, got %v", redactedUserValue(n))
			continue
		}
		u, before := &User{Pos: Pos(n.Pos)}, len(d.problems)
		decodeBlock(d, leafUserFields, u, t, unknownField)
		if len(d.problems) > before {
			continue
		}
		if u.Username == "" {
			d.fail(mapErrorPos(n, t), "User entry requires a user")
			continue
		}
		users = append(users, u)
	}
	return users
}

func decodeLeafNkey(d *decoder, a *authBlock, f *field) {
	v, ok := typedValue[string](d, f)
	if ok && !validUserKey(v) {
		d.fail(f.Pos, "Not a valid public nkey for a user")
	}
	a.nkey = v
}

// decodeLeafAuth decodes the authorization of the leafnode listener.
func decodeLeafAuth(d *decoder, l *LeafNodeOpts, f *field) {
	a := d.decodeAuthorization(f, leafAuthFields)
	if a == nil {
		return
	}
	if a.user != "" && len(a.users) > 0 {
		d.fail(f.Pos, "can not have a single user/pass and a users array")
	}
	seen := make(map[string]bool)
	for _, u := range a.users {
		if seen[u.Username] {
			d.fail(f.Pos, "duplicate user %q detected in leafnode authorization", u.Username)
		}
		seen[u.Username] = true
	}
	l.Username = a.user
	l.Password = a.password
	l.AuthTimeout = a.timeout
	l.Account = a.account
	l.Nkey = a.nkey
	l.Users = a.users
	l.ProxyRequired = a.proxyRequired
}

// minLeafVersion is the lowest version that the leafnode option min_version accepts, in the encoding of parseVersion:
// ten bits each for major, minor and patch.
const minLeafVersion = 2<<20 | 8<<10 // 2.8.0

// decodeLeafMinVersion decodes min_version, the oldest release that may connect as a leafnode.
func decodeLeafMinVersion(d *decoder, l *LeafNodeOpts, f *field) {
	v, ok := typedValue[string](d, f)
	if !ok {
		return
	}
	number, ok := parseVersion(v)
	switch {
	case !ok:
		d.fail(f.Pos, "invalid leafnode's minimum version: invalid semver")
	case number < minLeafVersion:
		d.fail(f.Pos, "the minimum version should be at least 2.8.0")
	}
	l.MinVersion = v
}

// parseVersion parses a version of the form major.minor.patch into a single integer, so that versions can be compared.
func parseVersion(s string) (number int, ok bool) {
	s, _, _ = strings.Cut(strings.TrimPrefix(s, "v"), "-")
	s, _, _ = strings.Cut(s, "+")
	parts := strings.Split(s, ".")
	if len(parts) != 3 {
		return 0, false
	}
	for _, p := range parts {
		n := 0
		for _, c := range []byte(p) {
			if c < '0' || c > '9' || n > 999 {
				return 0, false
			}
			n = n*10 + int(c-'0')
		}
		if p == "" || n > 1023 {
			return 0, false
		}
		number = number<<10 | n
	}
	return number, true
}
