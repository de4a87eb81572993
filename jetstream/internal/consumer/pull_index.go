package consumer

// This file adds and removes waiting pulls, and finds them by their inboxes. A server that stops takes its clients'
// pulls back one by one, so a scan for each would take quadratic time. [JC-161]

import (
	"cmp"
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// maxScannedPulls is the length of a queue up to which it needs no index.
const maxScannedPulls = 32

// add puts a pull at the end of the queue.
func (q *pullQueue) add(p *waitingPull) {
	q.pushBack(p)
	if q.byInbox != nil {
		q.addToIndex(p)
	}
	q.mayHaveNoWait = q.mayHaveNoWait || p.NoWait
	q.notifyPullsChanged(true)
	q.scheduleScan()
}

func (q *pullQueue) pushBack(p *waitingPull) {
	q.lastTicket++
	p.ticket = q.lastTicket
	q.list = append(q.list, p)
}

// moveToBack lets the other pulls be served before the one at index i.
func (q *pullQueue) moveToBack(i int) {
	p := q.list[i]
	q.list = slices.Delete(q.list, i, i+1)
	q.pushBack(p)
}

// remove removes the pull at index i.
func (q *pullQueue) remove(i int) {
	p := q.list[i]
	q.notifyPullsChanged(false)
	p.endedAt = q.env.Clock.Real.Now()
	q.list = slices.Delete(q.list, i, i+1)
	if q.byInbox == nil || len(q.list) <= maxScannedPulls/2 {
		q.byInbox = nil
		return
	}
	inbox := string(core.TrimGatewayPrefix(p.reply))
	q.byInbox[inbox] = slices.DeleteFunc(q.byInbox[inbox], func(other *waitingPull) bool { return other == p })
	if len(q.byInbox[inbox]) == 0 {
		delete(q.byInbox, inbox)
	}
}

func (q *pullQueue) addToIndex(p *waitingPull) {
	inbox := string(core.TrimGatewayPrefix(p.reply))
	q.byInbox[inbox] = append(q.byInbox[inbox], p)
}

// findCovered returns the indexes of the pulls that r covers. They descend, so that the caller can remove them in turn.
func (q *pullQueue) findCovered(r pullmsg.EndRequest) (found []int) {
	if len(q.list) <= maxScannedPulls || slices.ContainsFunc(r.Inboxes, subject.HasWildcard) {
		for i, p := range slices.Backward(q.list) {
			if r.Covers(core.TrimGatewayPrefix(p.reply)) {
				found = append(found, i)
			}
		}
		return found
	}
	if q.byInbox == nil {
		q.byInbox = make(map[string][]*waitingPull, len(q.list))
		for _, p := range q.list {
			q.addToIndex(p)
		}
	}
	for _, inbox := range r.Inboxes {
		for _, p := range q.byInbox[inbox] {
			if i, ok := slices.BinarySearchFunc(q.list, p, compareTickets); ok {
				found = append(found, i)
			}
		}
	}
	slices.Sort(found)
	slices.Reverse(found)
	return slices.Compact(found)
}

func compareTickets(a, b *waitingPull) int { return cmp.Compare(a.ticket, b.ticket) }
