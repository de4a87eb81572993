// Package group starts named goroutines and waits for them to end.
//
// A server starts all its goroutines through one Group, so that a shutdown can wait for them and name any that do not
// end. The package has no global state, so a server works inside a testing/synctest bubble.
package group

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
)

// Group is a set of running goroutines that have names. The zero value is ready to use, and all methods are safe for
// concurrent use.
//
// A Group does not stop its goroutines: the caller of Go must arrange for fn to return.
type Group struct {
	// Guarded by mu.
	mu          sync.Mutex
	members     *errgroup.Group // waits for the running goroutines; replaced when all have ended
	numRunning  int
	countByName map[string]*int // number of running goroutines, by name
}

// Go runs fn in a new goroutine. The name should identify the kind of goroutine ("accept client", "stream") rather
// than the instance, because names are never removed from the group.
//
// Go may be called while another goroutine is in Wait, as happens when an accept loop races with shutdown. An errgroup
// allows such a call only while it has running goroutines, so Go creates a new errgroup whenever none are running.
func (g *Group) Go(name string, fn func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.countByName == nil {
		g.countByName = make(map[string]*int)
	}
	if g.numRunning == 0 {
		g.members = new(errgroup.Group)
	}
	count := g.countByName[name]
	if count == nil {
		count = new(int)
		g.countByName[name] = count
	}
	*count++
	g.numRunning++
	g.members.Go(func() error {
		defer g.done(count)
		fn()
		return nil
	})
}

// done decrements the counts of running goroutines when a goroutine ends. It runs before the goroutine returns to its
// errgroup, so the counts are up to date when the errgroup's Wait returns.
func (g *Group) done(count *int) {
	g.mu.Lock()
	*count--
	g.numRunning--
	g.mu.Unlock()
}

// Wait blocks until no goroutine of the group is running, including goroutines that are started during the wait.
func (g *Group) Wait() {
	for members := g.runningErrgroup(); members != nil; members = g.runningErrgroup() {
		// There is no error to handle, because the goroutines always return nil.
		_ = members.Wait()
	}
}

// runningErrgroup returns the errgroup of the running goroutines, nil if there are none.
func (g *Group) runningErrgroup() *errgroup.Group {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.numRunning == 0 {
		return nil
	}
	return g.members
}

// RunningNames returns the sorted names of the running goroutines, for reporting a leak. A name that several goroutines
// share is followed by their number, as in "read x 3".
func (g *Group) RunningNames() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	var list []string
	for name, count := range g.countByName {
		switch {
		case *count == 1:
			list = append(list, name)
		case *count > 1:
			list = append(list, fmt.Sprintf("%s x %d", name, *count))
		}
	}
	slices.Sort(list)
	return list
}

// String describes the group for a log line.
func (g *Group) String() string {
	if list := g.RunningNames(); len(list) > 0 {
		return strings.Join(list, ", ")
	}
	return "nothing running"
}
