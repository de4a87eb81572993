package explain

// This file says where the subscriber is that a message was probably meant for.

import (
	"fmt"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// MissingSubscriber is a subscription to the subject that a server has refused, or a subscriber that has left it.
type MissingSubscriber struct {
	Step
	Remedy     string `json:"remedy,omitempty"`
	IsLeafnode bool   `json:"leafnode,omitempty"` // the subscription is that of a leafnode connection
}

// NoteMissingSubscribers adds a note for each of the subscribers, and takes the first for the likely cause.
func (a *Answer) NoteMissingSubscribers(list []MissingSubscriber) {
	for _, m := range list {
		a.Notes = append(a.Notes, m.Step)
	}
	if len(list) > 0 {
		a.suspect(list[0].Step, list[0].Remedy)
		a.hasMissingSubscriber = true
	}
}

// NoteOtherAccounts adds notes for the first few of the given subscribers of the answer's subject, which are in other accounts and do
// not get the message.
func (w *Model) NoteOtherAccounts(a *Answer, subscribers []Receiver) {
	for _, r := range subscribers[:min(len(subscribers), maxSuggestions)] {
		text, at := describeImportFrom(w.accounts[a.Account], r.Account, a.Subject)
		a.Notes = append(a.Notes, Step{fmt.Sprintf("%s subscribes to %q, but in account %s%s", r.Who, r.Subject, r.Account, text), at.String()})
	}
}

// describeImportFrom returns the end of a sentence about an import of subj from the exporter that does not take a message on subj
// there, or "" if acc has none.
func describeImportFrom(acc *conf.Account, exporter, subj string) (text string, at conf.Pos) {
	for _, im := range acc.Imports {
		switch {
		case im.Account != exporter:
		case im.Service != "" && subject.Matches(subj, im.Service) && !subject.Matches(subj, im.LocalSubject()):
			return fmt.Sprintf("; account %s imports that service as %q", acc.Name, im.LocalSubject()), im.Pos
		case im.Stream != "" && subject.Matches(subj, im.Stream):
			text, at = fmt.Sprintf("; the stream import carries messages only from %s to %s, and a request needs a service export and import", exporter, acc.Name), im.Pos
		}
	}
	return text, at
}
