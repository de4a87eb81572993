// Package group starts goroutines whose end is known and waits for them.
//
// Everything that a server starts goes through one Group, so a shutdown can
// wait for all of it and name what does not end. Nothing here lives at package
// level, so a server works inside a testing/synctest bubble.
package group

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
)

// Group is a set of running goroutines: a succession of errgroups whose goroutines have names. The zero Group
// is ready. All methods may be called by any goroutine.
//
// It does not stop anything: whoever calls Go arranges how fn ends.
type Group struct {
	// Guarded by mu.
	mu      sync.Mutex
	members *errgroup.Group // the running goroutines; replaced when all have ended
	running int
	names   map[string]*int // how many run under each name
}

// Go runs fn in a goroutine of its own. The name says which loop it is
// ("accept client", "stream"), not which instance: names are kept for good.
//
// It may be called while another goroutine waits, as an accept loop does that races with the shutdown. An
// errgroup allows that only while it is not empty, so a new errgroup is started whenever nothing is running.
func (g *Group) Go(name string, fn func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.names == nil {
		g.names = make(map[string]*int)
	}
	if g.running == 0 {
		g.members = new(errgroup.Group)
	}
	count := g.names[name]
	if count == nil {
		count = new(int)
		g.names[name] = count
	}
	*count++
	g.running++
	g.members.Go(func() error {
		defer g.done(count)
		fn()
		return nil
	})
}

// done removes a goroutine from the counts, before its errgroup sees it end.
func (g *Group) done(count *int) {
	g.mu.Lock()
	*count--
	g.running--
	g.mu.Unlock()
}

// Wait returns when nothing is running. What is started meanwhile is waited
// for too.
func (g *Group) Wait() {
	for members := g.present(); members != nil; members = g.present() {
		_ = members.Wait() // they return no errors
	}
}

// present returns the errgroup of the running goroutines, nil if there are none.
func (g *Group) present() *errgroup.Group {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.running == 0 {
		return nil
	}
	return g.members
}

// Running lists the goroutines that have not ended, sorted by name, as "stream" or "read x 3", for a message
// about a leak.
func (g *Group) Running() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	var list []string
	for name, count := range g.names {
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
	if list := g.Running(); len(list) > 0 {
		return strings.Join(list, ", ")
	}
	return "nothing running"
}
