package findings

// This file judges work that a stream had accepted, and that is lost.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/summary"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
)

const uniqueIDRemedy = "Give each message a Nats-Msg-Id of its own, and publish the discarded ones again."

func countLost(x *flows.Fact) string {
	if x.IsAtLeast {
		return "at least " + countMessages(x.Count)
	}
	return countMessages(x.Count)
}

func describeGivenUp(a *account, x *flows.Fact, c *candidate) {
	c.Text = fmt.Sprintf("%s has given up %s at max_deliver.", nameConsumer(x), countLost(x))
	c.Remedy = "Fix the cause. " + wording.Escape(diagnosis.SuggestRetry(x.Stream, x.Consumer))
	c.explains = []thing{consumerThing(a.name, x.Stream, x.Consumer)}
}

func describeRemoved(a *account, x *flows.Fact, c *candidate) {
	who := "the consumer " + summary.Name(x.Consumer)
	c.Remedy = "Let the consumer catch up sooner, or raise the limit."
	c.explains = []thing{consumerThing(a.name, x.Stream, x.Consumer)}
	if x.Consumer == "" {
		who = "some of its consumers"
		c.Remedy = "Let them catch up sooner, or raise the limit. " + suggestExplainStream(x.Stream)
		c.explains = listLosers(a.listWorkers(x.Stream))
	}
	c.Text = fmt.Sprintf("The limit %s of %s has removed %s that %s had not had.", wording.Text(x.Detail), summary.Name(x.Stream), countLost(x), who)
}

func describeReusedID(a *account, x *flows.Fact, c *candidate) {
	c.Text = fmt.Sprintf("%s has discarded at least %s as duplicates that share only their Nats-Msg-Id with an earlier one.",
		summary.Name(x.Stream), countMessages(x.Count))
	c.Remedy = uniqueIDRemedy
	c.explains = slices.Concat(thingsOf(a.listPublishers(x.Stream)...), clientsOf(a.listWorkers(x.Stream)))
}

// describeOtherLosses describes a fact for which flows.FactKey.IsOfOthers holds.
func describeOtherLosses(x *flows.Fact, c *candidate) {
	c.weight, c.Remedy = 0, "midge explain --all-streams lists them."
	c.Text = fmt.Sprintf("The limits of other streams have removed %s that a consumer had not had.", countLost(x))
	if x.Kind == flows.FactReusedID {
		c.Text = fmt.Sprintf("Other streams have discarded at least %s as duplicates that share only their Nats-Msg-Id.", countMessages(x.Count))
		c.Remedy = uniqueIDRemedy
	}
}

// countRemoved returns the number of messages that a limit has removed before a consumer had them.
func countRemoved(c *flows.Counts) uint64 { return c.Dropped - min(c.GivenUp, c.Dropped) }

// listLosers returns the consumers among some that have lost messages in the period.
func listLosers(groups []*group) (list []thing) {
	for _, g := range groups {
		if countRemoved(&g.total) > 0 {
			list = append(list, thing(g.key))
		}
	}
	return list
}

// judgeLosses judges what the consumers of an account have lost according to their flows. That is a finding only if
// the facts with the causes have less, because a server has restarted or an hour has passed.
func (j *judge) judgeLosses(a *account) {
	byStream := make(map[string][]*group)
	for _, g := range a.groups {
		if g.key.Role == flows.Consume && countRemoved(&g.total) > 0 {
			byStream[g.key.Stream] = append(byStream[g.key.Stream], g)
		}
		if g.total.GivenUp > 0 && !j.IsOpen && !a.hasGivenUp[thing(g.key)] && g.key.Stream != flows.Other {
			j.add(newGivenUpCandidate(g))
		}
	}
	hasUnnamed := len(byStream[flows.Other]) > 0
	delete(byStream, flows.Other)
	for stream, groups := range byStream {
		known := a.numLost[stream] + a.numLost[""]
		// The flow of several consumers counts a removed message for each.
		isUnexplained := func(g *group) bool { return countRemoved(&g.total) > known && (known == 0 || isOneConsumer(g)) }
		if slices.ContainsFunc(groups, isUnexplained) {
			j.addWithKnownPart(newLossCandidate(groups, hasUnnamed))
		}
	}
	if hasUnnamed && len(a.numLost) == 0 && !j.Restricted {
		j.add(&candidate{Finding: flows.Finding{
			Account: a.name, Kind: flows.KindRemoved, Remedy: "midge explain --all-streams lists them.",
			Text: "Some consumers have lost messages to max_deliver or a limit, but are too many for the flows to name.",
		}})
	}
}

// addWithKnownPart adds a loss according to the flows. It takes the place of the facts about a part of that loss.
func (j *judge) addWithKnownPart(c *candidate) {
	j.candidates = slices.DeleteFunc(j.candidates, func(part *candidate) bool {
		isPart := part.Account == c.Account && part.Stream == c.Stream && part.Kind == c.Kind
		if isPart {
			c.Text += " That includes: " + part.Text
			c.Remedy, c.explains = part.Remedy, append(c.explains, part.explains...)
		}
		return isPart
	})
	j.add(c)
}

// newGivenUpCandidate describes what a consumer has given up in the period, but does not have on its list now.
func newGivenUpCandidate(g *group) *candidate {
	c := g.newCandidate(flows.KindGivenUp, func(c *flows.Counts) flows.Ratio { return flows.NewRatio(c.GivenUp, 0) })
	c.Client, c.Since = "", time.Time{}
	c.about, c.explains = nil, []thing{thing(g.key)}
	c.weight = float64(g.total.GivenUp)
	c.Text = fmt.Sprintf("%s has given up %s at max_deliver in this period.", g.target(), countMessages(g.total.GivenUp))
	c.Remedy = wording.Escape(fmt.Sprintf("midge failed %s says whether any are still to be handled.", shell.Quote(g.key.Stream)))
	return c
}

func isOneConsumer(g *group) bool {
	return g.key.Consumer != flows.Other && !strings.Contains(g.key.Consumer, "*")
}

// newLossCandidate describes the consumer of a stream that has lost most. hasUnnamed is set if the flows lack some.
func newLossCandidate(groups []*group, hasUnnamed bool) *candidate {
	hasUnnamed = hasUnnamed || slices.ContainsFunc(groups, func(g *group) bool { return !isOneConsumer(g) })
	named := slices.DeleteFunc(slices.Clone(groups), func(g *group) bool { return !isOneConsumer(g) })
	if len(named) == 0 {
		named = groups
	}
	g := slices.MaxFunc(named, func(a, b *group) int {
		return cmp.Or(cmp.Compare(countRemoved(&a.total), countRemoved(&b.total)), cmp.Compare(b.key.Consumer, a.key.Consumer))
	})
	c := g.newCandidate(flows.KindRemoved, anyMessage)
	c.Client, c.Since = "", time.Time{}
	c.about, c.explains = nil, listLosers(groups)
	c.weight = float64(countRemoved(&g.total))
	c.Text = fmt.Sprintf("%s has lost at least %s to max_deliver or a limit of its stream", g.target(), countMessages(countRemoved(&g.total)))
	others := wording.CountThousands(uint64(len(groups)-1), "other consumer")
	if len(groups) > 1 && hasUnnamed {
		c.Text += "; likewise at least " + others
	} else if len(groups) > 1 {
		c.Text += "; likewise " + others
	}
	c.Text += "."
	c.Remedy = suggestExplainStream(g.key.Stream)
	return c
}

func suggestExplainStream(stream string) string {
	return wording.Escape(fmt.Sprintf("midge explain --stream %s says more.", shell.Quote(stream)))
}
