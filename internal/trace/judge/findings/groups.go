package findings

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/distinct"
	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/summary"
)

// account has the flows of one account.
type account struct {
	name       string
	groups     []*group
	byKey      map[thing]*group
	byClient   map[string][]*group
	streams    map[string][]string // the subjects of each
	backlogs   map[thing]*flows.Fact
	numLost    map[string]uint64 // by stream, according to the facts; see also flows.FactKey.IsOfOthers
	hasGivenUp map[thing]bool
}

// group holds the flows that do one job: the senders on a subject, a queue group, the subscribers of one name, or the
// workers of a consumer. Their names may differ, as those of worker-1 and worker-2 do.
type group struct {
	key   flows.Key // has no Client if the names may differ
	flows []*flows.Flow
	total flows.Counts
	past  flows.Past
}

func groupByAccount(r *flows.Report) map[string]*account {
	accounts := make(map[string]*account)
	ensure := func(name string) *account {
		if accounts[name] == nil {
			accounts[name] = &account{
				name: name, byKey: make(map[thing]*group), byClient: make(map[string][]*group),
				streams: make(map[string][]string), backlogs: make(map[thing]*flows.Fact), numLost: make(map[string]uint64),
				hasGivenUp: make(map[thing]bool),
			}
		}
		return accounts[name]
	}
	ensure("")
	for i := range r.Flows {
		if f := &r.Flows[i]; !isOwnTool(f.Client) || !isAPI(f.Subject) {
			ensure(f.Account).add(f)
		}
	}
	for i := range r.Facts {
		x := &r.Facts[i]
		a := ensure(x.Account)
		if x.Backlog != nil {
			a.backlogs[consumerThing(x.Account, x.Stream, x.Consumer)] = x
		}
		if x.Kind == flows.FactRemoved {
			a.numLost[x.Stream] += x.Count
		} else if x.Kind == flows.FactGivenUp {
			a.hasGivenUp[consumerThing(x.Account, x.Stream, x.Consumer)] = true
		}
	}
	for _, p := range r.Paths {
		if p.Kind == flows.PathStream {
			a := ensure(p.To.Account)
			a.streams[p.To.Stream] = append(a.streams[p.To.Stream], p.From.Subject)
		}
	}
	return accounts
}

// isOwnTool reports whether a client is a command of midge. Those find out what a server can tell them by asking.
func isOwnTool(client string) bool { return strings.HasPrefix(client, "midge ") }

func isAPI(subject string) bool {
	return strings.HasPrefix(subject, "$JS.") || strings.HasPrefix(subject, "$SYS.")
}

func (a *account) add(f *flows.Flow) {
	key := f.Key
	if key.Role != flows.Receive || key.Queue != "" {
		key.Client, key.ByUser = "", false
	}
	g := a.byKey[thing(key)]
	if g == nil {
		g = &group{key: key}
		a.byKey[thing(key)] = g
		a.groups = append(a.groups, g)
	}
	g.flows = append(g.flows, f)
	g.total.Add(f.Counts)
	if f.Past != nil {
		g.past.Merge(f.Past)
	}
	a.byClient[f.Client] = append(a.byClient[f.Client], g)
}

// differs reports whether g has more of some failures than it used to have.
func (g *group) differs(measure flows.Measure) bool {
	return g.past.IsKnown() && measure(&g.total).Exceeds(measure(&g.past.Usual))
}

// compare returns the end of a sentence about failures that differ.
func (g *group) compare(measure flows.Measure) string {
	usual := measure(&g.past.Usual)
	if usual.Part == 0 {
		return "and none before"
	}
	return fmt.Sprintf("and %.3g%% before", math.Round(1000*usual.Share())/10)
}

// newCandidate returns a candidate about g, with the flow that has the most failures.
func (g *group) newCandidate(kind flows.FindingKind, measure flows.Measure) *candidate {
	flow := slices.MaxFunc(g.flows, func(a, b *flows.Flow) int { return cmp.Compare(measure(&a.Counts).Part, measure(&b.Counts).Part) })
	k := flow.Key
	c := &candidate{weight: measure(&g.total).Share()}
	c.about = slices.Concat([]thing{thing(g.key)}, serverThings(k.Account, roleReach), serverThings(k.Account, roleAftermath))
	c.Finding = flows.Finding{
		Account: k.Account, Kind: kind, Client: k.Client, Subject: k.Subject, Stream: k.Stream, Consumer: k.Consumer, Flow: k, Since: g.past.ChangedAt,
	}
	return c
}

// anyMessage is the measure by which all messages count.
func anyMessage(c *flows.Counts) flows.Ratio { return flows.NewRatio(c.Messages, 0) }

// listNames returns the names of the clients in some groups that have failures, or else of all.
func listNames(measure flows.Measure, groups ...*group) string {
	var failing, all []string
	for _, g := range groups {
		for _, f := range g.flows {
			if f.Client != flows.Other {
				all = distinct.Append(all, f.Client)
			}
			if f.Client != flows.Other && measure(&f.Counts).Part > 0 {
				failing = distinct.Append(failing, f.Client)
			}
		}
	}
	if len(failing) == 0 {
		failing = all
	}
	return cmp.Or(wording.ListFunc(failing, summary.Name), "a client")
}

func (g *group) target() string { return summary.Target(g.key) }

func format(r flows.Ratio) string {
	return wording.Thousands(r.Part) + " of " + wording.Thousands(r.Whole)
}

// withCode returns words for the code of an error, which may be 0.
func withCode(code uint16) string {
	if code == 0 {
		return "an error"
	}
	return fmt.Sprint("error ", code)
}
