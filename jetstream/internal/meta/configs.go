package meta

import (
	"slices"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
)

// ConfigIndex answers questions about the configurations of one account's streams without visiting all of them. The
// zero value has no streams. It is not safe for concurrent use, except by readers.
type ConfigIndex struct {
	byName     map[string]*api.StreamConfig
	names      []string // sorted
	subjects   subject.Index
	byReplicas map[int]int         // the number of streams with each replica count
	mirrors    map[string][]string // the names of each origin's mirrors in the same account
}

// Set records the configuration of a stream, which must not be modified afterwards. If c is nil, it removes the stream.
func (x *ConfigIndex) Set(name string, c *api.StreamConfig) {
	old := x.byName[name]
	if old == c {
		return
	}
	if x.byName == nil {
		x.byName = make(map[string]*api.StreamConfig)
		x.byReplicas = make(map[int]int)
		x.mirrors = make(map[string][]string)
	}
	if old != nil {
		x.byReplicas[max(old.Replicas, 1)]--
	}
	if origin := localOrigin(old); origin != "" {
		x.mirrors[origin] = slices.DeleteFunc(x.mirrors[origin], func(m string) bool { return m == name })
		if len(x.mirrors[origin]) == 0 {
			delete(x.mirrors, origin)
		}
	}
	at, _ := slices.BinarySearch(x.names, name)
	if c == nil {
		delete(x.byName, name)
		x.names = slices.Delete(x.names, at, at+1)
		x.subjects.Set(name, nil)
		return
	}
	if old == nil {
		x.names = slices.Insert(x.names, at, name)
	}
	x.byName[name] = c
	x.subjects.Set(name, c.Subjects)
	x.byReplicas[max(c.Replicas, 1)]++
	if origin := localOrigin(c); origin != "" {
		x.mirrors[origin] = append(x.mirrors[origin], name)
	}
}

// localOrigin returns the name of the stream in the same account that c mirrors, or "". c may be nil.
func localOrigin(c *api.StreamConfig) string {
	if c == nil || c.Mirror == nil || c.Mirror.External != nil {
		return ""
	}
	return c.Mirror.Name
}

// Names returns the sorted names of the streams that have a subject in common with filter, or of all streams if it is
// empty.
func (x *ConfigIndex) Names(filter string) []string {
	if filter == "" {
		return slices.Clone(x.names)
	}
	return slices.Compact(slices.Sorted(x.subjects.Overlapping(filter)))
}

// OverlapsOtherStream reports whether a stream with a name other than c's has a subject in common with c.
func (x *ConfigIndex) OverlapsOtherStream(c *api.StreamConfig) bool {
	for _, subj := range c.Subjects {
		for name := range x.subjects.Overlapping(subj) {
			if name != c.Name {
				return true
			}
		}
	}
	return false
}

// CountTogether returns the number of streams that count against the same limits as a stream with the given replica
// count.
func (x *ConfigIndex) CountTogether(by api.Accounting, replicas int) int {
	if by.Tiers {
		return x.byReplicas[max(replicas, 1)]
	}
	return len(x.names)
}

// Mirrors returns the names of a stream's mirrors, in no particular order.
func (x *ConfigIndex) Mirrors(origin string) []string { return slices.Clone(x.mirrors[origin]) }
