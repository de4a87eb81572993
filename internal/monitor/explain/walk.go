package explain

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// deliveryWalk follows one message through mappings, permissions and imports, and records what happens to it.
type deliveryWalk struct {
	model             *Model
	user              *user // the publisher; nil if only an account was named
	result            *Answer
	discardingMapping *Step // set if a mapping discards 100% of the messages
	publishDenial     *Step // set if the user may not publish to the mapped subject
	publishPermitted  bool  // publishing was permitted for at least one subject

	stream      string   // name of the stream that listens on the subject, if any
	ownSubjects []string // the permitted subjects of the message in the publisher's account, after mapping
}

// maxImportChain is the maximum length of a chain of service imports. The server has the same limit.
const maxImportChain = 8

func (k *deliveryWalk) addStep(at conf.Pos, format string, v ...any) {
	k.result.Steps = append(k.result.Steps, Step{fmt.Sprintf(format, v...), at.String()})
}

// refuse sets the verdict to NotDelivered and records the rule and the reason.
func (k *deliveryWalk) refuse(rule Rule, at conf.Pos, format string, v ...any) {
	k.result.Verdict, k.result.Rule = NotDelivered, rule
	k.result.Because = &Step{fmt.Sprintf(format, v...), at.String()}
}

// checkMaxPayload reports whether the message fits within the max_payload of the user, the account and the server.
func (k *deliveryWalk) checkMaxPayload(acc *conf.Account) bool {
	size := k.result.Size
	if u := k.user; u != nil && u.maxPayload > 0 && size > u.maxPayload {
		k.refuse(ByLimit, u.pos, "%d bytes are more than user %s may send: the payload limit is %d", size, u.name, u.maxPayload)
		return false
	}
	if l := acc.Limits; l != nil && l.MaxPayload >= 0 && size > l.MaxPayload {
		k.refuse(ByLimit, acc.Pos, "%d bytes are more than account %s may send: max_payload is %d", size, acc.Name, l.MaxPayload)
		return false
	}
	if m := k.model.maxPayload; m > 0 && size > m {
		k.refuse(ByLimit, conf.Pos{}, "%d bytes are more than the server takes: max_payload is %d", size, m)
		return false
	}
	return true
}

// publish simulates the delivery of the message if the user may publish to subj. Permissions apply to the subject after
// the account's mapping, so subj must already be mapped. Permissions are not checked for a message that arrived through
// a service import.
func (k *deliveryWalk) publish(acc *conf.Account, subj string, importChain []*conf.Import) {
	if len(importChain) > 0 || k.checkPublishPermission(subj) {
		k.publishPermitted = true
		k.deliverInAccount(acc, subj, importChain)
	}
}

// checkPublishPermission reports whether the user may publish to a subject.
func (k *deliveryWalk) checkPublishPermission(subj string) bool {
	u := k.user
	if u == nil || u.permissions == nil {
		return true
	}
	p := u.permissions.Publish
	if p == nil {
		p = &conf.SubjectPermission{}
	}
	deny := func(at conf.Pos, format string, v ...any) bool {
		text := fmt.Sprintf("user %s may not publish to %q: ", u.name, subj) + fmt.Sprintf(format, v...)
		k.publishDenial = &Step{text, at.String()}
		return false
	}
	covers := func(pattern string) bool { return subject.Matches(subj, pattern) }
	if i := slices.IndexFunc(p.Deny, covers); i >= 0 {
		return deny(firstValidPos(p.DenyPos, u.pos), "denied by %q", p.Deny[i])
	}
	i := slices.IndexFunc(p.Allow, covers)
	switch {
	case i >= 0:
		k.addStep(firstValidPos(p.AllowPos, u.pos), "user %s may publish to %q: allowed by %q", u.name, subj, p.Allow[i])
	case len(p.Allow) > 0:
		return deny(firstValidPos(p.AllowPos, u.pos), "only to %s", quoteSubjects(p.Allow))
	case u.permissions.Response != nil:
		return deny(u.pos, "only respond to requests (allow_responses)")
	}
	return true
}

