package explain

// This file says why the members of a queue group on other servers miss a message. A link carries a message only for
// the groups that it names, so a rule can keep out a group although the message crosses the link. [L-9] [I-1]

import (
	"fmt"
	"slices"
)

// isPassedOver reports whether r is a member of a queue group that misses the message, although no rule is known to
// stop it.
func (r *Receiver) isPassedOver() bool { return r.Queue != "" && r.Rule == ByInterest && r.MQTT == nil }

// findServedQueues returns the names of the queue groups that get the message.
func (k *deliveryWalk) findServedQueues() map[string]bool {
	served := make(map[string]bool)
	for _, name := range k.servedQueues {
		served[name] = true
	}
	for i := range k.result.Receivers {
		if r := &k.result.Receivers[i]; r.Refused == "" {
			served[r.Queue] = true
		}
	}
	return served
}

// addMissedQueueMembers adds the members of the groups that nobody serves. A server that knows such a group, and is
// sent the message for others, is asked again as if it were sent nothing. That question finds the rules that hide
// subscriptions.
func (k *deliveryWalk) addMissedQueueMembers(q *questioner) {
	served := k.findServedQueues()
	chosen := make(map[string]string) // by group, the last server that the message is sent to for it
	var again []*hop
	for _, h := range slices.Clone(q.asked) {
		if h.visit == nil {
			continue
		}
		for _, name := range h.Arrival.Queues {
			if h.carries {
				chosen[name] = h.Server
			}
		}
		if slices.ContainsFunc(h.visit.OtherQueues, func(name string) bool { return !served[name] }) {
			second := &hop{Link: h.Link, beside: h.beside, from: h.from, depth: h.depth, isolation: h.isolation, stoppedBy: h.stoppedBy, isForQueues: true}
			second.Obstacle, second.Arrival.Unsent = h.QueueObstacle, true
			second.err = q.ask(second)
			again = append(again, second)
		}
	}
	if len(again) > 0 {
		q.awaitAll()
	}
	for _, h := range again {
		k.addQueueMembers(h, h.stoppedBy, func(name string) bool { return !served[name] && !slices.Contains(h.Arrival.Queues, name) })
	}
	for i := range k.result.Receivers {
		if r := &k.result.Receivers[i]; r.isPassedOver() && chosen[r.Queue] != "" {
			r.Refused = fmt.Sprintf("the message for queue group %s goes to %s instead", r.Queue, nameServer(chosen[r.Queue]))
		}
	}
}

// addQueueMembers is like addHop, but adds only the members of the groups for which isMissed returns true.
func (k *deliveryWalk) addQueueMembers(h *hop, earlier *Obstacle, isMissed func(queue string) bool) {
	if h.visit == nil {
		return
	}
	a, obstacle := k.result, h.findObstacle(earlier)
	for _, r := range h.visit.Receivers {
		if r.Queue == "" || !isMissed(r.Queue) {
			continue
		}
		r.placeBehind(h, obstacle)
		if i := slices.IndexFunc(a.Receivers, func(old Receiver) bool { return old.key() == r.key() }); i < 0 {
			a.Receivers = append(a.Receivers, r)
		} else if a.Receivers[i].isPassedOver() {
			a.Receivers[i] = r
		}
	}
	for _, next := range h.next {
		k.addQueueMembers(next, obstacle, isMissed)
	}
}
