package drain

import (
	"context"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

type groupKey struct {
	account        *core.Account
	subject, queue string
}

// queueGroup is a queue group that has members among the released clients. It is guarded by Drainer.mu.
//
// A member leaves only while another remains. If all are on this server, the last one stays until another has
// reconnected.
type queueGroup struct {
	other      *core.Subscription // the member that the last search has found, so that a large group is seldom searched
	numLeaving int                // members that have withdrawn, and are still connected
	lastLeftAt time.Time
}

// leaveQueueGroups takes the client out of the queue groups that have another member (step 1), and returns those
// groups.
func (c *client) leaveQueueGroups(ctx context.Context) (groups []*queueGroup) {
	staying := slices.DeleteFunc(c.conn.Subscriptions(), func(s *core.Subscription) bool { return s.Queue() == "" })
	var withdrawn []*core.Subscription
	c.await(ctx, ReleaseTimeout, func() bool {
		// One lock for all groups of a client. Otherwise two clients could each be the last in one group, and wait for
		// each other.
		d := c.drainer
		d.mu.Lock()
		defer d.mu.Unlock()
		staying = slices.DeleteFunc(staying, func(s *core.Subscription) bool {
			g := d.groupOfLocked(s)
			if !d.hasOtherMemberLocked(g, s) {
				expectsMember := g.numLeaving > 0 || time.Since(g.lastLeftAt) < reconnectTimeout
				return !expectsMember || !d.HasClusterPeer()
			}
			s.Withdraw()
			g.numLeaving++
			groups, withdrawn = append(groups, g), append(withdrawn, s)
			return true
		})
		return len(staying) == 0
	})
	if len(withdrawn) > 0 {
		c.drainer.awaitRoundTrip(ctx, c.conn.Account())
	}
	for _, s := range withdrawn {
		c.conn.Unsubscribe(s)
	}
	return groups
}

func (d *Drainer) groupOfLocked(s *core.Subscription) *queueGroup {
	key := groupKey{s.Account(), s.Subject(), s.Queue()}
	if d.groups[key] == nil {
		d.groups[key] = new(queueGroup)
	}
	return d.groups[key]
}

// hasOtherMemberLocked reports whether another member of g gets all messages that its member s would get.
func (d *Drainer) hasOtherMemberLocked(g *queueGroup, s *core.Subscription) bool {
	if g.other != nil && d.canReplace(g.other, s) {
		return true
	}
	// Matching the pattern as if it were a subject finds too many subscriptions. canReplace sorts out the narrower
	// ones.
	pattern := []byte(s.Subject())
	for _, group := range s.Account().Sublist().MatchUncounted(pattern).Queues {
		if group.Name != s.Queue() {
			continue
		}
		for _, other := range slices.Backward(group.Members) {
			if d.canReplace(other, s) {
				g.other = other
				return true
			}
		}
	}
	if d.opt.Gateways == nil {
		return false
	}
	remote := d.opt.Gateways.Subscriptions(s.Account(), pattern)
	return slices.ContainsFunc(remote, func(other core.GatewaySubscription) bool {
		return other.Queue == s.Queue() && subject.IsSubset(s.Subject(), other.Subject)
	})
}

// canReplace reports whether the queue group member other can do the work of the member s.
func (d *Drainer) canReplace(other, s *core.Subscription) bool {
	c := other.Conn()
	if c == nil || c == s.Conn() {
		return false
	}
	if other.IsImported() || other.IsGone() || !subject.IsSubset(s.Subject(), other.Subject()) {
		return false
	}
	if isClosed(c) || (c.Kind().IsLink() && c.IsOverdue(linkTimeout)) {
		return false
	}
	return !c.Kind().IsRoute() || slices.Contains(d.opt.StayingServers(), c.Name())
}

// recordDeparture tells the groups that a former member has been closed. It may now rejoin them on another server.
func (d *Drainer) recordDeparture(groups []*queueGroup) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, g := range groups {
		g.numLeaving--
		g.lastLeftAt = time.Now()
	}
}