// mayPublish reports whether u may publish to subj, ignoring response permissions. A nil user may publish to any
// subject.
func (u *user) mayPublish(subj string) bool {
	if u == nil || u.permissions == nil || u.permissions.Publish == nil {
		return true
	}
	p := u.permissions.Publish
	covers := func(pattern string) bool { return subject.Matches(subj, pattern) }
	return !slices.ContainsFunc(p.Deny, covers) && (len(p.Allow) == 0 || slices.ContainsFunc(p.Allow, covers))
}

// firstValidPos returns the position a if it is set, and b otherwise.
func firstValidPos(a, b conf.Pos) conf.Pos {
	if a.Line > 0 {
		return a
	}
	return b
}

// maxQuotedSubjects bounds how many subjects of a list are shown.
const maxQuotedSubjects = 5

func quoteSubjects(list []string) string {
	var words []string
	for i, s := range list {
		if i == maxQuotedSubjects {
			words = append(words, fmt.Sprintf("%d more", len(list)-i))
			break
		}
		words = append(words, fmt.Sprintf("%q", s))
	}
	return strings.Join(words, ", ")
}

// mapAndPublish applies the account's mapping to the message, at most once, and delivers the result in that account.
// importChain lists the service imports that the message has passed through.
func (k *deliveryWalk) mapAndPublish(acc *conf.Account, subj string, importChain []*conf.Import) {
	i := slices.IndexFunc(acc.Mappings, func(m *conf.Mapping) bool { return subject.Matches(subj, m.Source) })
	if i < 0 {
		k.publish(acc, subj, importChain)
		return
	}
	m := acc.Mappings[i]
	rest, loses := 100, false
	for _, d := range k.destsForLocalCluster(m.Destinations) {
		t, err := subject.NewTransform(m.Source, d.Subject)
		if err != nil {
			// An invalid transform is already rejected when the configuration is loaded.
			continue
		}
		rest -= int(d.Weight)
		loses = loses || d.Subject == m.Source
		to, _ := t.Apply(subj)
		share := ""
		if d.Weight < 100 {
			share = fmt.Sprintf(" for %d %% of the messages", d.Weight)
		}
		k.addStep(m.Pos, "account %s maps %q to %q%s", acc.Name, subj, to, share)
		if d.Weight > 0 {
			k.publish(acc, to, importChain)
		}
	}
	switch {
	case rest <= 0:
	case loses:
		s := Step{fmt.Sprintf("account %s loses %d %% of the messages to %q: the weights of its mapping do not add up to 100", acc.Name, rest, subj), m.Pos.String()}
		k.result.Notes = append(k.result.Notes, s)
		if rest == 100 {
			k.discardingMapping = &s
		}
	default:
		k.addStep(m.Pos, "account %s leaves %d %% of the messages on %q", acc.Name, rest, subj)
		k.publish(acc, subj, importChain)
	}
}

// destsForLocalCluster returns the destinations that apply in this cluster.
func (k *deliveryWalk) destsForLocalCluster(dests []conf.MapDest) (list []conf.MapDest) {
	for _, cluster := range []string{k.model.cluster, ""} {
		for _, d := range dests {
			if d.Cluster == cluster {
				list = append(list, d)
			}
		}
		if len(list) > 0 {
			break
		}
	}
	return list
}

// deliverInAccount finds the receivers of the message in one account, and follows the account's service imports.
func (k *deliveryWalk) deliverInAccount(acc *conf.Account, subj string, importChain []*conf.Import) {
	k.result.Subjects = append(k.result.Subjects, subj)
	if len(importChain) == 0 {
		k.ownSubjects = append(k.ownSubjects, subj)
	}
	for _, im := range acc.Imports {
		if im.Service != "" && subject.Matches(subj, im.LocalSubject()) {
			k.followServiceImport(acc, im, subj, importChain)
		}
	}
	w := k.model
	if w.interest != nil {
		for _, r := range w.interest.Receivers(acc.Name, subj) {
			if len(importChain) == 0 || r.Account == acc.Name { // stream imports do not forward requests
				w.citeDenyingPermission(&r, subj)
				k.result.Receivers = append(k.result.Receivers, r)
			}
		}
		if name := w.interest.FindStream(acc.Name, subj); name != "" {
			k.stream = name
		}
		return
	}
	k.addPotentialReceivers(acc.Name, subj)
	if len(importChain) > 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(w.accounts)) {
		for _, im := range w.accounts[name].Imports {
			if im.Stream == "" || im.Account != acc.Name || !subject.Matches(subj, im.Stream) {
				continue
			}
			local := importedSubject(im, subj)
			k.addStep(im.Pos, "account %s imports the stream as %q", name, local)
			k.addPotentialReceivers(name, local)
		}
	}
}

