package explain

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
)

// deliveryWalk follows one message through mappings, permissions and imports, and records what happens to it.
type deliveryWalk struct {
	model       *Model
	user        *user    // the publisher; nil if only an account was named
	arrivedOver *LinkEnd // set instead if the message comes from another server
	result      *Answer

	isMapped         bool      // a mapping of the first account has matched
	isRepublished    bool      // the MQTT service has taken the message from under $MQTT.pub
	publishDenial    *Obstacle // set if the user may not publish to the mapped subject
	publishPermitted bool      // publishing was permitted for at least one subject
	deniedSubject    string    // a result of the mapping that a message from a leafnode may not have

	stops       []Obstacle        // what stops the message where no receiver is to blame
	streams     []ClusteredStream // the streams that should get the message
	otherQueues []string          // see Visit
	ownSubjects []string          // the permitted subjects of the message in the publisher's account, after mapping

	exporter        *conf.Account // the last account that a service import has taken the message to, or nil
	exportedSubject string        // the message's subject there

	allMessages        share
	share              *share // see currentShare
	isStoredForSession bool   // an MQTT session without a connection gets the message

	links        []Link     // this server's links that the message could take
	leavesSight  bool       // the message goes to a server that has not explained its part
	servedQueues []string   // the queue groups that it goes there for
	unseen       []Step     // where subscribers could be hidden, although nothing suggests it
	hidingRules  []Obstacle // the rules of links behind which no server can be asked
	silentHubs   []*hop     // the links to hubs that have no interest, although no rule is known to hide it
}

// maxImportChain is the maximum length of a chain of service imports. The server has the same limit.
const maxImportChain = 7

func (k *deliveryWalk) addStep(at conf.Pos, format string, v ...any) {
	k.result.Steps = append(k.result.Steps, Step{fmt.Sprintf(format, v...), at.String()})
}

// refuse sets the verdict to NotDelivered and records the rule and the reason.
func (k *deliveryWalk) refuse(rule Rule, at conf.Pos, format string, v ...any) {
	k.result.stop(Obstacle{Rule: rule, Step: Step{fmt.Sprintf(format, v...), at.String()}})
}

// checkMaxPayload reports whether the message fits within the max_payload of the user, the account and the server.
//
func (k *deliveryWalk) checkMaxPayload(acc *conf.Account) bool {
	size := k.result.Size
	var exceeded []Step
	var settings []string // raising only the lowest limit would not help
	check := func(isExceeded bool, at conf.Pos, setting, format string, v ...any) {
		if isExceeded {
			exceeded = append(exceeded, Step{fmt.Sprintf("%d bytes are more than ", size) + fmt.Sprintf(format, v...), at.String()})
			settings = append(settings, setting)
		}
	}
	if u := k.user; u != nil {
		check(u.sendsNoPayload && size > 0, u.pos, "the user", "user %s may send: the payload limit is 0", u.name)
		check(u.maxPayload > 0 && size > u.maxPayload, u.pos, "the user", "user %s may send: the payload limit is %d", u.name, u.maxPayload)
	}
	if l := acc.Limits; l != nil {
		check(l.MaxPayload >= 0 && size > l.MaxPayload, acc.Pos, "the account", "account %s may send: max_payload is %d", acc.Name, l.MaxPayload)
	}
	most := k.model.maxPayload
	check(most > 0 && size > most, conf.Pos{}, "the server", "the server takes: max_payload is %d", most)
	if len(exceeded) > 0 {
		remedy := fmt.Sprintf("Send a smaller message, or raise max_payload of %s to at least %d.", strings.Join(settings, " and of "), size)
		k.result.stop(Obstacle{Rule: ByLimit, Step: exceeded[0], Remedy: remedy})
	}
	return len(exceeded) == 0
}

// publish simulates the delivery of the message if the user may publish to subj. Permissions apply to the subject after
// the account's mapping, so subj must already be mapped. Permissions are not checked for a message that arrived through
// a service import.
func (k *deliveryWalk) publish(acc *conf.Account, subj string, importChain []*conf.Import) {
	var isPermitted bool
	switch {
	case len(importChain) > 0:
		isPermitted = true
	case k.arrivedOver != nil:
		isPermitted = k.checkMappedArrival(subj)
	default:
		isPermitted = k.checkPublishPermission(acc, subj)
	}
	if !isPermitted {
		return
	}
	k.publishPermitted = true
	k.deliverInAccount(acc, subj, importChain)
}

