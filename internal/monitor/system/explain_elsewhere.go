package system

// This file looks for the subscriber that a message without one was probably meant for.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/internal/monitor/explain"
	"github.com/midge-nats/midge/internal/pubsub/drops"
)

const (
	// maxOtherAccounts limits the accounts whose subscribers are looked at for one explanation.
	maxOtherAccounts = 100
	// maxOtherDenials limits the missing subscribers of other servers that an explanation names.
	maxOtherDenials = 3
)

// noteMissingSubscriber adds to an answer without receivers what this server knows of refused subscriptions, and of subscribers
// that have left or are in other accounts. denials are what other servers know of the first two. An answer with a subscriber
// that a server has not been told of gets only the refusal of a leafnode connection.
func (s *System) noteMissingSubscriber(model *explain.Model, a *explain.Answer, reached []explain.Message, denials []explain.Step) {
	if slices.ContainsFunc(a.Receivers, func(r explain.Receiver) bool { return r.Remedy == explain.UntoldRemedy }) {
		noteDeniedLeafnode(a, append(s.listMissingSubscribers(reached), denials...))
	}
	if a.Rule != explain.ByInterest || len(a.Receivers) > 0 || strings.HasPrefix(a.Subject, "$") {
		return
	}
	own := s.broker.LookupAccount(a.Account)
	if own == nil {
		return
	}
	numNotes := len(a.Notes)
	a.Notes = append(a.Notes, s.listMissingSubscribers(reached)...)
	a.Notes = append(a.Notes, denials[:min(len(denials), maxOtherDenials)]...)
	switch added := a.Notes[numNotes:]; {
	case slices.ContainsFunc(added, func(s explain.Step) bool { return strings.HasSuffix(s.Text, byPermissions) }):
		a.Remedy = drops.SubscriptionDenied.Remedy()
	case len(added) > 0:
		a.Remedy = "" // the subscriber is known, so there is no typo to look for
	}
	if slices.Equal(a.Subjects, []string{a.Subject}) { // otherwise a mapping or an import has decided where the message belongs
		model.NoteOtherAccounts(a, s.findSubscribersOutside(own, a.Subject))
	}
}

// noteDeniedLeafnode adds the first of notes that is about a leafnode connection, whose remedy replaces the audit.
func noteDeniedLeafnode(a *explain.Answer, notes []explain.Step) {
	i := slices.IndexFunc(notes, func(s explain.Step) bool { return strings.HasSuffix(s.Text, reconnectLeafnode) })
	if i < 0 {
		return
	}
	if a.Notes = append(a.Notes, notes[i]); a.Remedy == explain.UntoldRemedy {
		a.Remedy = ""
	}
}

// subscriptionLimitOptions names the setting for each value of core.DeniedSubscription.LimitOwner.
var subscriptionLimitOptions = map[string]string{
	"user":    "subs in the user's JWT or in the scope of its signing key",
	"account": "max_subscriptions in the account's limits, or subs in its JWT",
	"server":  "max_subscriptions in the server's configuration, restart the server (a reload cannot change it)",
}

// byPermissions ends the note about a subscription that permissions have refused.
const byPermissions = "its permissions"

// reconnectLeafnode ends the note about a subscription of a leafnode connection.
const reconnectLeafnode = "make the leafnode reconnect"

func describeDeniedSubscription(d *core.DeniedSubscription) explain.Step {
	describeLimit := func(then string) string {
		return fmt.Sprintf("its %s's limit on subscriptions, %d per connection. Raise %s, and %s",
			d.LimitOwner, d.Limit, subscriptionLimitOptions[d.LimitOwner], then)
	}
	if d.IsLeafnode {
		return explain.Step{Text: fmt.Sprintf("the leafnode connection with server %q tried to subscribe to it, and was refused by %s",
			d.Client.Name, describeLimit(reconnectLeafnode))}
	}
	text := fmt.Sprintf("client %q", d.Client.Name)
	if d.Client.User != "" {
		text += " of user " + d.Client.User
	}
	text += " tried to subscribe to it, and was refused by "
	if d.Limit == 0 {
		return explain.Step{Text: text + byPermissions, At: d.Rule}
	}
	return explain.Step{Text: text + describeLimit("restart the client")}
}

