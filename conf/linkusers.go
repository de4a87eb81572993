package conf

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
)

// LinkUser is a user name and password with which a server logs in on a route or gateway connection.
type LinkUser struct{ Username, Password string }

// Users returns the credentials that this server accepts on incoming routes. An empty result means that no
// credentials are required. The server presents the first entry when it dials a server that it discovered through
// gossip.
func (c *ClusterOpts) Users() []LinkUser { return linkUsers(c.Username, c.Password, c.OtherUsers) }

// Users returns the credentials that this server accepts on incoming gateway connections. An empty result means that no
// credentials are required. The server presents the first entry when it dials a cluster whose URLs contain no
// credentials.
func (g *GatewayOpts) Users() []LinkUser { return linkUsers(g.Username, g.Password, g.OtherUsers) }

func linkUsers(name, password string, others []LinkUser) []LinkUser {
	if name == "" {
		return others
	}
	return append([]LinkUser{{name, password}}, others...)
}

// maxLinkUsers is the maximum number of passwords for routes or for gateways. The limit exists because a CONNECT may be
// compared with every password, and checking a bcrypt hash is slow.
const maxLinkUsers = 16

// decodeLinkPassword decodes the password for routes or gateways. The value is one password, or a list of passwords
// that are all accepted.
func decodeLinkPassword(d *decoder, a *authBlock, f *field) {
	list, ok := f.Node.Value.([]*node)
	switch {
	case !ok:
		stringOption(func(a *authBlock) *string { return &a.password })(d, a, f)
	case len(list) == 0:
		d.fail(f.Pos, "%s is an empty list: give at least one password", f.Key)
	default:
		for _, w := range d.stringsWithPos(f) {
			if w.text == "" {
				d.fail(w.pos, "%s has an empty entry, which would admit a server without a password: remove it", f.Key)
			}
			a.passwords = append(a.passwords, w.text)
		}
	}
}

var linkUserFields = optionDecoders[LinkUser]{
	"user":     stringOption(func(u *LinkUser) *string { return &u.Username }),
	"username": stringOption(func(u *LinkUser) *string { return &u.Username }),
	"password": stringOption(func(u *LinkUser) *string { return &u.Password }),
	"pass":     stringOption(func(u *LinkUser) *string { return &u.Password }),
}

// decodeLinkUsers decodes the users of routes or gateways. A name may occur more than once, with an
// old and a new password.
func decodeLinkUsers(d *decoder, a *authBlock, f *field) {
	a.hasUsers = true
	list, ok := f.Node.Value.([]*node)
	if !ok || len(list) == 0 {
		d.fail(f.Pos, "users has to be a list such as [{user: a, password: b}]")
		return
	}
	for _, n := range list {
		t, ok := n.Value.(*tree)
		if !ok {
			d.failWrongType(n.ErrorPos(), "an entry of users", n, kindMap)
			continue
		}
		var u LinkUser
		before := len(d.problems)
		decodeBlock(d, linkUserFields, &u, t, unknownField)
		a.otherUsers = append(a.otherUsers, u)
		if len(d.problems) > before {
			continue
		}
		switch {
		case u.Username == "":
			d.fail(mapErrorPos(n, t), "User entry requires a user")
		case u.Password == "":
			d.fail(mapErrorPos(n, t), "User entry would admit a server without a password: give it one")
		}
	}
}

// collectLinkUsers normalizes the credentials of a route or gateway authorization block, which may be written as a
// single password, a list of passwords or a list of users. It stores the first pair in a.user and a.password, and the
// remaining pairs in a.otherUsers.
func (d *decoder) collectLinkUsers(a *authBlock, at position, blockName string) {
	hasSingleUser := a.user != "" || a.password != "" || a.passwords != nil
	switch {
	case a.hasUsers && hasSingleUser:
		d.fail(at, "Can not have a single user/pass and a users array")
	case a.passwords != nil && a.user == "":
		d.fail(at, "%s authorization has passwords but no user: add one", blockName)
	case len(a.otherUsers)+len(a.passwords) > maxLinkUsers:
		d.fail(at, "%s authorization has more than %d passwords: remove those that no server presents", blockName, maxLinkUsers)
	}
	for _, password := range a.passwords {
		a.otherUsers = append(a.otherUsers, LinkUser{a.user, password})
	}
	if len(a.otherUsers) > 0 {
		a.user, a.password = a.otherUsers[0].Username, a.otherUsers[0].Password
		a.otherUsers = slices.Clone(a.otherUsers[1:])
	}
}

// bcryptHashPattern matches the beginning of a password that is stored as a hash.
var bcryptHashPattern = regexp.MustCompile(`^\$2[abxy]\$\d\d\$`)

func (u LinkUser) hasHashedPassword() bool { return bcryptHashPattern.MatchString(u.Password) }

func hasCredentials(urls []*url.URL) bool {
	return slices.ContainsFunc(urls, func(u *url.URL) bool { return u != nil && u.User != nil })
}

// checkLinkPasswords checks the passwords of routes and gateways. An empty password in a list is an error.
//
// When the server dials a URL that has no credentials, it sends the first configured password. If that is a bcrypt
// hash, the other server rejects it, so checkLinkPasswords warns where this is likely. Configuring only hashes is fine
// as long as the URLs contain credentials.
func (f *ineffectiveOptions) checkLinkPasswords(o *Options) {
	checkUsers := func(path string, users []LinkUser, inURLs, needed bool) {
		if len(users) > 1 && slices.ContainsFunc(users, func(u LinkUser) bool { return u.Password == "" }) {
			f.errs = append(f.errs, Problem{Pos: f.positions[path],
				Text: fmt.Sprintf("%q has an empty password among others, which would admit a server without a password: remove it", path)})
		}
		if len(users) == 0 || !users[0].hasHashedPassword() {
			return
		}
		hasPlain := slices.ContainsFunc(users, func(u LinkUser) bool { return !u.hasHashedPassword() })
		if needed || hasPlain || (len(users) > 1 && !inURLs) {
			f.warnings = append(f.warnings, Problem{Pos: f.positions[path], Text: fmt.Sprintf("the first password of %q is a bcrypt hash, "+
				"which other servers refuse when this one presents it: put a plain password first, or list every server in a URL with credentials", path)})
		}
	}
	checkUsers("cluster.authorization", o.Cluster.Users(), hasCredentials(o.Routes), false)
	var inURLs, needed bool
	for _, r := range o.Gateway.Gateways {
		// Skip this server's own cluster. It appears here when all clusters use the same list of gateways.
		if r != nil && r.Name != o.Gateway.Name {
			has := hasCredentials(r.URLs)
			inURLs, needed = inURLs || has, needed || !has
		}
	}
	checkUsers("gateway.authorization", o.Gateway.Users(), inURLs, needed)
}
