package sandbox

import (
	"context"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

const (
	// maxHops is the longest path of a subscription or a message: a leafnode connection, a route, a gateway, and
	// another leafnode connection.
	maxHops = 4
	// maxLinkWait limits a flush of the links. Only a link to a hanging server outside the sandbox takes that long.
	maxLinkWait = 5 * time.Second
)

// FlushLinks waits until the other servers have processed what this server has sent to them, or until ctx ends.
func (s *Server) FlushLinks(ctx context.Context) { probeLinks(ctx, s.Links()) }

func probeLinks(ctx context.Context, links []*core.Conn) {
	var pongs []<-chan struct{}
	for _, c := range links {
		pongs = append(pongs, c.Probe())
	}
	for _, pong := range pongs {
		select {
		case <-pong:
		case <-ctx.Done():
		}
	}
}

// listLinks returns the links of all running servers, and reports whether a server may pass on what it receives on one.
func (sb *Sandbox) listLinks() (links []*core.Conn, isMultiHop bool) {
	for _, s := range sb.listServers() {
		if !s.hasStopped() {
			links = append(links, s.Links()...)
		}
	}
	return links, slices.ContainsFunc(links, func(c *core.Conn) bool { return !c.Kind().IsRoute() })
}

// flushAllLinks waits until everything that any server has sent so far has reached its last server, or until ctx ends.
func (sb *Sandbox) flushAllLinks(ctx context.Context) {
	links, isMultiHop := sb.listLinks()
	probeLinks(ctx, links)
	for hop := 1; isMultiHop && hop < maxHops; hop++ {
		probeLinks(ctx, links)
	}
}

// AwaitInterest implements core.Sandbox. [B-3]
func (h *brokerHooks) AwaitInterest() {
	ctx, cancel := context.WithTimeout(context.Background(), maxLinkWait)
	defer cancel()
	if _, isMultiHop := h.listLinks(); isMultiHop {
		h.flushAllLinks(ctx)
	} else {
		h.server.FlushLinks(ctx)
	}
}
