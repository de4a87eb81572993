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
)

const (
	// maxOtherAccounts limits the accounts whose subscribers are looked at for one explanation.
	maxOtherAccounts = 100
	// maxOtherDenials limits the refused subscriptions of other servers that an explanation names.
	maxOtherDenials = 3
)

// noteMissingSubscriber adds to an answer without receivers what this server knows of refused subscriptions, and of subscribers
// that have left or are in other accounts. denials are the subscriptions that other servers have refused.
func (s *System) noteMissingSubscriber(model *explain.Model, a *explain.Answer, denials []explain.Step) {
	if a.Rule != explain.ByInterest || len(a.Receivers) > 0 || strings.HasPrefix(a.Subject, "$") {
		return
	}
	own := s.broker.LookupAccount(a.Account)
	if own == nil {
		return
	}
	if d := own.FindDeniedSubscription(a.Subject); d != nil {
		a.Notes = append(a.Notes, describeDeniedSubscription(d))
	}
	a.Notes = append(a.Notes, denials[:min(len(denials), maxOtherDenials)]...)
	a.Notes = append(a.Notes, describeDepartedSubscriber(own, a.Subject)...)
	if slices.Equal(a.Subjects, []string{a.Subject}) { // otherwise a mapping or an import has decided where the message belongs
		model.NoteOtherAccounts(a, s.findSubscribersOutside(own, a.Subject))
	}
}

// subscriptionLimitOptions names the setting for each value of core.DeniedSubscription.LimitOwner.
var subscriptionLimitOptions = map[string]string{
	"user":    "subs in the user's JWT or in the scope of its signing key",
	"account": "max_subscriptions in the account's limits, or subs in its JWT",
	"server":  "max_subscriptions in the server's configuration",
}

func describeDeniedSubscription(d *core.DeniedSubscription) explain.Step {
	text := fmt.Sprintf("client %q", d.Client.Name)
	if d.Client.User != "" {
		text += " of user " + d.Client.User
	}
	text += " tried to subscribe to it, and was refused by "
	if d.Limit == 0 {
		return explain.Step{Text: text + "its permissions", At: d.Rule}
	}
	return explain.Step{Text: text + fmt.Sprintf("its %s's limit on subscriptions, %d per connection. Raise %s, and restart the client",
		d.LimitOwner, d.Limit, subscriptionLimitOptions[d.LimitOwner])}
}

// findDenial returns the note for another server about a subscription to subj that this one has refused, or nil.
func (s *System) findDenial(account, subj string) *explain.Step {
	acc := s.broker.LookupAccount(account)
	if acc == nil {
		return nil
	}
	d := acc.FindDeniedSubscription(subj)
	if d == nil {
		return nil
	}
	note := describeDeniedSubscription(d)
	note.Text = fmt.Sprintf("on server %q, %s", d.Client.Server, note.Text)
	return &note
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
