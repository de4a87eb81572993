package conf

import (
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

var permissionFields optionDecoders[Permissions]

func init() {
	type P = Permissions
	permissionFields = optionDecoders[P]{
		"publish":         func(d *decoder, p *P, f *field) { p.Publish = d.decodeSubjectPermission(f, false) },
		"subscribe":       func(d *decoder, p *P, f *field) { p.Subscribe = d.decodeSubjectPermission(f, true) },
		"allow_responses": func(d *decoder, p *P, f *field) { p.Response = d.decodeResponsePermission(f) },
	}
	permissionFields.addAliases("publish", "pub", "import")
	permissionFields.addAliases("subscribe", "sub", "export")
	permissionFields.addAliases("allow_responses", "publish_allow_responses")
}

// decodePermissions decodes the permissions of a user.
func (d *decoder) decodePermissions(f *field) *Permissions {
	t, ok := f.Node.Value.(*tree)
	if !ok {
		d.fail(f.Pos, "Expected permissions to be a map/struct, got %v", f.Node.PlainValue())
		return nil
	}
	p := new(Permissions)
	decodeBlock(d, permissionFields, p, t, unknownPermissionsKey)
	return p
}

// decodeSubjectPermission decodes a publish or subscribe permission. The value is a subject, a list of subjects, or a
// map with allow and deny lists. If allowQueues is true, a subject may be followed by a queue group name.
func (d *decoder) decodeSubjectPermission(f *field, allowQueues bool) *SubjectPermission {
	t, ok := f.Node.Value.(*tree)
	if !ok {
		return &SubjectPermission{Allow: d.subjectList(f, allowQueues), AllowPos: Pos(f.Pos)}
	}
	p := new(SubjectPermission)
	decodeBlock(d, optionDecoders[SubjectPermission]{
		"allow": func(d *decoder, p *SubjectPermission, f *field) {
			p.Allow, p.AllowPos = d.subjectList(f, allowQueues), Pos(f.Pos)
		},
		"deny": func(d *decoder, p *SubjectPermission, f *field) {
			p.Deny, p.DenyPos = d.subjectList(f, allowQueues), Pos(f.Pos)
		},
	}, p, t, unknownSubjectPermissionKey)
	return p
}

func (d *decoder) subjectList(f *field, allowQueues bool) []string {
	switch f.Node.Value.(type) {
	case string, []*node:
	default:
		d.fail(f.Pos, "Expected subject permissions to be a subject, or array of subjects, got %s", typeName(f.Node.Value))
		return nil
	}
	list := d.stringList(f)
	for _, s := range list {
		words := strings.Fields(s)
		isSubject := len(words) == 1 && s == words[0] && subject.Valid(s)
		hasQueue := allowQueues && len(words) == 2 && subject.Valid(words[0])
		if !isSubject && !hasQueue {
			d.fail(f.Pos, "subject %q is not a valid subject", s)
		}
		if hasQueue && !subject.Valid(words[1]) {
			d.fail(f.Pos, "queue %q is not a valid queue", words[1])
		}
	}
	return list
}

// decodeResponsePermission decodes allow_responses.
func (d *decoder) decodeResponsePermission(f *field) *ResponsePermission {
	switch v := f.Node.Value.(type) {
	case bool:
		if !v {
			return nil
		}
		return new(ResponsePermission)
	case *tree:
		r := new(ResponsePermission)
		decodeBlock(d, responsePermissionFields, r, v, unknownPermissionsKey)
		return r
	default:
		d.fail(f.Pos, "error parsing response permissions, expected a boolean or a map")
		return nil
	}
}

var responsePermissionFields optionDecoders[ResponsePermission]

func init() {
	type R = ResponsePermission
	responsePermissionFields = optionDecoders[R]{
		"max":     intOption(func(r *R) *int { return &r.MaxMsgs }),
		"expires": durationOption(func(r *R) *time.Duration { return &r.Expires }),
	}
	responsePermissionFields.addAliases("max", "max_msgs", "max_messages", "max_responses")
	responsePermissionFields.addAliases("expires", "expiration", "ttl")
}
