package explain

// This file names the accounts that leafnode connections are bound to. A connection that is bound to the wrong one is
// up, and carries nothing.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// maxBindings limits the leafnode connections that one answer names.
const maxBindings = 3

// Binding is a leafnode connection, with the account at each end.
type Binding struct {
	Peer        string // the other server's name
	PeerAccount string // empty if the other server has not named it
	Account     string
	User        string // the user that the other server has connected as, if any
	HasInterest bool   // the other server has a subscription that matches the message
}

// noteSilentHubs says in which account of each hub the message would arrive.
func (k *deliveryWalk) noteSilentHubs() {
	var named []string
	for _, h := range k.silentHubs {
		a := &h.Arrival
		if len(named) == maxBindings || slices.Contains(named, h.Hub) || strings.HasPrefix(a.Subject, "$") {
			continue
		}
		named = append(named, h.Hub)
		hub := nameServer(h.Server)
		there, check := "an account that the hub has not named", "To see the account, look at /leafz on "+hub
		if a.Account != "" {
			there = "account " + a.Account
			check = fmt.Sprintf("To look for the subscriber, run midge explain for %q with --account %s on %s", a.Subject, a.Account, hub)
		}
		text := fmt.Sprintf("the leafnode connection to %s binds account %s to %s there, which has announced no interest in it. "+
			"If the subscriber is in another account of the hub, give the remote a user of that account. %s", hub, a.FromAccount, there, check)
		note := Step{Text: text}
		if h.depth == 1 {
			note.At = k.model.locateRemote(h.End.Remote)
		}
		k.result.hubNotes = append(k.result.hubNotes, note)
	}
}

// NoteHubs names the hubs that have no interest in the message, unless it is known why nobody gets it.
func (a *Answer) NoteHubs() {
	if !a.hasKnownCause() {
		a.Notes = append(a.Notes, a.hubNotes...)
	}
}

// hasKnownCause reports whether there is evidence of why nobody subscribes. A link without such evidence is then not
// mentioned. [I-56]
func (a *Answer) hasKnownCause() bool { return a.hasMissingSubscriber || a.looksMisspelled }

// NoteBindings notes the leafnode connections that may be meant for the answer's account, and are bound to another:
// those that have a subscriber of the subject behind them, and, if nothing else explains the loss of the message, those
// whose other end has the account's name.
func (a *Answer) NoteBindings(all []Binding, reached []string) {
	if strings.HasPrefix(a.Subject, "$") {
		return
	}
	served := make(map[string]bool)
	for _, b := range all {
		if slices.Contains(reached, b.Account) {
			served[b.Peer] = true
		}
	}
	others := slices.DeleteFunc(slices.Clone(all), func(b Binding) bool {
		mayBeMeant := (b.HasInterest && a.Verdict != Delivered) || (b.PeerAccount == a.Account && !a.hasKnownCause())
		return served[b.Peer] || !mayBeMeant
	})
	slices.SortFunc(others, func(x, y Binding) int { return cmp.Or(cmp.Compare(x.Peer, y.Peer), cmp.Compare(x.Account, y.Account)) })
	for _, b := range others[:min(len(others), maxBindings)] {
		text := fmt.Sprintf("account %s has no leafnode connection between this server and %s: that server", a.Account, nameServer(b.Peer))
		if b.PeerAccount != "" {
			text += "'s account " + b.PeerAccount
		}
		text += " is bound to account " + b.Account + " here"
		if b.User != "" {
			text += ", as user " + b.User
		}
		a.Notes = append(a.Notes, Step{Text: text})
	}
	if n := len(others) - maxBindings; n > 0 {
		a.Notes = append(a.Notes, Step{Text: fmt.Sprintf("further leafnode connections of other accounts: %d", n)})
	}
}
