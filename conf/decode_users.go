package conf

import (
	"fmt"
	"slices"
	"strings"
)

// userEntry holds the values of an entry in a users list that is being decoded.
type userEntry struct {
	user, password, nkey string
	permissions          *Permissions
	connectionTypes      []string
	proxyRequired        bool
	nkeyPos              position
}

// mapErrorPos returns the position at which to report an error about the map t as a whole: the position of its last
// field, or the end of the map if it is empty.
func mapErrorPos(n *node, t *tree) position {
	if len(t.Fields) == 0 {
		return n.End
	}
	return t.Fields[len(t.Fields)-1].Pos
}

var userFields optionDecoders[userEntry]

func init() {
	type U = userEntry
	userFields = optionDecoders[U]{
		"user":     stringOption(func(u *U) *string { return &u.user }),
		"password": stringOption(func(u *U) *string { return &u.password }),
		"nkey": func(d *decoder, u *U, f *field) {
			u.nkeyPos = f.Pos
			stringOption(func(u *U) *string { return &u.nkey })(d, u, f)
		},
		"permissions":              func(d *decoder, u *U, f *field) { u.permissions = d.decodePermissions(f) },
		"allowed_connection_types": func(d *decoder, u *U, f *field) { u.connectionTypes = d.decodeConnectionTypes(f) },
		"proxy_required":           boolOption(func(u *U) *bool { return &u.proxyRequired }),
	}
	userFields.addAliases("user", "username")
	userFields.addAliases("password", "pass")
	userFields.addAliases("permissions", "permission", "authorization")
	userFields.addAliases("allowed_connection_types", "connection_types", "clients")
}

// decodeUserList decodes a users list and returns the password users and the nkey users separately. acc is the account
// that contains the list, or nil for the top-level authorization block.
func (d *decoder) decodeUserList(f *field, acc *Account) (users []*User, nkeys []*NkeyUser) {
	list, ok := f.Node.Value.([]*node)
	if !ok {
		d.fail(f.Pos, "Expected users field to be an array, got %v", redactedUserValue(f.Node))
		return nil, nil
	}
	for _, n := range list {
		t, ok := n.Value.(*tree)
		if !ok {
			d.fail(n.ErrorPos(), "Expected user entry to be a map/struct, got %v", redactedUserValue(n))
			continue
		}
		e, before := new(userEntry), len(d.problems)
		decodeBlock(d, userFields, e, t, unknownField)
		if len(d.problems) > before {
			continue
		}
		switch {
		case e.nkey != "" && (e.user != "" || e.password != ""):
			d.fail(mapErrorPos(n, t), "Nkey users do not take usernames or passwords")
		case e.nkey != "" && !validUserKey(e.nkey):
			d.fail(e.nkeyPos, "Not a valid public nkey for a user")
		case e.nkey != "":
			nkeys = append(nkeys, &NkeyUser{
				Nkey: e.nkey, Account: acc, Permissions: e.permissions, AllowedConnectionTypes: e.connectionTypes,
				ProxyRequired: e.proxyRequired, Pos: Pos(n.Pos),
			})
		case e.user == "":
			d.fail(mapErrorPos(n, t), "User entry requires a user")
		default:
			users = append(users, &User{
				Username: e.user, Password: e.password, Account: acc, Permissions: e.permissions,
				AllowedConnectionTypes: e.connectionTypes, ProxyRequired: e.proxyRequired, Pos: Pos(n.Pos),
			})
		}
	}
	return users, nkeys
}

// connectionTypes are the values of allowed_connection_types.
var connectionTypes = []string{"STANDARD", "WEBSOCKET", "LEAFNODE", "LEAFNODE_WS", "MQTT", "MQTT_WS", "IN_PROCESS"}

func (d *decoder) decodeConnectionTypes(f *field) []string {
	var types, unknown []string
	for _, s := range d.stringList(f) {
		if u := strings.ToUpper(s); slices.Contains(connectionTypes, u) {
			types = append(types, u)
		} else {
			unknown = append(unknown, u)
		}
	}
	if len(unknown) > 0 {
		d.fail(f.Pos, "invalid connection types %s", quotedList(unknown))
	}
	return types
}

func quotedList(list []string) string {
	quoted := make([]string, len(list))
	for i, s := range list {
		quoted[i] = fmt.Sprintf("%q", s)
	}
	return "[" + strings.Join(quoted, " ") + "]"
}
