package findings

// This file judges requests: at the service, and at its callers, who also notice a service that is not seen.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/flows"
)

// judgeService judges the subscribers of one queue group or name.
func (j *judge) judgeService(a *account, g *group) {
	list := slices.Concat(g.findErrors(), j.findSilence(g), g.findSlow())
	for _, c := range list {
		// It may fail because of what it depends on, and not because of its callers.
		c.about = append(c.about, g.clients()...)
		c.explains = thingsOf(a.listGroups(flows.Send, g.key.Subject)...)
		if c.Kind == flows.KindSlow {
			c.explains = asTimes(c.explains)
		}
		j.add(c)
	}
	if g.differs(flows.Dropped) {
		c := g.newCandidate(flows.KindDenied, flows.Dropped)
		c.culprit = listNames(flows.Dropped, g)
		c.Text = fmt.Sprintf("%s messages on %s were kept from %s, %s.", format(flows.Dropped(&g.total)), g.target(), c.culprit, g.compare(flows.Dropped))
		c.Remedy = "midge find --subject names the permission or the limit."
		c.explains = thingsOf(a.listGroups(flows.Send, g.key.Subject)...)
		j.add(c)
	}
}

func (g *group) findErrors() []*candidate {
	describe := func(measure flows.Measure, code func(*flows.Counts) uint16) func(string, *flows.Counts) string {
		return func(who string, c *flows.Counts) string {
			return fmt.Sprintf("%s answered %s requests on %s with %s", who, format(measure(c)), g.target(), withCode(code(c)))
		}
	}
	failure := describe(flows.Failed, func(c *flows.Counts) uint16 { return c.FailedCode })
	list := g.findWorse(flows.KindErrors, flows.Failed, failure)
	if len(list) == 0 && flows.Failed(&g.total).IsNotable() {
		list = append(list, g.blameAll(flows.KindErrors, flows.Failed, failure, ""))
	}
	for _, c := range list {
		c.Since = g.past.FailingSince
	}
	rejection := describe(flows.Rejected, func(c *flows.Counts) uint16 { return c.RejectedCode })
	return append(list, g.findChange(flows.KindRejected, flows.Rejected, rejection)...)
}

// findChange returns the instances that have more of some failures than the others, or else the group if it has more
// than it used to.
func (g *group) findChange(kind flows.FindingKind, measure flows.Measure, describe func(string, *flows.Counts) string) []*candidate {
	list := g.findWorse(kind, measure, describe)
	if len(list) == 0 && g.differs(measure) {
		list = append(list, g.blameAll(kind, measure, describe, ", "+g.compare(measure)))
	}
	return list
}

func (g *group) blameAll(kind flows.FindingKind, measure flows.Measure, describe func(string, *flows.Counts) string, more string) *candidate {
	c := g.newCandidate(kind, measure)
	c.culprit = listNames(measure, g)
	c.Text = describe(c.culprit, &g.total) + more + "."
	return c
}

// findSilence returns the subscribers that leave requests unanswered. That is usual for those of a subject on which
// several bid, but not for one member of a queue group.
func (j *judge) findSilence(g *group) (list []*candidate) {
	silence := func(c *flows.Counts) flows.Ratio { return flows.NewRatio(c.TimedOut+c.Ignored, c.Attempts()) }
	describe := func(who string, c *flows.Counts) string {
		return fmt.Sprintf("%s did not respond to %s requests on %s", who, format(silence(c)), g.target())
	}
	if g.key.Queue != "" {
		list = g.findWorse(flows.KindNoResponse, silence, describe)
	}
	if len(list) == 0 && j.hasMoreTimeouts(g) {
		list = append(list, g.blameAll(flows.KindNoResponse, flows.TimedOut, describe, ", "+g.compare(flows.TimedOut)))
	}
	for _, c := range list {
		c.Remedy = cmp.Or(c.Remedy, "Look for a handler that is blocked, or that returns without a response.")
	}
	return list
}

// hasMoreTimeouts also wants a higher rate, because the usual timeouts outlast the end of a burst.
func (j *judge) hasMoreTimeouts(g *group) bool {
	return g.differs(flows.TimedOut) && float64(g.total.TimedOut)/j.Until.Sub(j.Since).Seconds() > float64(g.past.Usual.TimedOut)/g.past.Length.Seconds()
}

// judgeCallers judges the requests on one subject.
func (j *judge) judgeCallers(a *account, g *group) {
	add := func(c *candidate) {
		c.explains = append(c.explains, g.clients()...)
		j.add(c)
	}
	describe := func(measure flows.Measure, outcome string) string {
		return fmt.Sprintf("%s requests from %s on %s got %s", format(measure(&g.total)), listNames(measure, g), g.target(), outcome)
	}
	if flows.Unanswered(&g.total).IsNotable() {
		add(g.findUnanswered(a, describe))
	}
	if flows.Failed(&g.total).IsNotable() {
		c := g.newCandidate(flows.KindErrors, flows.Failed)
		c.Text, c.Since = describe(flows.Failed, withCode(g.total.FailedCode))+".", g.past.FailingSince
		c.culprit = g.family()
		add(c)
	}
	if g.differs(flows.Rejected) {
		c := g.newCandidate(flows.KindRejected, flows.Rejected)
		c.Text = describe(flows.Rejected, withCode(g.total.RejectedCode)) + ", " + g.compare(flows.Rejected) + "."
		c.culprit = g.family()
		add(c)
	}
	if g.isSlow() {
		c := g.newSlowCandidate("Requests from " + listNames(anyMessage, g) + " take")
		c.about = append(c.about, asTimes([]thing{thing(g.key)})...)
		c.culprit = g.family()
		add(c)
	}
}

func (g *group) findUnanswered(a *account, describe func(flows.Measure, string) string) *candidate {
	c := g.newCandidate(flows.KindNoResponse, flows.Unanswered)
	c.Since, c.culprit = g.past.FailingSince, g.family()
	subscribers := a.listGroups(flows.Receive, g.key.Subject)
	if g.total.NoResponders < g.total.TimedOut {
		silence := func(c *flows.Counts) flows.Ratio { return flows.NewRatio(c.TimedOut+c.Ignored, 0) }
		subscribers = slices.DeleteFunc(subscribers, func(s *group) bool { return silence(&s.total).Part == 0 })
		c.Text = describe(flows.Unanswered, "no response")
		if len(subscribers) > 0 {
			c.culprit = listNames(silence, subscribers...)
			c.Text += "; subscribed, but silent: " + c.culprit
			c.about = append(c.about, clientsOf(subscribers)...)
		}
		c.Text += "."
		c.Remedy = "midge trace --request shows how far a request gets."
		return c
	}
	c.Text = describe(flows.Unanswered, "no responders")
	c.Remedy = "Start the service, and check the subject and the account."
	if gone := keepDeparted(subscribers); len(gone) > 0 {
		c.culprit = listNames(anyMessage, gone...)
		c.Text += ", since " + c.culprit + " has left"
		c.Remedy = "Start " + c.culprit + " again."
		c.explains = clientsOf(gone)
	}
	c.Text += "."
	return c
}

// keepDeparted returns the subscribers that had messages, and no longer subscribe.
func keepDeparted(groups []*group) []*group {
	return slices.DeleteFunc(groups, func(g *group) bool { return g.past.Since.IsZero() || g.past.IsConnected })
}

// family returns the culprit for the senders on subjects that begin alike.
func (g *group) family() string {
	first, _, _ := strings.Cut(g.key.Subject, ".")
	return first + " " + listNames(anyMessage, g)
}
