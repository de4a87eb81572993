package judge

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
)

// Ephemeral is the Consumer of a flow whose consumers have names that a library or the server has made up.
const Ephemeral = "*"

// group holds the flows that do one job: a queue group, the senders or subscribers of one name, or the clients of a
// consumer. Their names may differ, as those of worker-1 and worker-2 do. The senders that fail on a subject are one
// group too, so that they have one finding.
type group struct {
	key         flows.Key // has no Client if the names may differ
	flows       []*flows.Flow
	total       flows.Counts
	waitedEarly flows.Histogram
}

// member is one connection of a group.
type member struct {
	flows.InstanceCounts
	flow  flows.Key
	peers *flows.Counts // of all that it is compared with, itself included
}

// groupsOf returns the groups in the order of their first flows.
func groupsOf(list []flows.Flow) (groups []*group) {
	byKey := make(map[flows.Key]*group)
	hasUnclaimedDrops := make(map[flows.Place]bool) // which may be those of any sender
	for i := range list {
		if f := &list[i]; f.Role == flows.Send && f.Client == flows.Other && f.Dropped > f.Messages {
			hasUnclaimedDrops[placeOf(f.Key)] = true
		}
	}
	for i := range list {
		f := &list[i]
		key := f.Key
		fails := hasUnclaimedDrops[placeOf(key)] || max(errorsOf(f.Counts).share(), dropsOf(f.Counts).share()) >= minFailureShare
		if key.Role == flows.Consume || key.Queue != "" || (key.Role == flows.Send && fails) {
			key.Client, key.ByUser = "", false
		}
		g := byKey[key]
		if g == nil {
			g = &group{key: key}
			byKey[key] = g
			groups = append(groups, g)
		}
		g.flows = append(g.flows, f)
		g.total.Add(f.Counts)
		g.waitedEarly.Add(f.WaitedEarly)
	}
	for _, g := range groups {
		if g.key.Queue != "" && g.total.Took.Count() > 0 {
			g.countIgnoredAsErrors()
		}
	}
	return groups
}

func placeOf(k flows.Key) flows.Place { return flows.Place{Account: k.Account, Subject: k.Subject} }

func (g *group) has(k flows.Key) bool {
	return slices.ContainsFunc(g.flows, func(f *flows.Flow) bool { return f.Key == k })
}

// listSenders returns the flows whose messages the group has got, given the senders of each flow.
func (g *group) listSenders(senders map[flows.Key][]flows.Key) (list []flows.Key) {
	for _, f := range g.flows {
		list = append(list, senders[f.Key]...)
	}
	return list
}

// countIgnoredAsErrors is for a queue group that responds, and so has no member that is only listening.
func (g *group) countIgnoredAsErrors() {
	g.total.Errors += g.total.Ignored
	g.total.Ignored = 0
	for i, original := range g.flows {
		f := *original
		f.Errors += f.Ignored
		f.Instances = slices.Clone(f.Instances)
		for j := range f.Instances {
			f.Instances[j].Errors += f.Instances[j].Ignored
		}
		g.flows[i] = &f
	}
}

// members returns the connections that can be compared with the rest of the group. What is past a limit is a mixture,
// and has none.
func (g *group) members() (members []member) {
	if g.key.Subject == flows.Other || g.key.Consumer == flows.Other {
		return nil
	}
	var known flows.Counts
	for _, f := range g.flows {
		if f.Role != flows.Consume || f.Client != "" {
			known.Add(f.Counts)
			continue
		}
		// A delivery whose receiver is not known may have gone to any member, so it is not one of "the others".
		for _, instance := range f.Instances {
			if instance.CID != 0 {
				known.Add(instance.Counts)
			}
		}
	}
	for _, f := range g.flows {
		peers := &known
		if f.Role == flows.Send { // different applications may well ask for different things
			peers = &f.Counts
		}
		for _, instance := range f.Instances {
			if instance.CID != 0 {
				members = append(members, member{instance, f.Key, peers})
			}
		}
	}
	return members
}

// flowWithMost returns the first flow that has the most of something.
func (g *group) flowWithMost(amount func(flows.Counts) uint64) flows.Key {
	most := g.flows[0]
	for _, f := range g.flows {
		if amount(f.Counts) > amount(most.Counts) {
			most = f
		}
	}
	return most.Key
}

// clients lists the names of the clients that have failures.
func (g *group) clients(measure func(flows.Counts) failures) string {
	// A stream's server does not know whose messages it has refused, unless they are its own clients'.
	isUnclaimed := func(f *flows.Flow) bool {
		return f.Client == flows.Other && f.Messages == 0 && measure(f.Counts).failed > 0
	}
	mayBeAny := len(g.flows) > 1 && slices.ContainsFunc(g.flows, isUnclaimed)
	var names []string
	for _, f := range g.flows {
		if (mayBeAny && !isUnclaimed(f)) || (!mayBeAny && measure(f.Counts).failed > 0) {
			names = append(names, f.Client)
		}
	}
	return wording.ListFunc(names, Name)
}

func (m member) String() string {
	name := m.Name
	if name == "" {
		name = m.flow.Client
	}
	return fmt.Sprintf("%s (cid %d on %s)", Name(name), m.CID, Name(m.Server))
}

// Name returns a name from a report in a form that is safe to show.
func Name(name string) string {
	switch name {
	case "":
		return "(no name)"
	case flows.Other, flows.OtherAccounts, flows.OtherServers:
		return name
	}
	return wording.Name(name)
}

// Target returns the subject of a flow, or its stream and consumer, in a form that is safe to show.
func Target(k flows.Key) string {
	switch {
	case k.Role != flows.Consume:
		return wording.Text(k.Subject)
	case k.Consumer == Ephemeral:
		return Name(k.Stream) + " > (ephemeral)"
	}
	return Name(k.Stream) + " > " + Name(k.Consumer)
}
