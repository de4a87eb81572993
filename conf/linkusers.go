package conf

import "slices"

// LinkUser is a user and password with which other servers open routes or gateways.
type LinkUser struct{ Username, Password string }

// Users returns the credentials that routes are accepted with, none if any server is accepted.
// This server presents the first to servers that it learns of by gossip.
func (c *ClusterOpts) Users() []LinkUser { return linkUsers(c.Username, c.Password, c.OtherUsers) }

// Users returns the credentials that gateways are accepted with, none if any server is accepted.
// This server presents the first to clusters for which no URL has credentials.
func (g *GatewayOpts) Users() []LinkUser { return linkUsers(g.Username, g.Password, g.OtherUsers) }

func linkUsers(name, password string, others []LinkUser) []LinkUser {
	if name == "" {
		return others
	}
	return append([]LinkUser{{name, password}}, others...)
}

// maxLinkUsers bounds the passwords that one CONNECT is compared with: each may be a bcrypt hash.
const maxLinkUsers = 16

// decodeLinkPassword decodes one password, or a list of passwords that are accepted together.
func decodeLinkPassword(d *decoder, a *authBlock, f *field) {
	list, ok := f.Node.Value.([]*node)
	switch {
	case !ok:
		text(func(a *authBlock) *string { return &a.password })(d, a, f)
	case len(list) == 0:
		d.fail(f.Pos, "%s is an empty list: give at least one password", f.Key)
	default:
		a.passwords = d.strings(f)
	}
}

var linkUserFields = block[LinkUser]{
	"user":     text(func(u *LinkUser) *string { return &u.Username }),
	"username": text(func(u *LinkUser) *string { return &u.Username }),
	"password": text(func(u *LinkUser) *string { return &u.Password }),
	"pass":     text(func(u *LinkUser) *string { return &u.Password }),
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
			d.mistyped(n.At(), "an entry of users", n, kindMap)
			continue
		}
		var u LinkUser
		before := len(d.problems)
		decodeBlock(d, linkUserFields, &u, t, unknownTop)
		if len(d.problems) == before && u.Username == "" {
			d.fail(entryPos(n, t), "User entry requires a user")
		}
		a.others = append(a.others, u)
	}
}

// collectLinkUsers puts the first accepted credentials into a.user and a.password, and the rest
// into a.others, whichever form the block has.
func (d *decoder) collectLinkUsers(a *authBlock, at place, who string) {
	switch {
	case a.hasUsers && (a.user != "" || a.password != "" || a.passwords != nil):
		d.fail(at, "Can not have a single user/pass and a users array")
	case a.passwords != nil && a.user == "":
		d.fail(at, "%s authorization has passwords but no user: add one", who)
	case len(a.others)+len(a.passwords) > maxLinkUsers:
		d.fail(at, "%s authorization has more than %d passwords: remove those that no server presents", who, maxLinkUsers)
	}
	for _, password := range a.passwords {
		a.others = append(a.others, LinkUser{a.user, password})
	}
	if len(a.others) > 0 {
		a.user, a.password = a.others[0].Username, a.others[0].Password
		a.others = slices.Clone(a.others[1:])
	}
}
