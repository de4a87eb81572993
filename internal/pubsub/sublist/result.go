package sublist

// This file is on the hot path of message handling.

import (
	"slices"
	"sync/atomic"
)

// Result holds the subscriptions that match a published subject. It is immutable except for Memo. Callers may retain
// it, but must not modify its slices. A retained Result may contain subscriptions that have since been removed; the
// caller must detect those.
type Result[T any] struct {
	// Plain lists the subscriptions outside any queue group, each of which receives the message. Subscriptions to the
	// literal subject come before wildcard subscriptions.
	Plain []T
	// Queues lists the queue groups; one member of each group receives the message. Each queue name occurs once, with
	// the members from all matching subjects and patterns. [client protocol: queue groups]
	Queues []Group[T]
	// Memo lets callers cache a value that they compute from the Result's subscriptions. This package does not use it.
	// It is initially 0. Several goroutines may store the same value concurrently.
	Memo atomic.Uint32
}

// Group is one queue group. It has at least one member.
type Group[T any] struct {
	Name    string
	Members []T
}

// IsEmpty reports whether the result contains no subscriptions.
func (r *Result[T]) IsEmpty() bool { return len(r.Plain) == 0 && len(r.Queues) == 0 }

// fanout returns the number of deliveries for one message: one per plain subscription and one per queue group.
func (r *Result[T]) fanout() int { return len(r.Plain) + len(r.Queues) }

// cachedResult returns the Result for subjects that match only this leaf, and builds it on first use. The caller must
// hold the Sublist's read lock. If two readers build the Result concurrently, it does not matter which of the two is
// cached.
func (l *leaf[T]) cachedResult() *Result[T] {
	if r := l.result.Load(); r != nil {
		return r
	}
	r := &Result[T]{Plain: l.plainSubscriptions()}
	if l.many != nil && len(l.many.groups) > 0 {
		r.Queues = make([]Group[T], len(l.many.groups))
		for i, g := range l.many.groups {
			r.Queues[i] = Group[T]{Name: g.name, Members: clipCapacity(g.members.list)}
		}
	}
	l.result.Store(r)
	return r
}

func (l *leaf[T]) plainSubscriptions() []T {
	if l.many == nil {
		return l.single[:]
	}
	return clipCapacity(l.many.plain.list)
}

// clipCapacity returns list with its capacity reduced to its length, so that appending to the result allocates a new
// array.
func clipCapacity[T any](list []T) []T { return list[:len(list):len(list)] }

// recentMerge remembers the last Result that was merged from a few leaves. Many different subjects often match the same
// patterns, such as the gets for all keys of a bucket. They share that Result instead of each allocating one.
type recentMerge[T comparable] struct {
	parts  [4]*Result[T] // the Result of each leaf, which the leaf replaces when it changes
	merged *Result[T]
}

// merge is like mergeLeaves, but returns the previous Result if the leaves are the same and unchanged. m may be nil.
func (m *recentMerge[T]) merge(leaves []*leaf[T]) *Result[T] {
	if m == nil || len(leaves) > len(m.parts) {
		return mergeLeaves(leaves)
	}
	var parts [len(m.parts)]*Result[T]
	for i, l := range leaves {
		parts[i] = l.cachedResult()
	}
	if parts != m.parts {
		m.parts, m.merged = parts, mergeLeaves(leaves)
	}
	return m.merged
}

// mergeLeaves returns a new Result with copies of the subscription lists of all the leaves.
func mergeLeaves[T comparable](leaves []*leaf[T]) *Result[T] {
	plain, groups := 0, 0
	for _, l := range leaves {
		plain += len(l.plainSubscriptions())
		if l.many != nil {
			groups += len(l.many.groups)
		}
	}
	r := &Result[T]{}
	if plain > 0 {
		r.Plain = make([]T, 0, plain)
		for _, l := range leaves {
			r.Plain = append(r.Plain, l.plainSubscriptions()...)
		}
	}
	if groups > 0 {
		r.Queues = make([]Group[T], 0, groups)
		mergeGroups(r, leaves, groups)
	}
	return r
}

// mergeGroups adds the queue groups of the leaves to r. Groups with the same queue name are combined into one, even
// if their members subscribe to different patterns.
func mergeGroups[T comparable](r *Result[T], leaves []*leaf[T], groups int) {
	var byName map[string]int
	if groups > indexThreshold {
		byName = make(map[string]int, groups)
	}
	for _, l := range leaves {
		if l.many == nil {
			continue
		}
		for _, g := range l.many.groups {
			i := indexOfGroup(r.Queues, byName, g.name)
			if i < 0 {
				if byName != nil {
					byName[g.name] = len(r.Queues)
				}
				r.Queues = append(r.Queues, Group[T]{Name: g.name, Members: slices.Clone(g.members.list)})
				continue
			}
			r.Queues[i].Members = append(r.Queues[i].Members, g.members.list...)
		}
	}
}

// indexOfGroup returns the index of the named group in queues, or -1 if there is no such group. It uses byName as an
// index if that map is not nil.
func indexOfGroup[T any](queues []Group[T], byName map[string]int, name string) int {
	if byName != nil {
		if i, ok := byName[name]; ok {
			return i
		}
		return -1
	}
	for i := range queues {
		if queues[i].Name == name {
			return i
		}
	}
	return -1
}

// subscriptionCount returns the number of subscriptions in r, including all members of its queue groups.
func (r *Result[T]) subscriptionCount() int {
	n := len(r.Plain)
	for i := range r.Queues {
		n += len(r.Queues[i].Members)
	}
	return n
}
