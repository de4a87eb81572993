package explain

// This file says where the subscriber is that a message was probably meant for.

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// maxMissingSubscribers limits the subscribers that an answer names as refused or gone.
const maxMissingSubscribers = 4

// MissingSubscriber is a subscription to the subject that a server has refused, or a subscriber that has left it.
type MissingSubscriber struct {
	Step
	Remedy     string `json:"remedy,omitempty"`
	IsLeafnode bool   `json:"leafnode,omitempty"` // the subscription is that of a leafnode connection
	// Left is when the subscriber has gone, in Unix nanoseconds, or 0 if it was refused.
	Left             int64 `json:"left,omitempty"`
	IsBehindLostLink bool  `json:"behind_lost_link,omitempty"`
}

// NoteMissingSubscribers adds a note for each of the subscribers, and takes the first for the likely cause. Those that
// were refused come first, and then the last to have gone.
func (a *Answer) NoteMissingSubscribers(list []MissingSubscriber) {
	rank := func(m MissingSubscriber) int64 { return cmp.Or(m.Left, math.MaxInt64) }
	slices.SortStableFunc(list, func(x, y MissingSubscriber) int { return cmp.Compare(rank(y), rank(x)) })
	list = list[:min(len(list), maxMissingSubscribers)]
	for _, m := range list {
		a.Notes = append(a.Notes, m.Step)
	}
	if len(list) > 0 {
		a.suspect(list[0].Step, list[0].Remedy)
		a.hasMissingSubscriber, a.isBehindLostLink = true, list[0].IsBehindLostLink
		a.Nearest = nil // somebody has meant this very subject
	}
}

// HasNoSubscriber reports whether the message is lost because no subscription to it is known.
func (a *Answer) HasNoSubscriber() bool { return a.Rule == ByInterest && len(a.Receivers) == 0 }

// NoteOtherAccounts adds notes for the first few of the given subscribers of the answer's subject, which are in other
// accounts. One that lacks only the import of a stream export is noted even if others get the message, and is the
// likely cause if nobody does.
func (w *Model) NoteOtherAccounts(a *Answer, subscribers []Receiver) {
	var forgotten, others []Step
	for _, r := range subscribers {
		where := fmt.Sprintf("%s subscribes to %q, but in account %s", r.Who, r.Subject, r.Account)
		export := w.findUnusedExport(a, r.Account)
		if export == nil {
			text, at := describeImportFrom(w.accounts[a.Account], r.Account, a.Subject)
			others = append(others, Step{where + text, at.String()})
			continue
		}
		note := Step{fmt.Sprintf("%s, which does not import it from the stream export %q of account %s", where, export.Stream, a.Account), export.Pos.String()}
		forgotten = append(forgotten, note)
		if a.HasNoSubscriber() && a.LikelyCause == nil && !a.looksMisspelled {
			a.suspect(note, w.describeStreamImport(a, r.Account, export))
			a.hasMissingSubscriber = true
		}
	}
	notes := forgotten
	if a.HasNoSubscriber() {
		notes = append(notes, others...)
	}
	a.Notes = append(a.Notes, notes[:min(len(notes), maxSuggestions)]...)
}

// findUnusedExport returns the stream export through which the named account could import the answer's message, or nil
// if there is none or the account imports it. An export that lists only other accounts is meant to leave this one out.
func (w *Model) findUnusedExport(a *Answer, name string) *conf.Export {
	exporter, importer := w.accounts[a.Account], w.accounts[name]
	importsIt := func(im *conf.Import) bool {
		return im.Account == a.Account && im.Stream != "" && subject.Matches(a.Subject, im.Stream)
	}
	getsIt := func(r Receiver) bool { return r.Account == name } // another server has the import
	if importer == nil || slices.ContainsFunc(importer.Imports, importsIt) || slices.ContainsFunc(a.Receivers, getsIt) {
		return nil
	}
	for _, e := range exporter.Exports {
		if e.Stream != "" && w.needsActivation(e) && subject.Matches(a.Subject, e.Stream) {
			return e
		}
	}
	return exporter.ExportOf(name, &conf.Import{Stream: a.Subject})
}

// needsActivation reports whether e is the private export of a JWT, which does not say who may import it.
func (w *Model) needsActivation(e *conf.Export) bool { return w.usesJWTs && e.Accounts != nil }

func (w *Model) describeStreamImport(a *Answer, importer string, e *conf.Export) string {
	remedy := fmt.Sprintf("If that subscriber is meant to get it, give account %s a stream import of %q from account %s.", importer, a.Subject, a.Account)
	if w.needsActivation(e) {
		remedy += " Have the exporter issue an activation token for it."
	}
	return remedy
}

// describeImportFrom returns the end of a sentence about an import of subj from the exporter that does not take a
// message on subj there, or "" if acc has none.
func describeImportFrom(acc *conf.Account, exporter, subj string) (text string, at conf.Pos) {
	for _, im := range acc.Imports {
		if im.Account != exporter {
			continue
		}
		switch {
		case im.Service != "" && subject.Matches(subj, im.Service) && !subject.Matches(subj, im.LocalSubject()):
			return fmt.Sprintf("; account %s imports that service as %q", acc.Name, im.LocalSubject()), im.Pos
		case im.Stream != "" && subject.Matches(subj, im.Stream):
			text, at = fmt.Sprintf("; the stream import carries messages only from %s to %s, and a request needs a service export and import",
				exporter, acc.Name), im.Pos
		}
	}
	return text, at
}
