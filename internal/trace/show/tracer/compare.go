package tracer

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"unicode"

	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// ComparePaths compares the path of a message with a recorded one, which has numSteps steps. It returns a line for each
// step that is gone, and for each that was added. Unless byServer is set, a step is the same on any server of a
// cluster.
func ComparePaths(recorded, current *link.Node, byServer bool) (gone, added []string, numSteps int) {
	stable := newNameNormalizer(recorded, current)
	want, got := comparableSteps(recorded, byServer, stable), comparableSteps(current, byServer, stable)
	return subtractLines(want, got), subtractLines(got, want), len(want)
}

// comparableSteps describes a trace as a sorted list of steps. It omits details that vary between messages on the same
// path, such as which queue group member was chosen. If the servers argument is true, the steps name the server of each
// event; otherwise they name only its cluster. The stable function normalizes these names for comparison.
func comparableSteps(root *link.Node, servers bool, stable func(string) string) (list []string) {
	add := func(format string, v ...any) { list = append(list, fmt.Sprintf(format, v...)) }
	root.Walk(func(n *link.Node) {
		area, place := stable(clusterOrDomainName(n)), stable(clusterOrDomainName(n))
		if servers && n.Domain() == "" && !n.IsGap() {
			place = stable(n.Message.Server.Name)
		}
		if in := n.Message.Ingress(); in.Error != "" && !n.IsGap() {
			add("%q: %s", place, in.Error)
		}
		for i := range n.Message.Events {
			e, outcome := &n.Message.Events[i], ""
			if e.Error != "" {
				outcome = ": " + e.Error
			}
			switch e.Type {
			case trace.MappingType:
				add("%q: mapped to %q", place, e.To)
			case trace.ServiceImportType, trace.StreamExportType:
				add("%q: into account %q as %q", place, e.Account, e.To)
			case trace.JetStreamType:
				add("%q: stream %q, subject %q%s", area, e.Stream, e.StoredSubject, outcome)
			case trace.EgressType:
				if child := n.Child(e); child != nil && clusterOrDomainName(child) != clusterOrDomainName(n) {
					add("%q: by %v to %q%s", area, e.Kind, stable(clusterOrDomainName(child)), outcome)
				} else if child == nil && e.Kind != trace.Client {
					add("%q: by %v to %q%s", place, e.Kind, stable(e.Name), outcome)
				} else if child == nil && n.Domain() != "" {
					add("%q: clients or streams inside", area)
				} else if child == nil && e.Queue != "" && outcome == "" {
					add("%q: queue group %q by subscription %q", area, e.Queue, e.Subscription)
				} else if child == nil {
					add("%q: client %q by subscription %q%s", place, e.Name, e.Subscription, outcome)
				}
			}
		}
	})
	slices.Sort(list)
	return list
}

// clusterOrDomainName returns the name of the node's cluster or opaque domain, or of its server if it has neither.
func clusterOrDomainName(n *link.Node) string {
	if n.IsGap() {
		return "(gap)"
	}
	return cmp.Or(n.Message.Server.Cluster, n.Message.Server.Name)
}

// generatedClusterName matches the random name that an unnamed cluster gets at each start. A configured name can match
// too, so newNameNormalizer applies further checks.
var generatedClusterName = regexp.MustCompile(`^[0-9A-Za-z]{22}$`)

// minGeneratedCapitals is the minimum number of capitals and digits for a name to be considered random. A random name
// has 22 characters, of which 13 are capitals or digits on average. Only one in thousands falls below this minimum.
const minGeneratedCapitals = 5

// newNameNormalizer returns a function that replaces randomly generated server and cluster names with fixed ones, so
// that the traces a and b compare equal across a restart.
func newNameNormalizer(a, b *link.Node) func(string) string {
	inA, inBoth := map[string]bool{}, map[string]bool{}
	a.Walk(func(n *link.Node) { inA[n.Message.Server.Cluster] = true })
	isCluster := maps.Clone(inA)
	b.Walk(func(n *link.Node) {
		name := n.Message.Server.Cluster
		isCluster[name], inBoth[name] = true, inA[name]
	})
	return func(name string) string {
		capitals := len(slices.DeleteFunc([]rune(name), unicode.IsLower))
		looksGenerated := capitals >= minGeneratedCapitals && generatedClusterName.MatchString(name)
		switch {
		case link.IsServerID(name):
			return "(unnamed server)"
		case isCluster[name] && !inBoth[name] && looksGenerated:
			return "(unnamed cluster)"
		}
		return name
	}
}

// subtractLines returns the elements of a that are not in b. Each element of b cancels only one equal element of a.
func subtractLines(a, b []string) (rest []string) {
	b = slices.Clone(b)
	for _, l := range a {
		if i := slices.Index(b, l); i >= 0 {
			b = slices.Delete(b, i, i+1)
		} else {
			rest = append(rest, l)
		}
	}
	return rest
}
