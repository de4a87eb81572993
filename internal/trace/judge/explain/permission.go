package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/pubsub/access"
	"github.com/midge-nats/midge/internal/pubsub/reserved"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

// describeReserved returns the text that only servers may publish to subj.
func describeReserved(subj string) string {
	return fmt.Sprintf("%q is reserved for servers, whatever a user's permissions", subj)
}

// isReserved reports whether the publisher may not use subj in acc because it is a client. [P-20] [P-32]
func (k *deliveryWalk) isReserved(acc *conf.Account, subj string) bool {
	isSystem := acc.Name == k.model.systemAccount()
	class := reserved.Lookup([]byte(subj), isSystem).Class
	if class == reserved.State || class == reserved.StateFlowControl {
		return k.isMapped || (k.user != nil && k.user.permissions != nil)
	}
	return class >= reserved.ServerEvent || protocol.ForGateways(subj) || (strings.HasPrefix(subj, protocol.GroupPrefix) && !isSystem)
}

// checkPublishPermission reports whether the user may publish to a subject.
func (k *deliveryWalk) checkPublishPermission(acc *conf.Account, subj string) bool {
	u := k.user
	if k.isReserved(acc, subj) {
		k.publishDenial = &Obstacle{Rule: ByPermission, Step: Step{Text: describeReserved(subj)}, Remedy: reservedRemedy}
		return false
	}
	if u == nil || u.permissions == nil {
		return true
	}
	p := u.permissions.Publish
	if p == nil {
		p = &conf.SubjectPermission{}
	}
	deny := func(at conf.Pos, format string, v ...any) bool {
		text := fmt.Sprintf("user %s may not publish to %q: ", u.name, subj) + fmt.Sprintf(format, v...)
		if u.permissions.Response != nil && len(p.Allow)+len(p.Deny) > 0 {
			k.addNote(Step{Text: fmt.Sprintf("user %s may still publish to it in response to a request (allow_responses)", u.name)})
		}
		remedy := describePermitting(u.name, "publish", p, subj, "", len(p.Allow) > 0 || u.permissions.Response != nil)
		k.publishDenial = &Obstacle{Rule: ByPermission, Step: Step{text, at.String()}, Remedy: u.addJWTEdit(remedy)}
		return false
	}
	entry, at := LocateDenial(p, subj, "", u.pos)
	i := slices.IndexFunc(p.Allow, func(pattern string) bool { return subject.Matches(subj, pattern) })
	isAllowed := i >= 0 || len(p.Allow) == 0
	switch carried, _ := reserved.Carried([]byte(subj)); {
	case entry != "":
		return deny(at, "denied by %q", entry)
	case carried != nil && isAllowed && !u.mayPublish(subj):
		return deny(at, "it stands for a message on %q, which is not permitted", carried)
	case i >= 0:
		k.addStep(firstValidPos(p.AllowPos, u.pos), "user %s may publish to %q: allowed by %q", u.name, subj, p.Allow[i])
	case len(p.Allow) > 0:
		return deny(at, "only to %s", quoteSubjects(p.Allow))
	case u.permissions.Response != nil:
		return deny(u.pos, "only respond to requests (allow_responses)")
	}
	return true
}

// addJWTEdit adds to a remedy, which may be "", which JWT has the permissions of u. Putting them into the user's own
// JWT instead would lock out a scoped user, and replace all of an account's default permissions.
func (u *user) addJWTEdit(remedy string) string {
	switch jwt := drops.FindJWT(u.jwtRule); {
	case remedy == "" || jwt == nil:
		return remedy
	case jwt.IsUsers:
		return remedy + " They are in " + u.jwtRule + ", so give the client new credentials."
	}
	return remedy + " They come from " + u.jwtRule + ", so change them in the account's JWT, and push that."
}

// checkReplyPermission notes the rule that keeps the publisher from subscribing to the reply subject.
func (k *deliveryWalk) checkReplyPermission() {
	u, reply := k.user, k.result.Reply
	if u == nil || !subject.ValidLiteral(reply) || u.maySubscribe(reply) {
		return
	}
	p := u.permissions.Subscribe
	why := "only to " + quoteSubjects(p.Allow)
	entry, at := LocateDenial(p, reply, "", u.pos)
	if entry != "" {
		why = fmt.Sprintf("denied by %q", entry)
	}
	k.addNote(Step{fmt.Sprintf("user %s gets no response, because it may not subscribe to the reply subject: %s", u.name, why), at.String()})
}

