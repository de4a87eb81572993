package findings

// This file judges events that nobody reads, duplicates, and senders that have stopped.

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/summary"
)

const (
	// minSilence is the least time without work from which something has stopped.
	minSilence = 30 * time.Second
	// minMissed is how many messages a sender would usually have sent in its silence. Fewer may be missing by chance.
	minMissed = 15
)

func (j *judge) judgeSenders(a *account, g *group) {
	j.judgeUnread(a, g)
	if g.differs(flows.Duplicates) {
		c := g.newCandidate(flows.KindDuplicates, flows.Duplicates)
		c.culprit = listNames(flows.Duplicates, g)
		c.Text = fmt.Sprintf("%s messages from %s on %s were discarded as duplicates, %s.",
			format(flows.Duplicates(&g.total)), c.culprit, g.target(), g.compare(flows.Duplicates))
		c.Remedy = uniqueIDRemedy
		c.explains = a.listDownstream(g.key.Subject)
		j.add(c)
	}
	for _, f := range g.flows {
		if j.hasStopped(f) && !a.goesOn(f) {
			j.addStopped(a, g, f)
		}
	}
}

func (j *judge) judgeUnread(a *account, g *group) {
	unread := flows.Dropped(&g.total)
	if !unread.IsNotable() || g.key.Subject == flows.Other {
		return
	}
	// Without their subscriber, the subjects under its wildcard no longer fold. They are then flows without a past.
	gone := slices.DeleteFunc(keepDeparted(a.listGroups(flows.Receive, g.key.Subject)), func(s *group) bool { return !s.past.IsKnown() })
	hasLostReader := slices.ContainsFunc(gone, func(s *group) bool { return follows(&g.past, &s.past) })
	isChange := g.differs(flows.Dropped)
	if !isChange && !hasLostReader && g.past.IsKnown() {
		return
	}
	c := g.newCandidate(flows.KindUnread, flows.Dropped)
	c.isNew, c.culprit = !isChange && !hasLostReader, g.family()
	c.Text = fmt.Sprintf("%s messages from %s on %s reached nobody", format(unread), listNames(flows.Dropped, g), g.target())
	c.Remedy = "Start the subscriber, and check the subject and the account."
	switch {
	case len(gone) > 0:
		c.culprit = listNames(anyMessage, gone...)
		c.Text += ", since " + c.culprit + " has left"
		c.Remedy = "Start " + c.culprit + " again."
		c.explains = clientsOf(gone)
	case isChange:
		c.Text += ", " + g.compare(flows.Dropped)
	}
	if !isChange {
		c.Since = g.past.Since
	}
	c.Text += "."
	j.add(c)
}

// follows reports whether a flow has begun only when another ended. Its past may be nil or empty if it is younger
// than a step.
func follows(p, ended *flows.Past) bool {
	return p == nil || p.Since.IsZero() || p.Since.After(ended.Last.Add(-2*flows.Step))
}

// hasStopped reports whether the sender f is overdue, and is missed.
func (j *judge) hasStopped(f *flows.Flow) bool {
	p := f.Past
	if !isPattern(f.Subject) || isAPI(f.Subject) || !j.isOverdue(f) || 2*p.Usual.Dropped > p.Usual.Messages {
		return false
	}
	// One that has left may be on a server that is not seen, or a job that is done.
	return p.IsConnected || (summary.SeesAll(j.Report) && j.Until.Sub(p.Last) <= p.Last.Sub(p.Since))
}

// isOverdue reports whether f was steady, and has been silent for much longer than it ever is.
func (j *judge) isOverdue(f *flows.Flow) bool {
	p := f.Past
	if !p.IsKnown() || f.Client == flows.Other || j.Shortened {
		return false
	}
	silence := j.Until.Sub(p.Last)
	hasResumed := f.Messages > 0 && !j.Since.Before(p.Last)
	numMissed := float64(p.Usual.Messages) * silence.Seconds() / p.Length.Seconds()
	return !hasResumed && silence >= max(minSilence, flows.SlowFactor*p.Pause) && numMissed >= minMissed
}

// goesOn reports whether the work of f, which has stopped, is in another flow: one that is folded differently, that of
// a peer, or that of a successor.
func (a *account) goesOn(f *flows.Flow) bool {
	pattern := f.Subject
	if f.MayFold() { // one of the things under a wildcard may well end
		pattern = f.Declared
	}
	withoutDigits := func(name string) string { return strings.TrimRightFunc(name, unicode.IsDigit) }
	for _, g := range a.listGroups(flows.Send, pattern) {
		for _, other := range g.flows {
			isLive := other != f && other.Messages > 0 && (other.Past == nil || other.Past.Last.After(f.Past.Last))
			if isLive && (withoutDigits(other.Client) == withoutDigits(f.Client) || follows(other.Past, f.Past)) {
				return true
			}
		}
	}
	return false
}

func (j *judge) addStopped(a *account, g *group, f *flows.Flow) {
	c := g.newCandidate(flows.KindStopped, anyMessage)
	c.Client, c.Flow = f.Client, f.Key
	c.Since, c.culprit = f.Past.Last.Add(-flows.Step), summary.Name(f.Client)
	c.weight = float64(f.Past.Usual.Messages) / f.Past.Length.Seconds()
	c.explains = a.listDownstream(f.Subject)
	if instead := a.findReplacement(f); instead != nil {
		c.Text = fmt.Sprintf("%s now sends on %s", c.culprit, instead.target())
		if instead.total.Dropped > instead.total.Messages/2 {
			c.Text += ", which nobody reads,"
			c.Remedy = "Correct the subject, or subscribe to it."
		}
		c.Text += fmt.Sprintf(" and no longer on %s", g.target()) + "."
		c.about, c.culprit = nil, ""
		c.explains = append(c.explains, thing(instead.key))
		j.add(c)
		return
	}
	state := "has left"
	if f.Past.IsConnected {
		state = "is still connected"
	}
	c.Text = fmt.Sprintf("%s has stopped sending on %s for %s, and %s.", c.culprit, g.target(), wording.Duration(j.Until.Sub(f.Past.Last)), state)
	c.about = append(c.about, clientThing(f.Account, f.Client))
	j.add(c)
}

// findReplacement returns the senders on the subject with which the client of f has begun when f stopped, or nil. Of
// several, that is the most similar.
func (a *account) findReplacement(f *flows.Flow) (best *group) {
	const maxEdits = 100
	fewest := maxEdits + 1
	for _, g := range a.byClient[f.Client] {
		isNew := func(other *flows.Flow) bool {
			hasBegunSoon := other.Past == nil || other.Past.Since.Sub(f.Past.Last) < flows.MinPast
			return other.Client == f.Client && other.Messages > 0 && follows(other.Past, f.Past) && hasBegunSoon
		}
		isOwn := g.key.Role == flows.Send && isPattern(g.key.Subject) && !strings.HasPrefix(g.key.Subject, "$JS.")
		if !isOwn || !slices.ContainsFunc(g.flows, isNew) {
			continue
		}
		if edits := wording.Distance(f.Subject, g.key.Subject, maxEdits); edits < fewest {
			best, fewest = g, edits
		}
	}
	return best
}