// mapAndPublish applies the account's mapping to the message, at most once, and delivers the result in that account.
// importChain lists the service imports that the message has passed through.
func (k *deliveryWalk) mapAndPublish(acc *conf.Account, subj string, importChain []*conf.Import) {
	i := slices.IndexFunc(acc.Mappings, func(m *conf.Mapping) bool { return subject.Matches(subj, m.Source) })
	if i < 0 || (k.result.Mapped && len(importChain) == 0) {
		k.publish(acc, subj, importChain)
		return
	}
	k.isMapped = k.isMapped || len(importChain) == 0
	m := acc.Mappings[i]
	rest, loses := 100, false
	var shares []*share
	for _, d := range k.destsForLocalCluster(m.Destinations) {
		t, err := subject.NewTransform(m.Source, d.Subject)
		if err != nil {
			// An invalid transform is already rejected when the configuration is loaded.
			continue
		}
		rest -= int(d.Weight)
		loses = loses || d.Subject == m.Source
		to, _ := t.Apply(subj)
		part := ""
		if d.Weight < 100 {
			part = fmt.Sprintf(" for %d %% of the messages", d.Weight)
		}
		if d.Weight > 0 && d.Weight < 100 && k.result.WeightedMapping == nil {
			k.result.WeightedMapping = &Step{fmt.Sprintf("account %s maps %q by weight", acc.Name, subj), m.Pos.String()}
		}
		k.addStep(m.Pos, "account %s maps %q to %q%s", acc.Name, subj, to, part)
		if d.Weight > 0 {
			shares = append(shares, k.publishShare(acc, m, int(d.Weight), to, importChain))
		}
	}
	if rest > 0 && loses {
		shares = append(shares, &share{percent: rest})
		s := Step{
			fmt.Sprintf("account %s loses %d %% of the messages to %q: the weights of its mapping do not add up to 100", acc.Name, rest, subj), m.Pos.String(),
		}
		if rest == 100 {
			k.stops = append(k.stops, Obstacle{Rule: ByMapping, Step: s})
		} else {
			k.addNote(s)
		}
	} else if rest > 0 {
		k.addStep(m.Pos, "account %s leaves %d %% of the messages on %q", acc.Name, rest, subj)
		shares = append(shares, k.publishShare(acc, m, rest, subj, importChain))
	}
	outer := k.currentShare()
	outer.mappings = append(outer.mappings, shares)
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
	k.result.Subjects, k.currentShare().isPublished = append(k.result.Subjects, subj), true
	if len(importChain) == 0 {
		k.ownSubjects = append(k.ownSubjects, subj)
	} else {
		k.exporter, k.exportedSubject = acc, subj
	}
	for _, im := range acc.Imports {
		appliesImports := k.arrivedOver == nil || k.arrivedOver.Kind == trace.Leaf
		if appliesImports && im.Service != "" && subject.Matches(subj, im.LocalSubject()) {
			k.followServiceImport(acc, im, subj, importChain)
		}
	}
	w := k.model
	if w.interest != nil {
		k.addDelivery(acc, Message{Account: acc.Name, Subject: subj, Imported: len(importChain) > 0, Mapped: k.isMapped, Republished: k.isRepublished})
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

// addDelivery adds what a running server does with m.
func (k *deliveryWalk) addDelivery(acc *conf.Account, m Message) {
	d := k.model.interest.Deliver(m)
	if d.IsReserved {
		k.stops = append(k.stops, Obstacle{Rule: ByPermission, Step: Step{Text: describeReserved(m.Subject)}, Remedy: reservedRemedy})
	}
	for _, r := range d.Receivers {
		k.model.citeDenyingPermission(&r)
		k.result.Receivers = append(k.result.Receivers, r)
	}
	s := k.currentShare()
	// Only the server that was asked follows the links. For the others, a server with interest counts as a receiver.
	s.isReceived = s.isReceived || slices.ContainsFunc(d.Receivers, Receiver.mayGetMessage) ||
		(k.arrivedOver != nil && slices.ContainsFunc(d.Links, func(l Link) bool { return l.HasInterest }))
	for _, l := range d.Links {
		l.share = s
		k.addLink(l)
	}
	k.otherQueues = append(k.otherQueues, d.OtherQueues...)
	if d.Stream.Name != "" {
		k.streams = append(k.streams, d.Stream)
	}
	if d.Republished != "" && !k.isRepublished {
		k.addStep(conf.Pos{}, "the server publishes it on %q, as an MQTT client would", d.Republished)
		k.isRepublished = true
		k.deliverInAccount(acc, d.Republished, nil)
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
	if from == nil || slices.Contains(importChain, im) {
		return
	}
	if export := findReusedExport(acc, from, im, importChain); export != nil {
		text := fmt.Sprintf("account %s would pass it to the service export %q of account %s a second time", acc.Name, export.Service, from.Name)
		k.stops = append(k.stops, Obstacle{Rule: ByImport, Step: Step{text, im.Pos.String()}, Remedy: reusedExportRemedy})
		return
	}
	if len(importChain) >= maxImportChain {
		k.stops = append(k.stops, Obstacle{Rule: ByLimit, Step: Step{drops.ImportChain.Describe(), im.Pos.String()}, Remedy: drops.ImportChain.Remedy()})
		return
	}
	remote := subj
	if im.To != "" && im.To != im.Service {
		t, err := subject.NewImportTransform(im.Service, im.To)
		if err != nil {
			return
		}
		t, err = t.Inverse()
		if err != nil {
			return
		}
		remote, _ = t.Apply(subj)
	}
	k.addStep(im.Pos, "account %s imports the service of account %s: the request goes there as %q", acc.Name, from.Name, remote)
	k.mapAndPublish(from, remote, append(slices.Clone(importChain), im))
}

// findReusedExport returns the export behind acc's import im if an import of acc in the chain has used it already, or
// nil. The server takes that for a cycle.
func findReusedExport(acc, from *conf.Account, im *conf.Import, importChain []*conf.Import) *conf.Export {
	for _, earlier := range importChain {
		if earlier.Account != im.Account || !slices.Contains(acc.Imports, earlier) {
			continue
		}
		if export := from.ExportOf(acc.Name, im); export == from.ExportOf(acc.Name, earlier) {
			return export
		}
	}
	return nil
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
	k.addConfiguredLinks(account, subj)
}

// admitsUnnamedClients reports whether NATS clients can enter the global account without being a configured user. Users
// of the system account alone do not turn authentication on.
func (w *Model) admitsUnnamedClients() bool {
	o := w.options
	listed := len(o.Users) + len(o.Nkeys)
	if o.Username != "" || listed == 0 {
		return o.Username == ""
	}
	if o.AuthorizationBlock || o.Authorization != "" || o.NoSystemAccount {
		return false
	}
	return listed == len(w.accountUsers(w.systemAccount()))
}

func (w *Model) systemAccount() string {
	return cmp.Or(w.options.SystemAccount, conf.DefaultSystemAccount)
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