// LocateDenial takes a user's permission p, which may be nil, and a subject that the user is denied. It returns the
// entry of the deny list that covers subj, or "", and the position of the list that is to blame, or else userPos. queue
// is the subscriber's queue group, or "" if it has none or that is unknown.
func LocateDenial(p *conf.SubjectPermission, subj, queue string, userPos conf.Pos) (entry string, at conf.Pos) {
	if p == nil {
		return "", userPos
	}
	covers := func(e string) bool { return coversSubject(e, subj, queue) }
	if i := slices.IndexFunc(p.Deny, covers); i >= 0 {
		return p.Deny[i], firstValidPos(p.DenyPos, userPos)
	}
	at = p.AllowPos
	if len(p.Allow) == 0 || slices.ContainsFunc(p.Allow, covers) {
		at = firstValidPos(p.DenyPos, at) // it denies a queue group, or the subject that subj carries
	}
	return "", firstValidPos(at, userPos)
}

// coversSubject reports whether the entry of a permission applies to subj. queue is a subscriber's queue group, or "".
func coversSubject(entry, subj, queue string) bool {
	pattern, group, _ := strings.Cut(entry, " ")
	return subject.Matches(subj, pattern) && (group == "" || (queue != "" && subject.Matches(queue, strings.TrimSpace(group))))
}

// mayPublish reports whether u may publish to subj, ignoring response permissions. A nil user may publish to any
// subject.
func (u *user) mayPublish(subj string) bool {
	if u == nil || u.permissions == nil || u.permissions.Publish == nil {
		return true
	}
	p := u.permissions.Publish
	compiled, err := access.NewPermissions(access.Rules{PublishAllow: p.Allow, PublishDeny: p.Deny})
	return err == nil && compiled.MayPublish([]byte(subj))
}

// firstValidPos returns the position a if it is set, and b otherwise.
func firstValidPos(a, b conf.Pos) conf.Pos {
	if a.Line > 0 {
		return a
	}
	return b
}

func quoteSubjects(list []string) string { return wording.ListFunc(list, strconv.Quote) }

// citeDenyingPermission adds detail for a receiver that may not receive the message. It appends the subscribe
// permission that forbids delivery to r.Refused, and sets r.At to that permission's position in the configuration. It
// does nothing if no permission forbids the delivery.
func (w *Model) citeDenyingPermission(r *Receiver) {
	u := cmp.Or(w.users[r.User], r.deniedUser)
	hasSubscribeRules := u != nil && u.permissions != nil && u.permissions.Subscribe != nil
	if r.Rule != ByPermission || !hasSubscribeRules {
		return
	}
	p := u.permissions.Subscribe
	r.Remedy = u.addJWTEdit(describePermitting(u.name, "subscribe", p, r.SeenSubject, r.Queue, len(p.Allow) > 0))
	switch entry, at := LocateDenial(p, r.SeenSubject, r.Queue, u.pos); {
	case entry != "":
		r.Refused, r.At = r.Refused+fmt.Sprintf(": denied by %q", entry), at.String()
	case len(p.Allow) > 0:
		r.Refused, r.At = r.Refused+": only "+quoteSubjects(p.Allow), at.String()
	}
}

// maySubscribe reports whether u may subscribe to subj, either with a plain subscription or in some queue group.
func (u *user) maySubscribe(subj string) bool {
	if u.permissions == nil || u.permissions.Subscribe == nil {
		return true
	}
	p := u.permissions.Subscribe
	if len(p.Allow) > 0 && !slices.ContainsFunc(p.Allow, func(e string) bool { return subject.Matches(subj, strings.Fields(e)[0]) }) {
		return false
	}
	return !slices.ContainsFunc(p.Deny, func(e string) bool {
		f := strings.Fields(e)
		return len(f) == 1 && subject.Matches(subj, f[0])
	})
}
