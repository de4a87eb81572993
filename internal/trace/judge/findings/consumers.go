package findings

// This file judges consumers, by their leaders' diagnoses and by the flows of their workers.

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/jetstream/api"
)

// minSteadyWork is how long workers have to have run for their usual pauses to be known.
const minSteadyWork = 10 * time.Minute

// judgeBacklog judges a consumer that has work to do.
func (j *judge) judgeBacklog(a *account, x *flows.Fact) {
	b, own := x.Backlog, consumerThing(a.name, x.Stream, x.Consumer)
	g := a.byKey[own]
	c := j.newFactCandidate(x, flows.KindStuck)
	c.weight = float64(b.Messages)
	if held := min(b.Waited, b.Silence); held > 0 {
		c.Since = j.Until.Add(-held)
	}
	c.about = append(serverThings(a.name, roleReach), streamThing(a.name, roleReaders, x.Stream))
	c.explains = []thing{own}
	if g != nil {
		c.explains = thingsOf(g)
		c.about = append(c.about, g.clients()...)
	}
	c.Text = fmt.Sprintf("%s is stuck: %s", nameConsumer(x), cmp.Or(wording.Escape(x.Text), wording.Text(b.Cause)+"."))
	c.Remedy = cmp.Or(wording.Escape(x.Remedy), suggestExplain(x.Stream, x.Consumer))
	switch cause := api.Cause(b.Cause); {
	case b.IsCertain && cause == api.CauseAckDenied:
		c.Kind, c.about = flows.KindDenied, nil
		c.explains = append(c.explains, streamThing(a.name, roleAcks, x.Stream))
	case b.IsCertain && cause == api.CauseFallingBehind:
		c.Kind = flows.KindBehind
		c.Text = fmt.Sprintf("%s is falling behind: %s", nameConsumer(x), cmp.Or(wording.Escape(x.Text), "its backlog grows."))
	case b.IsCertain: // its own cause is known, so another trouble of its stream or worker does not explain it
		c.about = serverThings(a.name, roleReach)
	case g == nil || !g.past.IsKnown():
		if cause != api.CauseNoClient && cause != api.CauseMaxAckPending && cause != api.CauseFlowControl {
			return
		}
		c.isNew = true
	case !g.hasStoppedWith(b):
		return
	case g.differs(flows.Naks): // so its handler is not blocked
		c.Text = fmt.Sprintf("%s has stopped with %s to do: %s refuses what it gets with NAK.",
			nameConsumer(x), countMessages(b.Messages), listNames(flows.Naks, g))
		c.Remedy, c.Since = "Find out why it fails on these messages.", flows.Earliest(c.Since, g.past.ChangedAt)
	case cause != api.CauseMaxAckPending && cause != api.CauseFlowControl:
		c.Text, c.Remedy = g.describeStop(x)
	}
	j.add(c)
}

// hasStoppedWith reports whether work has waited, and no worker has answered, for much longer than usual.
func (g *group) hasStoppedWith(b *flows.Backlog) bool {
	rest := g.past.UsualWait()
	if g.past.Length >= max(rest, minSteadyWork) { // its messages wait because of a backlog, and not for the next run of a job
		rest = min(rest, g.past.Pause)
	}
	limit := max(minSilence, flows.SlowFactor*max(rest, g.past.UsualRest(), g.past.UsualTime()), b.Allowed)
	hasWaited := b.Waited >= limit || flows.TimedOut(&g.total).Exceeds(flows.TimedOut(&g.past.Usual))
	return hasWaited && b.Silence >= limit && b.Silence < flows.MaxChange+limit
}

func (g *group) describeStop(x *flows.Fact) (text, remedy string) {
	workers, silence := listNames(anyMessage, g), wording.Duration(x.Backlog.Silence)
	text = fmt.Sprintf("%s has stopped with %s to do: ", nameConsumer(x), wording.CountThousands(x.Backlog.Messages, "message"))
	if g.past.IsConnected {
		return text + fmt.Sprintf("%s is connected, but has acknowledged nothing for %s.", workers, silence), "Look for a handler that is blocked."
	}
	return text + fmt.Sprintf("%s has left, and nothing was acknowledged for %s.", workers, silence), "Start " + workers + " again."
}

