package findings

// This file compares the instances that do one job.

import (
	"cmp"
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/summary"
)

const (
	minTimes = 5 // above a median, for it to be compared
	// Below the time that flows.IsMuchSlower wants, a busy machine or a new instance explains more than its factor.
	shortTimeFactor = 10
	minShortTime    = 20 * time.Millisecond
)

// member is one connection of a group.
type member struct {
	flows.InstanceCounts
	flow *flows.Flow
}

func (m member) String() string {
	return fmt.Sprintf("%s (cid %d on %s)", summary.Name(cmp.Or(m.Name, m.flow.Client)), m.CID, summary.Name(m.Server))
}

// members returns the connections that can be compared. What is past a limit is a mixture, and has none.
func (g *group) members() (members []member) {
	if g.key.Subject == flows.Other || g.key.Consumer == flows.Other || g.key.Consumer == summary.Ephemeral {
		return nil
	}
	for _, f := range g.flows {
		for _, instance := range f.Instances {
			if instance.CID != 0 {
				members = append(members, member{instance, f})
			}
		}
	}
	return members
}

func (c *candidate) blame(m member) {
	c.Client, c.Flow = m.flow.Client, m.flow.Key
	c.Instance, c.culprit = &m.Instance, m.String()
	c.Remedy = "Restart that instance, or find out how it differs from the others."
	if p := m.flow.Past; p != nil && c.Since.IsZero() {
		c.Since = p.Since
	}
}

// findWorse returns a candidate for each instance that fails much more than the others. describe returns a clause.
func (g *group) findWorse(kind flows.FindingKind, measure flows.Measure, describe func(who string, c *flows.Counts) string) (list []*candidate) {
	total := measure(&g.total)
	for _, m := range g.members() {
		own := measure(&m.Counts)
		if rest := total.Without(own); own.Exceeds(rest) {
			c := g.newCandidate(kind, measure)
			c.Text, c.weight = fmt.Sprintf("%s; the others, %s.", describe(m.String(), &m.Counts), format(rest)), own.Share()
			c.blame(m)
			list = append(list, c)
		}
	}
	return list
}

// findSlow returns a candidate for each instance that takes much longer than the others, or else one for the group if
// it does so against its past.
func (g *group) findSlow() (list []*candidate) {
	for _, m := range g.members() {
		rest := g.total.Took.Without(m.Took)
		own, others := m.Took.Quantile(0.5), rest.Quantile(0.5)
		isSlower := flows.IsMuchSlower(own, others) || own >= max(shortTimeFactor*others, minShortTime)
		if min(m.Took.Count(), rest.Count()) >= 2*minTimes && isSlower {
			c := g.newCandidate(flows.KindSlow, anyMessage)
			c.Text = fmt.Sprintf("%v takes %s on %s; the others, %s (median).", m, wording.Latency(own), g.target(), wording.Latency(others))
			c.weight = float64(own) / float64(others)
			c.blame(m)
			list = append(list, c)
		}
	}
	if len(list) == 0 && g.isSlow() {
		who := listNames(anyMessage, g)
		c := g.newSlowCandidate(who + " takes")
		c.culprit = who
		list = append(list, c)
	}
	return list
}

func (g *group) isSlow() bool {
	return g.past.IsKnown() && g.total.Took.Count() >= 2*minTimes && g.past.IsSlow(&g.total)
}

// newSlowCandidate takes the beginning of its sentence, and adds the time and the target.
func (g *group) newSlowCandidate(who string) *candidate {
	now, usual := g.total.Took.Quantile(0.5), g.past.Usual.Took.Quantile(0.5)
	c := g.newCandidate(flows.KindSlow, anyMessage)
	c.Text = fmt.Sprintf("%s %s on %s, and %s before (median).", who, wording.Latency(now), g.target(), wording.Latency(usual))
	c.weight = float64(now) / float64(usual)
	return c
}
