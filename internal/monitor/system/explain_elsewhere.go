package system

// This file looks for the subscriber that a message without one was probably meant for.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/notice"
)

const (
	// maxOtherAccounts limits the accounts whose subscribers are looked at for one explanation.
	maxOtherAccounts = 100
)

// noteMissingSubscriber adds to an answer without receivers what this server knows of refused subscriptions, and of
// subscribers that have left or are in other accounts. denials are what other servers know of the first two. An answer
// with a subscriber that a server has not been told of gets only the refusal of a leafnode connection. Any answer gets
// the subscribers that lack a stream import.
func (s *System) noteMissingSubscriber(model *explain.Model, a *explain.Answer, reached []explain.Message, denials []explain.MissingSubscriber) {
	if slices.ContainsFunc(a.Receivers, explain.Receiver.IsUntold) {
		noteDeniedLeafnode(a, append(s.listMissingSubscribers(reached), denials...))
	}
	own := s.broker.LookupAccount(a.Account)
	if own == nil || strings.HasPrefix(a.Subject, "$") {
		return
	}
	if a.HasNoSubscriber() {
		a.NoteMissingSubscribers(append(s.listMissingSubscribers(reached), denials...))
	}
	isMapped := !slices.Equal(a.Subjects, []string{a.Subject}) // a mapping or an import has decided where the message belongs
	isExported := slices.ContainsFunc(own.Exports(), func(e *core.Export) bool { return !e.IsService && subject.Matches(a.Subject, e.Subject) })
	if !isMapped && (a.HasNoSubscriber() || isExported) {
		model.NoteOtherAccounts(a, s.findSubscribersOutside(own, a.Subject))
	}
}

// noteDeniedLeafnode adds the first of the subscribers that is a leafnode connection. Its remedy replaces the audit.
func noteDeniedLeafnode(a *explain.Answer, missing []explain.MissingSubscriber) {
	switch i := slices.IndexFunc(missing, func(m explain.MissingSubscriber) bool { return m.IsLeafnode }); {
	case i >= 0 && a.Rule == explain.ByInterest:
		a.NoteMissingSubscribers(missing[i : i+1])
	case i >= 0:
		a.Notes = append(a.Notes, explain.Step{Text: missing[i].Text + ". " + missing[i].Remedy})
	}
}

// subscriptionLimitOptions names the setting for each value of notice.DeniedSubscription.LimitOwner.
var subscriptionLimitOptions = map[string]string{
	"user":    "subs in the user's JWT or in the scope of its signing key",
	"account": "max_subscriptions in the account's limits, or subs in its JWT",
	"server":  "max_subscriptions in the server's configuration, restart the server (a reload cannot change it)",
}

func describeDeniedSubscription(d *notice.DeniedSubscription) explain.MissingSubscriber {
	m := explain.MissingSubscriber{IsLeafnode: d.IsLeafnode}
	who, then := fmt.Sprintf("client %q", d.Client.Name), "restart the client" // it does not subscribe again by itself
	if d.IsLeafnode {
		who, then = fmt.Sprintf("the leafnode connection with server %q", d.Client.Name), "make the leafnode reconnect"
	} else if d.Client.User != "" {
		who += " of user " + d.Client.User
	}
	m.Text = who + " tried to subscribe to it, and was refused by "
	if d.IsLifted {
		m.Text += "its earlier permissions; the present ones allow it"
		m.Remedy = "Restart that client, or make it reconnect: it does not repeat a refused subscription by itself."
		return m
	}
	if d.Limit == 0 {
		m.Text, m.At = m.Text+"its permissions", d.Rule
		m.Remedy = "Allow the subject in the subscribe permissions of that user, and " + then + ". A deny entry overrides the allow list."
		return m
	}
	m.Text += fmt.Sprintf("its %s's limit on subscriptions, %d per connection", d.LimitOwner, d.Limit)
	m.Remedy = fmt.Sprintf("Raise %s, and %s. The lowest of the user's, the account's and the server's limits applies.",
		subscriptionLimitOptions[d.LimitOwner], then)
	return m
}

// listMissingSubscribers describes the subscriptions to the messages that this server has refused, and then the
// subscribers that have left it.
func (s *System) listMissingSubscribers(reached []explain.Message) []explain.MissingSubscriber {
	var refused, departed []explain.MissingSubscriber
	for _, m := range reached {
		acc := s.broker.LookupAccount(m.Account)
		if acc == nil {
			continue
		}
		if d := notice.FindDeniedSubscription(acc, m.Subject); d != nil {
			refused = append(refused, describeDeniedSubscription(d))
		}
		departed = append(departed, describeDepartedSubscriber(acc, m.Subject)...)
	}
	return slices.Concat(slices.Compact(refused), slices.Compact(departed))
}

// findDenial returns the first of listMissingSubscribers as a note for another server, or nil.
func (s *System) findDenial(reached []explain.Message) *explain.MissingSubscriber {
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
func (s *System) listBindings(subj string) (list []explain.Binding) {
	s.broker.EachConn(func(c *core.Conn) bool {
		if !c.Kind().IsLeafnode() || c.LinkRules() == nil || c.Account().IsSystem() {
			return true
		}
		if l, ok := c.Peer().(core.LeafnodeLink); ok {
			hasInterest := c.Account().HasInterest([]byte(subj)) && slices.ContainsFunc(c.Subscriptions(), func(sub *core.Subscription) bool {
				return drops.IsMeant(sub.Subject(), "") && subject.Matches(subj, sub.Subject())
			})
			list = append(list, explain.Binding{
				Peer: c.Name(), PeerAccount: l.PeerAccount(), Account: c.Account().Name(), User: c.Grant().User, HasInterest: hasInterest,
			})
		}
		return true
	})
	return list
}

// describeDepartedSubscriber says how the last subscriber of subj has left this server, and whether it is refused
// since.
func describeDepartedSubscriber(acc *core.Account, subj string) []explain.MissingSubscriber {
	now := time.Now()
	s := acc.Broker().History().FindSubscriber(acc.Name(), subj, now)
	if s == nil {
		return nil
	}
	s.IsLinkUp = acc.Broker().HasLinkOf(acc, s)
	formatAge := func(t time.Time) string { return now.Sub(t).Round(time.Second).String() + " ago" }
	m := explain.MissingSubscriber{Step: explain.Step{Text: s.Describe(now, formatAge(s.Time))}, Remedy: s.Remedy(now), Left: s.Time.UnixNano()}
	m.IsBehindLostLink = s.IsLink() && !s.IsLinkUp
	left := &notice.Departure{Client: &core.ClientIdentity{Name: s.Name, User: s.User}, At: s.Time}
	if refusal := notice.FindRefusalAfter(acc, left); refusal != nil && !s.IsLink() {
		m.Text += ". It " + refusal.Why.Describe(true, formatAge(refusal.At))
		m.Remedy = cmp.Or(refusal.Why.Remedy(), m.Remedy)
	}
	return []explain.MissingSubscriber{m}
}

// findSubscribersOutside returns a subscriber of subj for each account other than own, sorted by account. A
// subscription that begins with a wildcard is no sign that the subject is meant.
func (s *System) findSubscribersOutside(own *core.Account, subj string) (found []explain.Receiver) {
	numAccounts := 0
	for acc := range s.broker.Accounts() {
		if acc == own || acc.IsSystem() || !acc.HasInterest([]byte(subj)) {
			continue
		}
		numAccounts++
		if numAccounts > maxOtherAccounts {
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