// importedSubject translates subj, a subject in the exporting account, to the subject under which the stream import im
// delivers it.
func importedSubject(im *conf.Import, subj string) string {
	if im.Prefix != "" {
		return im.Prefix + "." + subj
	}
	if im.To != "" && im.To != im.Stream {
		if t, err := subject.NewImportTransform(im.Stream, im.To); err == nil {
			if to, ok := t.Apply(subj); ok {
				return to
			}
		}
	}
	return subj
}

// followServiceImport follows a request through a service import.
func (k *deliveryWalk) followServiceImport(acc *conf.Account, im *conf.Import, subj string, importChain []*conf.Import) {
	from := k.model.accounts[im.Account]
	if from == nil || slices.Contains(importChain, im) || len(importChain) >= maxImportChain {
		return
	}
	remote := subj
	if im.To != "" && im.To != im.Service {
		t, err := subject.NewImportTransform(im.Service, im.To)
		if err != nil {
			return
		}
		if t, err = t.Inverse(); err != nil {
			return
		}
		remote, _ = t.Apply(subj)
	}
	k.addStep(im.Pos, "account %s imports the service of account %s: the request goes there as %q", acc.Name, from.Name, remote)
	k.mapAndPublish(from, remote, append(slices.Clone(importChain), im))
}

// addPotentialReceivers records as a receiver every user of the account who may subscribe to subj.
func (k *deliveryWalk) addPotentialReceivers(account, subj string) {
	if account == conf.GlobalAccount && k.model.admitsUnnamedClients() {
		k.result.Receivers = append(k.result.Receivers, Receiver{Account: account, Subject: subj, Who: "any client"})
	}
	for _, u := range k.model.accountUsers(account) {
		if u.maySubscribe(subj) {
			k.result.Receivers = append(k.result.Receivers, Receiver{Account: account, Subject: subj, Who: "user " + u.name})
		}
	}
}

// citeDenyingPermission adds detail for a receiver that may not receive the message. It appends the subscribe permission that
// forbids delivery to r.Refused, and sets r.At to that permission's position in the configuration. It does nothing if
// no permission forbids the delivery.
func (w *Model) citeDenyingPermission(r *Receiver, subj string) {
	u := w.users[r.User]
	if r.Refused != MayNotReceive || u == nil || u.permissions == nil || u.permissions.Subscribe == nil {
		return
	}
	p := u.permissions.Subscribe
	i := slices.IndexFunc(p.Deny, func(e string) bool {
		pattern, queue, _ := strings.Cut(e, " ")
		return subject.Matches(subj, pattern) && (queue == "" || subject.Matches(r.Queue, strings.TrimSpace(queue)))
	})
	switch {
	case i >= 0:
		r.Refused += fmt.Sprintf(": denied by %q", p.Deny[i])
		r.At = firstValidPos(p.DenyPos, u.pos).String()
	case len(p.Allow) > 0:
		r.Refused += ": only " + quoteSubjects(p.Allow)
		r.At = firstValidPos(p.AllowPos, u.pos).String()
	}
}

// admitsUnnamedClients reports whether NATS clients can enter the global account without being a configured user. Users of the
// system account alone do not turn authentication on.
func (w *Model) admitsUnnamedClients() bool {
	o := w.options
	listed := len(o.Users) + len(o.Nkeys)
	if o.Username != "" || listed == 0 {
		return o.Username == ""
	}
	if o.AuthorizationBlock || o.Authorization != "" || o.NoSystemAccount {
		return false
	}
	return listed == len(w.accountUsers(cmp.Or(o.SystemAccount, conf.DefaultSystemAccount)))
}

