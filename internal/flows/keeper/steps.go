package keeper

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/flows"
)

// stepOverhead is the room that a step takes besides its data.
const stepOverhead = 128

// step is what has happened in one account from start until end. It is immutable.
type step struct {
	start, end time.Time
	data       []byte // an encoded flows.Report with flows and marks
}

func newStep(start, end time.Time, sum *flows.Sum) step {
	return step{start, end, slices.Clone(sum.Report().Encode())} // without spare capacity
}

// decode returns an empty report for a step that cannot be read.
func (s step) decode() *flows.Report {
	r, err := flows.Decode(s.data)
	if err != nil {
		return new(flows.Report)
	}
	return r
}

// change returns the step that results if edit is applied to each flow. edit reports whether it has changed anything.
func (s step) change(edit func(*flows.Flow) bool) (_ step, isChanged bool) {
	r := s.decode()
	for i := range r.Flows {
		isChanged = edit(&r.Flows[i]) || isChanged
	}
	if !isChanged {
		return s, false
	}
	var sum flows.Sum
	sum.Add(r)
	return newStep(s.start, s.end, &sum), true
}

// steps are those of one account, the oldest first. The elements of a list are never overwritten, so that it can be
// read without a lock.
type steps []step

func (l steps) size() (n int) {
	for _, s := range l {
		n += len(s.data) + stepOverhead
	}
	return n
}

// since returns the steps that have not begun before t.
func (l steps) since(t time.Time) steps {
	isEarlier := func(s step) bool { return s.start.Before(t) }
	if !slices.ContainsFunc(l, isEarlier) {
		return l
	}
	return slices.DeleteFunc(slices.Clone(l), isEarlier)
}

// age merges the steps that are old enough for a longer one.
func (l steps) age(now time.Time) steps {
	for i := 0; i < len(l)-1; i++ {
		length := flows.StepAt(now.Sub(l[i].start))
		if length == flows.Step {
			break
		}
		if end := l[i].start.Truncate(length).Add(length); flows.StepAt(now.Sub(end)) >= length {
			l = l.merge(i, length)
		}
	}
	return l
}

// merge makes one step of l[i] and those after it that lie in the same step of the given length.
func (l steps) merge(i int, length time.Duration) steps {
	j := i + 1
	for j < len(l) && l[j].start.Truncate(length).Equal(l[i].start.Truncate(length)) {
		j++
	}
	if j == i+1 {
		return l
	}
	var sum flows.Sum
	start, end := l[i].start, l[i].end
	for _, s := range l[i:j] {
		sum.Add(s.decode())
		start, end = earlier(start, s.start), later(end, s.end)
	}
	return slices.Concat(l[:i], steps{newStep(start, end, &sum)}, l[j:])
}

// shrink returns steps of at most the given size. It gives up detail before it gives up time, the oldest first. The
// latest steps, which an incident needs, keep their detail as long as they take no more than half of the room.
func (l steps) shrink(size int, now time.Time) steps {
	recent := len(l)
	for room := size / 2; recent > 0 && now.Sub(l[recent-1].start) < time.Hour; recent-- {
		room -= l[recent-1 : recent].size()
		if room < 0 {
			break
		}
	}
	old, latest := l[:recent], l[recent:]
	size -= latest.size()
	for _, length := range []time.Duration{5 * time.Minute, flows.LongestStep} {
		for i := 0; i < len(old) && old.size() > size; i++ {
			old = old.merge(i, length)
		}
	}
	for excess := old.size() - size; excess > 0; old = old[1:] {
		excess -= old[:1].size()
	}
	return slices.Concat(old, latest)
}

// fit cuts the largest accounts to one size, so that all fit into the room. A busy account thus cannot displace the
// steps of a quiet one. It returns the size of all.
func fit(accounts map[string]steps, room int, now time.Time) (total int) {
	sizes, names := make(map[string]int, len(accounts)), make([]string, 0, len(accounts))
	for name, l := range accounts {
		sizes[name], names = l.size(), append(names, name)
	}
	slices.SortFunc(names, func(a, b string) int { return sizes[a] - sizes[b] })
	for i, name := range names {
		if share := (room - total) / (len(names) - i); sizes[name] > share {
			accounts[name] = accounts[name].shrink(share, now)
		}
		if len(accounts[name]) == 0 {
			delete(accounts, name)
		}
		total += accounts[name].size()
	}
	return total
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
