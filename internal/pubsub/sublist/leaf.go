package sublist

import (
	"slices"
	"sync/atomic"
)

// indexThreshold is the length at which a list of subscriptions or queue groups is also indexed by a map, for fast
// lookup. Shorter lists are searched linearly, and keep their order when an element is removed.
const indexThreshold = 32

// leaf holds all subscriptions to one subject or pattern; it is never empty. It is guarded by the Sublist's mutex,
// except for its result field, which may be set while holding only the read lock.
type leaf[T comparable] struct {
	// As long as leaf.many is nil, this array holds the leaf's only subscription, which is not in a queue group. The
	// array never changes, so a Result can expose it as a slice.
	single [1]T
	many   *subscriberSet[T] // replaces single once there is a second subscription or a queue group
	// result caches the Result for subjects that match only this leaf. It is built on first use. From then on, the
	// slices that it exposes must not be modified.
	result atomic.Pointer[Result[T]]
}

// subscriberSet holds the subscriptions of a leaf once the leaf has a second subscription or a queue group.
type subscriberSet[T comparable] struct {
	plain  memberList[T] // subscriptions outside any queue group
	groups []*queueGroup[T]
	byName map[string]int // index in groups by queue name; nil until there are indexThreshold groups
}

// queueGroup holds the members of one queue group that subscribe to the same subject or pattern.
type queueGroup[T comparable] struct {
	name    string
	members memberList[T]
}

func newLeaf[T comparable](queue string, v T) *leaf[T] {
	l := &leaf[T]{}
	if queue == "" {
		l.single[0] = v
		return l
	}
	l.many = &subscriberSet[T]{}
	l.many.addGroup(queue).members.add(v)
	return l
}

// add adds the subscription v to the leaf and reports whether it was not already present.
func (l *leaf[T]) add(queue string, v T) bool {
	if l.many == nil {
		if queue == "" && l.single[0] == v {
			return false
		}
		l.many = &subscriberSet[T]{}
		l.many.plain.add(l.single[0])
	}
	l.invalidateCachedResult()
	if queue == "" {
		return l.many.plain.add(v)
	}
	return l.many.addGroup(queue).members.add(v)
}

// remove removes the subscription v from the leaf and reports whether it was present. The second result reports whether
// no subscription remains, in which case the caller must delete the leaf.
func (l *leaf[T]) remove(queue string, v T) (removed, last bool) {
	if l.many == nil {
		removed = queue == "" && l.single[0] == v
		return removed, removed
	}
	l.invalidateCachedResult()
	c := l.many
	if queue == "" {
		removed = c.plain.remove(v)
	} else if i := c.findGroup(queue); i >= 0 {
		removed = c.groups[i].members.remove(v)
		if len(c.groups[i].members.list) == 0 {
			c.removeGroup(i)
		}
	}
	return removed, len(c.plain.list) == 0 && len(c.groups) == 0
}

// hasSubscription reports whether the leaf has a subscription in the named queue group. If queue is empty, it reports
// whether the leaf has a subscription outside any queue group.
func (l *leaf[T]) hasSubscription(queue string) bool {
	switch {
	case l.many == nil:
		return queue == ""
	case queue == "":
		return len(l.many.plain.list) > 0
	}
	return l.many.findGroup(queue) >= 0
}

// invalidateCachedResult discards the leaf's cached Result before the leaf is modified. Callers may still hold that
// Result, so the slices that it exposes are marked as copy-on-write.
func (l *leaf[T]) invalidateCachedResult() {
	if l.result.Swap(nil) == nil {
		return
	}
	l.many.plain.copyOnWrite = true
	for _, g := range l.many.groups {
		g.members.copyOnWrite = true
	}
}

// findGroup returns the index of the named queue group in c.groups, or -1 if there is no such group.
func (c *subscriberSet[T]) findGroup(queue string) int {
	if c.byName != nil {
		if i, ok := c.byName[queue]; ok {
			return i
		}
		return -1
	}
	return slices.IndexFunc(c.groups, func(g *queueGroup[T]) bool { return g.name == queue })
}

// addGroup returns the named queue group, creating it if it does not exist.
func (c *subscriberSet[T]) addGroup(queue string) *queueGroup[T] {
	if i := c.findGroup(queue); i >= 0 {
		return c.groups[i]
	}
	g := &queueGroup[T]{name: queue}
	c.groups = append(c.groups, g)
	switch {
	case c.byName != nil:
		c.byName[queue] = len(c.groups) - 1
	case len(c.groups) == indexThreshold:
		c.byName = make(map[string]int, 2*indexThreshold)
		for i, g := range c.groups {
			c.byName[g.name] = i
		}
	}
	return g
}

// removeGroup removes the group at position i.
func (c *subscriberSet[T]) removeGroup(i int) {
	if c.byName == nil {
		c.groups = slices.Delete(c.groups, i, i+1)
		return
	}
	end := len(c.groups) - 1
	delete(c.byName, c.groups[i].name)
	if i < end {
		c.groups[i] = c.groups[end]
		c.byName[c.groups[i].name] = i
	}
	c.groups[end] = nil
	c.groups = c.groups[:end]
	if end == 0 {
		c.byName = nil
	}
}

// memberList is a list of subscriptions without duplicates. Adding or removing an element takes constant time, with one
// exception: if a Result refers to the list, the next removal has to copy it. That happens at most once for each
// message that is delivered to the whole list, and the delivery costs far more than the copy.
type memberList[T comparable] struct {
	list  []T
	index map[T]int // position of each element in list; nil until there are indexThreshold elements
	// copyOnWrite is set if a Result may refer to the elements of the list field. Appending to the list is still safe,
	// but any other change must copy the list first.
	copyOnWrite bool
}

func (s *memberList[T]) find(v T) int {
	if s.index == nil {
		return slices.Index(s.list, v)
	}
	if i, ok := s.index[v]; ok {
		return i
	}
	return -1
}

func (s *memberList[T]) add(v T) bool {
	if s.find(v) >= 0 {
		return false
	}
	s.list = append(s.list, v)
	switch {
	case s.index != nil:
		s.index[v] = len(s.list) - 1
	case len(s.list) == indexThreshold:
		s.index = make(map[T]int, 2*indexThreshold)
		for i, v := range s.list {
			s.index[v] = i
		}
	}
	return true
}

func (s *memberList[T]) remove(v T) bool {
	i := s.find(v)
	if i < 0 {
		return false
	}
	if s.copyOnWrite || len(s.list) < cap(s.list)/4 {
		s.list, s.copyOnWrite = slices.Clone(s.list), false
	}
	if s.index == nil {
		s.list = slices.Delete(s.list, i, i+1)
		return true
	}
	var none T
	end := len(s.list) - 1
	delete(s.index, v)
	if i < end {
		s.list[i] = s.list[end]
		s.index[s.list[i]] = i
	}
	s.list[end] = none
	s.list = s.list[:end]
	if end < indexThreshold/2 {
		s.index = nil
	}
	return true
}
