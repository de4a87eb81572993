package judge

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
)

// What it takes for a finding. The floors keep a few unlucky messages, and differences that nobody would notice, out.
const (
	minFailures     = 3
	minFailureShare = 0.01
	outlierFactor   = 3                     // how many times worse than the rest of its group an instance is
	minTimes        = 5                     // above a quantile, for it to be compared
	minSlowdown     = 20 * time.Millisecond // of the median
	minTailSlowdown = 50 * time.Millisecond // of the 90th percentile, which a start or a busy machine raises
	minWaitGrowth   = time.Second           // of the median, from the first half of the period to the second
	waitGrowth      = 1.3                   // more than one bucket of a histogram
	longWait        = time.Minute           // needs attention even if it grows too slowly for a histogram to show
)

// Kind says what a finding is about.
type Kind string

// The kinds of findings.
const (
	NoResponse Kind = "no_response" // no request was answered
	Errors     Kind = "errors"      // requests or deliveries have failed
	Slow       Kind = "slow"        // an instance takes much longer than the others
	Behind     Kind = "behind"      // messages wait long for a consumer, or longer and longer
	Dropped    Kind = "dropped"     // messages did not arrive
)

var kindsWorstFirst = []Kind{NoResponse, Errors, Slow, Behind, Dropped}

// Finding is something that needs attention.
type Finding struct {
	Kind     Kind            `json:"kind"`
	Flow     flows.Key       `json:"flow"`               // of the flows that do the same job, the one most affected
	Instance *flows.Instance `json:"instance,omitempty"` // the connection that stands out, if one does
	Text     string          `json:"text"`               // a sentence that is safe to show; it lacks the account

	weight  float64     // orders the findings of one kind
	callers []flows.Key // if the finding is about a service
}

// IsCritical reports whether work has failed, and is not only slow or lost on the way.
func (f Finding) IsCritical() bool { return f.Kind == NoResponse || f.Kind == Errors }

// Affects reports whether k sends to the service that f is about.
func (f Finding) Affects(k flows.Key) bool { return slices.Contains(f.callers, k) }

// Findings returns what needs attention in a report, worst first. Callers have a finding only for the errors that no
// failing service accounts for.
func Findings(r *flows.Report) (findings []Finding) {
	groups := groupsOf(r.Flows)
	senders := make(map[flows.Key][]flows.Key)
	for _, line := range r.Lines {
		senders[line.To] = append(senders[line.To], line.From)
	}
	var failing []failingService
	for _, g := range groups {
		if g.key.Role == flows.Send {
			continue
		}
		failed := g.findErrors()
		own := slices.Concat(failed, g.findSlow())
		if g.key.Role == flows.Receive && len(own) > 0 {
			callers := g.listSenders(senders)
			for i := range own {
				own[i].callers = callers
			}
		}
		if g.key.Role == flows.Receive && len(failed) > 0 {
			failing = append(failing, failingService{own[0], g.total.Errors})
		}
		findings = append(findings, own...)
	}
	for _, g := range groups {
		if g.key.Role == flows.Send {
			if !g.attributeErrors(failing) {
				findings = append(findings, g.nameSilent(g.findErrors(), groups, senders)...)
			}
			findings = append(findings, g.findSlow()...)
		}
		findings = append(findings, g.findBehind(r.Until.Sub(r.Since))...)
		findings = append(findings, g.findDrops()...)
	}
	slices.SortStableFunc(findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.rank(), b.rank()), cmp.Compare(b.weight, a.weight))
	})
	return findings
}

// failingService is a service that has a finding about its errors.
type failingService struct {
	Finding
	unclaimed uint64 // the errors that are not yet attributed to callers
}

// attributeErrors attributes the errors of a group of callers to the services that they call, and reports whether
// those account for them.
func (g *group) attributeErrors(services []failingService) bool {
	rest := errorsOf(g.total)
	for i := range services {
		if s := &services[i]; rest.failed > 0 && slices.ContainsFunc(s.callers, g.has) {
			n := min(rest.failed, s.unclaimed)
			rest.failed -= n
			s.unclaimed -= n
		}
	}
	return rest.failed < g.total.Errors && !rest.areNotable()
}

// nameSilent adds to the findings of callers the subscribers that have ignored their requests. Nothing tells which of
// those is the service, and which is only listening.
func (g *group) nameSilent(findings []Finding, groups []*group, senders map[flows.Key][]flows.Key) []Finding {
	if len(findings) == 0 || g.total.Took.Count() >= g.total.Requests {
		return findings
	}
	var names []string
	for _, other := range groups {
		if other.total.Ignored > 0 && slices.ContainsFunc(other.listSenders(senders), g.has) {
			for _, f := range other.flows {
				names = append(names, f.Client)
			}
		}
	}
	slices.Sort(names)
	if len(names) > 0 {
		findings[0].Text += " Subscribed, but silent: " + wording.ListFunc(slices.Compact(names), Name) + "."
	}
	return findings
}

func (f Finding) rank() int {
	rank := 2 * slices.Index(kindsWorstFirst, f.Kind)
	if f.Flow.Role == flows.Send {
		rank++
	}
	return rank
}