// listMissingSubscribers describes the subscriptions to the messages that this server has refused, and then the subscribers that
// have left it.
func (s *System) listMissingSubscribers(reached []explain.Message) []explain.Step {
	var refused, departed []explain.Step
	for _, m := range reached {
		acc := s.broker.LookupAccount(m.Account)
		if acc == nil {
			continue
		}
		if d := acc.FindDeniedSubscription(m.Subject); d != nil {
			refused = append(refused, describeDeniedSubscription(d))
		}
		departed = append(departed, describeDepartedSubscriber(acc, m.Subject)...)
	}
	return slices.Concat(slices.Compact(refused), slices.Compact(departed))
}

// findDenial returns the first of listMissingSubscribers as a note for another server, or nil.
func (s *System) findDenial(reached []explain.Message) *explain.Step {
	notes := s.listMissingSubscribers(reached)
	if len(notes) == 0 {
		return nil
	}
	if info := s.broker.TraceServerInfo(); info != nil {
		notes[0].Text = fmt.Sprintf("on server %q, %s", info.Name, notes[0].Text)
	}
	return &notes[0]
}

// listBindings returns the leafnode connections of this server, other than those of the system account.
func (s *System) listBindings() (list []explain.Binding) {
	s.broker.EachConn(func(c *core.Conn) bool {
		if !c.Kind().IsLeafnode() || c.LinkRules() == nil || c.Account().IsSystem() {
			return true
		}
		if l, ok := c.Peer().(core.LeafnodeLink); ok {
			list = append(list, explain.Binding{Peer: c.Name(), PeerAccount: l.PeerAccount(), Account: c.Account().Name(), User: c.Grant().User})
		}
		return true
	})
	return list
}

// describeDepartedSubscriber says how the last subscriber of subj has left this server, and whether it is refused since.
func describeDepartedSubscriber(acc *core.Account, subj string) []explain.Step {
	d := acc.FindDeparture(func(d *core.Departure) bool { return d.HadSubscribed(subj) })
	if d == nil {
		return nil
	}
	describe := func(d *core.Departure) string {
		return d.Why.Describe(d.IsRefusal, time.Since(d.At).Round(time.Second).String()+" ago")
	}
	text := fmt.Sprintf("client %q", d.Client.Name)
	if d.Client.User != "" {
		text += fmt.Sprintf(" of user %q", d.Client.User)
	}
	text += " subscribed to it, and " + describe(d)
	if refusal := acc.FindRefusalAfter(d); refusal != nil {
		text, d = text+". It "+describe(refusal), refusal
	}
	if remedy := d.Why.Remedy(); remedy != "" {
		text += ". " + remedy
	}
	return []explain.Step{{Text: text}}
}

// findSubscribersOutside returns a subscriber of subj for each account other than own, sorted by account. A subscription that begins
// with a wildcard is no sign that the subject is meant.
func (s *System) findSubscribersOutside(own *core.Account, subj string) (found []explain.Receiver) {
	numAccounts := 0
	for acc := range s.broker.Accounts() {
		if acc == own || acc.IsSystem() || !acc.HasInterest([]byte(subj)) {
			continue
		}
		if numAccounts++; numAccounts > maxOtherAccounts {
			break
		}
		targets, _ := (&core.Preview{From: core.KindClient, Account: acc, Subject: subj}).Targets()
		i := slices.IndexFunc(targets, func(t core.Target) bool {
			return t.Conn != nil && t.Sub != nil && t.Account == acc && strings.IndexAny(t.Sub.Subject(), "*>") != 0
		})
		if i >= 0 {
			found = append(found, newReceiver(&targets[i], describeConn(targets[i].Conn)))
		}
	}
	slices.SortFunc(found, func(x, y explain.Receiver) int { return cmp.Compare(x.Account, y.Account) })
	return found
}