// judgeDeletion judges a consumer that was deleted under a steady worker. A library then stops pulling.
func (j *judge) judgeDeletion(a *account, x *flows.Fact) {
	g := a.byKey[consumerThing(a.name, x.Stream, x.Consumer)]
	if g == nil {
		return
	}
	isLeftBehind := func(f *flows.Flow) bool {
		hasMovedOn := slices.ContainsFunc(a.byClient[f.Client], func(o *group) bool { return o != g && o.key.Stream == x.Stream && o.total.Messages > 0 })
		if !j.isOverdue(f) || !f.Past.IsConnected || hasMovedOn || f.Client == flows.FoldName(x.Client) {
			return false
		}
		return x.First.Sub(f.Past.Last) <= max(minSilence, f.Past.Pause)
	}
	if !slices.ContainsFunc(g.flows, isLeftBehind) {
		return
	}
	c := j.newFactCandidate(x, flows.KindNoConsumer)
	c.Client, c.culprit = c.Flow.Client, nameConsumer(x)
	c.Text = fmt.Sprintf("%s was deleted while %s was working on it.", nameConsumer(x), listNames(anyMessage, g))
	c.Remedy = "Create the consumer again, and restart the worker. " + suggestExplain(x.Stream, x.Consumer)
	c.explains = thingsOf(g)
	j.add(c)
}

// judgeWorkers judges the deliveries of one consumer.
func (j *judge) judgeWorkers(a *account, g *group) {
	list := slices.Concat(g.findRetries(a), g.findSlow())
	isBehind := g.past.IsKnown() && g.total.Waited.Count() >= minTimes && g.total.BacklogGrowth > 0 && g.past.IsDelayed(&g.total)
	if isBehind {
		c := g.newCandidate(flows.KindBehind, anyMessage)
		waited := g.total.Waited.Quantile(0.5)
		c.Text = fmt.Sprintf("%s is behind: its messages wait %s, and %s before.", g.target(), wording.Duration(waited), wording.Latency(g.past.UsualWait()))
		c.Remedy, c.weight = "Add workers, or make them faster.", waited.Seconds()
		list = append(list, c)
	}
	for _, c := range list {
		c.about = append(c.about, g.clients()...)
		c.explains = []thing{thing(g.key)}
		c.culprit = ""
		j.add(c)
	}
}

func (g *group) findRetries(a *account) (list []*candidate) {
	for _, failure := range []struct {
		measure flows.Measure
		verb    string
	}{{flows.Terminated, "terminated"}, {flows.TimedOut, "did not acknowledge in time"}, {flows.Naks, "refused with NAK"}} {
		list = append(list, g.findChange(flows.KindRetries, failure.measure, func(who string, c *flows.Counts) string {
			return fmt.Sprintf("%s %s %s deliveries of %s", who, failure.verb, format(failure.measure(c)), g.target())
		})...)
	}
	x := a.backlogs[thing(g.key)]
	for _, c := range list {
		if x != nil && x.Backlog.Cause == string(api.CauseRedelivering) { // the leader may know the message
			c.Remedy = cmp.Or(c.Remedy, wording.Escape(x.Remedy))
		}
		c.Remedy = cmp.Or(c.Remedy, suggestExplain(g.key.Stream, g.key.Consumer))
		if x != nil && x.Backlog.Cause == string(api.CauseAckLate) && c.Instance == nil {
			why := cmp.Or(wording.Escape(x.Text), "its ack_wait is too short.")
			c.Text, c.Remedy = fmt.Sprintf("%s acknowledges %s too late: %s", listNames(anyMessage, g), g.target(), why), wording.Escape(x.Remedy)
		}
	}
	return list
}

func suggestExplain(stream, consumer string) string {
	return wording.Escape(fmt.Sprintf("midge explain --stream %s --consumer %s says more.", shell.Quote(stream), shell.Quote(consumer)))
}
