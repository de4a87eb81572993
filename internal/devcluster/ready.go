package devcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// The pause between two checks of a condition is a tenth of the time waited so far, within these bounds.
const (
	minPollInterval = time.Millisecond
	maxPollInterval = 100 * time.Millisecond
)

// permanentError is the error of a condition that will not come true by waiting.
type permanentError struct{ error }

// poll calls check until it returns nil or a permanentError. If ctx ends first, the error includes the last error of
// check.
func poll(ctx context.Context, check func() error) error {
	for begin := time.Now(); ; {
		err := check()
		if _, isPermanent := errors.AsType[permanentError](err); err == nil || isPermanent {
			return err
		}
		if !awaitNextPoll(ctx, begin) {
			return fmt.Errorf("%w: %w", err, ctx.Err())
		}
	}
}

// awaitNextPoll sleeps until the next check is due; begin is when polling started. It returns false if ctx ends first.
func awaitNextPoll(ctx context.Context, begin time.Time) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(min(max(time.Since(begin)/10, minPollInterval), maxPollInterval)):
		return true
	}
}

// awaitReady waits until all servers are connected to each other, ignoring stopped and isolated ones. If they form a
// majority, it also waits until they have caught up with the meta leader. To save time, it triggers the redials and
// meta group checks that would otherwise wait for a timer.
func (sys *System) awaitReady(ctx context.Context) error {
	for _, n := range sys.Nodes() {
		n.instance.Load().refusal.Store(nil) // its cause may be gone
	}
	return poll(ctx, func() error {
		linked := sys.filterNodes((*Node).isReachable)
		// The round trips deliver pending subscriptions, and make the servers notice links that were just closed.
		for _, n := range linked {
			n.instance.Load().FlushLinks(ctx)
		}
		for _, n := range linked {
			if err := n.checkLinks(linked); err != nil {
				for _, n := range linked {
					n.instance.Load().network.requestRedial()
				}
				return err
			}
		}
		if err := sys.checkMetaGroup(linked); err != nil {
			return err
		}
		for _, n := range linked {
			n.instance.Load().FlushLinks(ctx)
			// A leaf counts as connected before the hub has checked its credentials.
			if err := n.checkLinks(linked); err != nil {
				return err
			}
		}
		return nil
	})
}

// checkLinks returns an error if the server lacks a route, gateway or leafnode connection to the linked nodes.
func (n *Node) checkLinks(linked []*Node) error {
	srv := n.Server()
	if n.IsLeaf {
		isHub := func(hub *Node) bool { return hub.index < n.system.config.Servers && hub.State() == Running }
		if srv.NumLeafNodes() == 0 && slices.ContainsFunc(linked, isHub) {
			return cmp.Or(n.checkRefusal(), fmt.Errorf("server %s has no leafnode connection", n.Name))
		}
		return nil
	}
	sizes := map[string]int{}
	for _, peer := range linked {
		if !peer.IsLeaf {
			sizes[peer.Cluster]++
		}
	}
	if srv.NumRoutes() < sizes[n.Cluster]-1 || srv.NumOutboundGateways() < len(sizes)-1 {
		return fmt.Errorf("server %s is not connected to all other servers", n.Name)
	}
	return nil
}

// checkMetaGroup returns an error if the linked nodes have not all joined the meta group yet. It returns nil if they
// are too few to elect a meta leader.
func (sys *System) checkMetaGroup(linked []*Node) error {
	members := slices.DeleteFunc(slices.Clone(linked), func(n *Node) bool { return n.IsLeaf || !n.Server().JetStreamIsClustered() })
	if 2*len(members) <= sys.numClusterServers() {
		return nil
	}
	var names []string
	for _, n := range members {
		names = append(names, n.Name)
	}
	for _, n := range members {
		if e := n.instance.Load().JetStream(); e == nil || e.HasFormedClusterWith(names) {
			continue
		}
		for _, n := range members {
			if e := n.instance.Load().JetStream(); e != nil && e.Node() != nil {
				e.Node().MaintainMetaNow()
			}
		}
		return fmt.Errorf("server %s has not joined the meta group", n.Name)
	}
	return nil
}

// speedUpRaftBootstrap makes new replicated streams form their Raft groups without waiting for ticks, until stop is
// called.
func (sys *System) speedUpRaftBootstrap(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for begin := time.Now(); awaitNextPoll(ctx, begin); {
			for _, n := range sys.Nodes() {
				if e := n.instance.Load().JetStream(); e != nil && e.Node() != nil {
					e.Node().ContactNewMembers()
				}
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
