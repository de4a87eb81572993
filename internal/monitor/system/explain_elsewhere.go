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

// maxOtherAccounts limits the accounts whose subscribers are looked at for one explanation.
const maxOtherAccounts = 100

// noteMissingSubscriber adds to an answer without receivers what this server knows of refused subscriptions, and of subscribers
// that have left or are in other accounts.
func (s *System) noteMissingSubscriber(model *explain.Model, a *explain.Answer) {
	if a.Rule != explain.ByInterest || len(a.Receivers) > 0 || strings.HasPrefix(a.Subject, "$") {
		return
	}
	own := s.broker.LookupAccount(a.Account)
	if own == nil {
		return
	}
	if d := own.FindDeniedSubscription(a.Subject); d != nil {
		text := fmt.Sprintf("client %q of user %s tried to subscribe to it, and was refused by its permissions", d.Client.Name, d.Client.User)
		a.Notes = append(a.Notes, explain.Step{Text: text, At: d.Rule})
	}
	a.Notes = append(a.Notes, describeDepartedSubscriber(own, a.Subject)...)
	if slices.Equal(a.Subjects, []string{a.Subject}) { // otherwise a mapping or an import has decided where the message belongs
		model.NoteOtherAccounts(a, s.findSubscribersOutside(own, a.Subject))
	}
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