// accountUsers returns the users of an account, sorted by name.
func (w *Model) accountUsers(account string) (list []*user) {
	for _, name := range slices.Sorted(maps.Keys(w.users)) {
		if u := w.users[name]; u.account == account {
			list = append(list, u)
		}
	}
	return list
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

// setVerdict derives the final verdict from the receivers and obstacles that the walk has found.
func (k *deliveryWalk) setVerdict(acc *conf.Account) {
	a := k.result
	switch {
	case k.publishDenial == nil:
	case k.publishPermitted:
		a.Notes = append(a.Notes, *k.publishDenial)
	default:
		a.Verdict, a.Rule, a.Because = NotDelivered, ByPermission, k.publishDenial
		return
	}
	missing := k.missingImports(acc)
	a.Notes = append(a.Notes, missing...)
	got := slices.ContainsFunc(a.Receivers, func(r Receiver) bool { return r.Refused == "" })
	switch {
	case got && k.model.interest != nil:
		a.Verdict = Delivered
	case got:
		a.Verdict = IfSubscribed
	case k.discardingMapping != nil:
		a.Verdict, a.Rule, a.Because = NotDelivered, ByMapping, k.discardingMapping
	case len(a.Receivers) == 1:
		r := &a.Receivers[0]
		a.Verdict, a.Rule, a.Because = NotDelivered, ruleThatRefused(a.Receivers), &Step{r.Who + " subscribes to it, but " + r.Refused, r.At}
	case len(a.Receivers) > 0:
		k.refuse(ruleThatRefused(a.Receivers), conf.Pos{}, "nobody who subscribes may receive it")
	case k.stream != "":
		k.refuse(ByLeader, conf.Pos{}, "stream %q has its subject, but no leader", k.stream)
	case len(missing) > 0:
		a.Verdict, a.Rule, a.Because = NotDelivered, ByImport, &missing[0]
	case k.model.interest == nil:
		k.refuse(ByInterest, acc.Pos, "no user may subscribe to it")
	default:
		k.refuse(ByInterest, conf.Pos{}, NobodySubscribes)
	}
}

// addJetStreamSteps adds the JetStream receivers that cannot be found among the local subscriptions. These are a stream
// whose leader is on another server and, if there is no running server, the JetStream API.
func (k *deliveryWalk) addJetStreamSteps() {
	a := k.result
	switch {
	case k.stream != "":
		if a.Verdict == Delivered && !slices.ContainsFunc(a.Receivers, func(r Receiver) bool { return r.Stream == k.stream }) {
			a.AddStream(k.stream)
		}
	case !a.fromConfig || !k.model.jetStream:
	case slices.ContainsFunc(a.Subjects, IsJetStreamRequest):
		a.addDelivery("the request goes to " + JetStreamAPI)
	case a.Rule == ByInterest:
		a.Because.Text += "; only a running server knows whether a stream would store it"
	}
}

// missingImports looks for services that other accounts export on the message's subject. It returns a note for each
// such service that acc does not import.
func (k *deliveryWalk) missingImports(acc *conf.Account) (list []Step) {
	subj := k.result.Subject
	for _, name := range slices.Sorted(maps.Keys(k.model.accounts)) {
		other := k.model.accounts[name]
		if other == acc || strings.HasPrefix(subj, "$") {
			continue
		}
		for _, e := range other.Exports {
			if e.Service == "" || !subject.Matches(subj, e.Service) || k.importsService(acc, name, subj) {
				continue
			}
			text := fmt.Sprintf("account %s does not import the service %q that account %s exports", acc.Name, e.Service, name)
			if e.Accounts != nil && !slices.Contains(e.Accounts, acc.Name) {
				text += fmt.Sprintf(", and may not: it is for %s", strings.Join(e.Accounts, ", "))
			}
			list = append(list, Step{text, e.Pos.String()})
		}
	}
	return list
}

// importsService reports whether acc imports a service that matches subj from the account named exporter.
func (k *deliveryWalk) importsService(acc *conf.Account, exporter, subj string) bool {
	return slices.ContainsFunc(acc.Imports, func(im *conf.Import) bool {
		return im.Account == exporter && im.Service != "" && (subject.Matches(subj, im.Service) || subject.Matches(subj, im.LocalSubject()))
	})
}