// SortWorstFirst puts the flows with findings first, in the order of those. The others follow by their errors and
// drops, and then the busiest first.
func SortWorstFirst(list []flows.Flow, findings []Finding) {
	urgency := make(map[flows.Key]int)
	for i, f := range findings {
		urgency[f.Flow] = max(urgency[f.Flow], len(findings)-i)
	}
	slices.SortStableFunc(list, func(a, b flows.Flow) int {
		return cmp.Or(cmp.Compare(urgency[b.Key], urgency[a.Key]), cmp.Compare(b.Errors+b.Dropped, a.Errors+a.Dropped), cmp.Compare(b.Messages, a.Messages))
	})
}

func (g *group) findErrors() []Finding {
	return g.findFailures(errorsOf, func(who string, c flows.Counts) (Kind, string) {
		failed, target := errorsOf(c), Target(g.key)
		isSilent := c.Took.Count() == 0
		switch {
		case g.key.Role == flows.Consume:
			return Errors, fmt.Sprintf("%v deliveries of %s to %s were refused or timed out", failed, target, who)
		case g.key.Role == flows.Send && isSilent:
			return NoResponse, fmt.Sprintf("%v requests from %s on %s got no response", failed, who, target)
		case g.key.Role == flows.Send:
			return Errors, fmt.Sprintf("%v requests from %s on %s failed", failed, who, target)
		case isSilent:
			return NoResponse, fmt.Sprintf("%s did not respond to %v requests on %s", who, failed, target)
		}
		return Errors, fmt.Sprintf("%s failed %v requests on %s", who, failed, target)
	})
}

func (g *group) findDrops() []Finding {
	return g.findFailures(dropsOf, func(who string, c flows.Counts) (Kind, string) {
		if g.key.Role == flows.Send {
			return Dropped, fmt.Sprintf("%v messages from %s on %s were dropped", dropsOf(c), who, Target(g.key))
		}
		return Dropped, fmt.Sprintf("%v messages for %s on %s were dropped", dropsOf(c), who, Target(g.key))
	})
}

// findFailures returns a finding for each instance that fails much more than the rest, or else one for the whole
// group.
func (g *group) findFailures(measure func(flows.Counts) failures, describe func(who string, c flows.Counts) (Kind, string)) (findings []Finding) {
	total := measure(g.total)
	for _, m := range g.members() {
		own := measure(m.Counts)
		rest := measure(*m.peers).without(own)
		if !own.areNotable() || rest.all < minTimes || own.share() < outlierFactor*rest.share() {
			continue
		}
		kind, text := describe(m.String(), m.Counts)
		findings = append(findings, Finding{kind, m.flow, &m.Instance, fmt.Sprintf("%s; the others, %v.", text, rest), own.share(), nil})
	}
	if len(findings) == 0 && total.areNotable() {
		kind, text := describe(g.clients(measure), g.total)
		flow := g.flowWithMost(func(c flows.Counts) uint64 { return measure(c).failed })
		findings = append(findings, Finding{kind, flow, nil, text + ".", total.share(), nil})
	}
	return findings
}

func (f failures) areNotable() bool {
	return f.failed >= minFailures && f.share() >= minFailureShare
}

func (f failures) String() string {
	return wording.Thousands(f.failed) + " of " + wording.Thousands(f.all)
}

// findSlow returns a finding for each instance that takes much longer than the rest. The 90th percentile shows one that
// has been slow for only a part of the period.
func (g *group) findSlow() (findings []Finding) {
	for _, m := range g.members() {
		rest := timesWithout(m.peers.Took, m.Took)
		for _, q := range []struct {
			fraction float64
			name     string
			slowdown time.Duration
		}{{0.5, "median", minSlowdown}, {0.9, "90th percentile", minTailSlowdown}} {
			own, others := m.Took.Quantile(q.fraction), rest.Quantile(q.fraction)
			hasEnough := float64(min(m.Took.Count(), rest.Count()))*(1-q.fraction) >= minTimes
			if hasEnough && own >= outlierFactor*others && own-others >= q.slowdown {
				text := fmt.Sprintf("%v takes %s on %s; the others, %s (%s).", m, wording.Latency(own), Target(g.key), wording.Latency(others), q.name)
				findings = append(findings, Finding{Slow, m.flow, &m.Instance, text, float64(own) / float64(others), nil})
				break
			}
		}
	}
	return findings
}

// findBehind returns a finding for a consumer whose backlog grows, and whose messages wait longer and longer, or long.
// One that reads old messages and catches up has none.
func (g *group) findBehind(period time.Duration) []Finding {
	recent := timesWithout(g.total.Waited, g.waitedEarly)
	if recent.Count() < minTimes || g.total.BacklogGrowth <= 0 {
		return nil
	}
	before, now := g.waitedEarly.Quantile(0.5), recent.Quantile(0.5)
	wait := fmt.Sprintf("the median wait in the stream was %s in the last %s", wording.Duration(now), wording.Duration(period/2))
	var text string
	switch {
	case g.waitedEarly.Count() >= minTimes && now-before >= minWaitGrowth && float64(now) >= waitGrowth*float64(before):
		text = fmt.Sprintf("%s loses ground: %s, and %s before.", Target(g.key), wait, wording.Duration(before))
	case now >= longWait && now >= before:
		text = fmt.Sprintf("%s is behind: %s.", Target(g.key), wait)
	default:
		return nil
	}
	flow := g.flowWithMost(func(c flows.Counts) uint64 { return c.Messages })
	return []Finding{{Behind, flow, nil, text, now.Seconds(), nil}}
}
