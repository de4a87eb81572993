package consumer

import (
	"slices"
	"time"

	"github.com/nats-io/nuid"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/store"
)

// pinState tracks the pinned client of a priority group. Only that client's pull requests are served, while the other
// clients wait. [jetstream-consumers.md 10]
type pinState struct {
	id        string      // the pinned client's Nats-Pin-Id, or "" if no client is pinned
	since     time.Time   // when the client was pinned
	idleTimer clock.Timer // fires when the pinned client stops pulling
}

func (n *pinState) init(c *Consumer) { n.idleTimer.Fire = func(int64) { n.unpin(c, "timeout") } }

func (n *pinState) stop(c *Consumer) { c.env.Clock.StopTimer(&n.idleTimer) }

// lowestPriority is the lowest priority that a pull can have; the highest is 0.
const lowestPriority = 9

// priorityRank returns the sort key of a pull request under the prioritized policy; a lower rank is served first. A
// request whose body is empty or just a number has no group, and ranks after all others.
func (p *waitingPull) priorityRank() int {
	if p.Group == "" {
		return lowestPriority + 1
	}
	return p.Priority
}

// priorityErrorStatus returns the error status for a pull request with invalid priority options, or "" if they are
// valid. [J-103]
func (c *Consumer) priorityErrorStatus(r *pullRequest) string {
	p := c.cfg.PriorityPolicy
	switch {
	case p != api.PriorityOverflow && (r.MinPending > 0 || r.MinAckPending > 0):
		return "400 Bad Request - Not a Overflow Priority consumer"
	case p != api.PriorityPinned && r.PinID != "":
		return "400 Bad Request - Not a Pinned Client Priority consumer"
	case r.Priority < 0 || r.Priority > lowestPriority:
		return "400 Bad Request - Priority must be between 0 and 9"
	case p == api.PriorityNone:
		return ""
	case r.Group == "":
		return "400 Bad Request - Priority Group missing"
	case !slices.Contains(c.cfg.PriorityGroups, r.Group):
		return "400 Bad Request - Invalid Priority Group"
	case p == api.PriorityPinned && r.PinID != "" && c.pulls.pin.id != "" && r.PinID != c.pulls.pin.id:
		return "423 Nats-Pin-Id mismatch"
	}
	return ""
}

// priorityPolicyAllows reports whether a pull may be served now.
func (q *pullQueue) priorityPolicyAllows(c *Consumer, p *waitingPull) bool {
	switch c.cfg.PriorityPolicy {
	case api.PriorityOverflow:
		if p.MinPending == 0 && p.MinAckPending == 0 {
			return true
		}
		return (p.MinPending > 0 && c.numPending() >= p.MinPending) ||
			(p.MinAckPending > 0 && uint64(c.state.State().NumPending()) >= p.MinAckPending)
	case api.PriorityPinned:
		return q.pin.id == "" || p.PinID == q.pin.id
	}
	return true
}

// refreshTimeout restarts the pin's timeout if p is from the pinned client.
func (n *pinState) refreshTimeout(c *Consumer, p *waitingPull) {
	if n.id != "" && p.PinID == n.id && c.cfg.PinnedTTL > 0 {
		c.env.Clock.Real.SetTimer(&n.idleTimer, store.Later(c.env.Clock.Real.Now(), c.cfg.PinnedTTL))
	}
}

// addPinHeader adds the Nats-Pin-Id header to the header block of a delivery, and returns the pin id and the new block.
// If no client is pinned yet, it generates a new id; pinClientIfNewID pins the client after the delivery. If the
// delivery needs no pin id, addPinHeader returns "" and the unchanged block.
func (n *pinState) addPinHeader(c *Consumer, p *waitingPull, header []byte) (id string, marked []byte) {
	// A pull request whose body is just a number has no group, and cannot become pinned.
	if c.cfg.PriorityPolicy != api.PriorityPinned || (n.id == "" && p.Group == "") {
		return "", header
	}
	id = n.id
	if id == "" {
		id = nuid.Next()
	}
	if len(header) == 0 {
		return id, []byte(api.HeaderVersion + "\r\nNats-Pin-Id: " + id + "\r\n\r\n")
	}
	return id, append(append([]byte{}, header[:len(header)-2]...), "Nats-Pin-Id: "+id+"\r\n\r\n"...)
}

// pinClientIfNewID is called after a delivery to the pull request p. The id argument is the delivery's pin id. If that
// id is new, pinClientIfNewID pins the client that sent p.
func (n *pinState) pinClientIfNewID(c *Consumer, p *waitingPull, id string) {
	if id == n.id {
		return
	}
	n.id, n.since = id, time.Unix(0, c.env.Clock.Now())
	p.PinID = id
	n.refreshTimeout(c, p)
	n.publishAdvisory(c, "PINNED", "pinned", id, "")
}

// unpin unpins the pinned client, so that the next client to be served becomes pinned. The reason argument, "timeout"
// or "admin", is reported in the advisory.
func (n *pinState) unpin(c *Consumer, reason string) {
	if n.id == "" {
		return
	}
	old := n.id
	n.id, n.since = "", time.Time{}
	c.env.Clock.StopTimer(&n.idleTimer)
	n.publishAdvisory(c, "UNPINNED", "unpinned", "", reason)
	q := &c.pulls
	for i := 0; i < len(q.list); {
		if p := q.list[i]; p.PinID == old {
			q.remove(i)
			c.endPullWithStatus(p, "423 Nats-Wrong-Pin-Id")
			continue
		}
		i++
	}
	c.stream.WakeConsumer(c)
}

// publishAdvisory publishes a pinned or unpinned advisory.
func (n *pinState) publishAdvisory(c *Consumer, subj, typ, id, reason string) {
	c.stream.PublishAdvisory(events.AdvisoryPrefix+"CONSUMER."+subj+"."+c.env.Stream+"."+c.name,
		"advisory.v1.consumer_group_"+typ, func(ev events.Advisory) any {
			return &events.PinAdvisory{
				Advisory: ev, Account: c.env.Account.Name(), Stream: c.env.Stream, Consumer: c.name, Group: c.priorityGroup(), PinnedID: id, Reason: reason,
			}
		})
}

// priorityGroup returns the consumer's first priority group, or "" if it has none. Further groups are not used.
func (c *Consumer) priorityGroup() string {
	if len(c.cfg.PriorityGroups) == 0 {
		return ""
	}
	return c.cfg.PriorityGroups[0]
}

// priorityGroupStates returns the state of the priority groups for consumer info.
func (q *pullQueue) priorityGroupStates(c *Consumer) []api.PriorityGroupState {
	if c.priorityGroup() == "" {
		return nil
	}
	return []api.PriorityGroupState{{Group: c.priorityGroup(), PinnedID: q.pin.id, PinnedTS: q.pin.since.UTC()}}
}

// Unpin unpins the pinned client on an administrator's request. The next client that is served becomes pinned.
func (c *Consumer) Unpin() { c.pulls.pin.unpin(c, "admin") }
