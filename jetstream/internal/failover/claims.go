package failover

// A leader that was frozen learns late that it has been replaced, and then ends its pull requests. Their clients have long been
// told, and their inboxes are in use at the next leader. So "409 Leadership Change" from another server is only a claim. It is
// withheld, and a check finds out whether a pull request is really lost. [JC-150]

import (
	"bytes"
	"slices"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
)

// staleClaimTime is how long a server that has been silent may take to find that it no longer leads.
const staleClaimTime = 3 * time.Second

// isClaim reports whether a "409 Leadership Change" with the given header may be stale. One with pending counts is the response to a
// core.EndPullsRequest. Its spoke is about to leave this server, and would be gone before a check ends. [L-39]
func isClaim(header []byte) bool { return protocol.HeaderValue(header, pendingMessagesHeader) == nil }

// withholdClaimLocked handles a claim that has arrived over link, and reports whether it must not be delivered. q is nil if no
// request of the inbox is tracked.
func (t *table) withholdClaimLocked(q *request, inbox []byte, link *core.Conn) bool {
	switch {
	case link == nil || link.Kind().IsLeafnode():
		return false
	case q == nil:
		return t.isStaleClaim(inbox, link)
	case q.kind != kindPull || q.stream.isLeaderless || !t.hasLocalSubscriber(inbox) || !q.stream.startCheckLocked():
		return false
	}
	q.claimant = link
	return true
}

// isStaleClaim reports whether link was silent until a moment ago, and the inbox has been on this server since before. The pull
// requests that were lost there have then been ended, by a check or by the next leader.
func (t *table) isStaleClaim(inbox []byte, link *core.Conn) bool {
	began, ok := link.RecentSilence(staleClaimTime)
	return ok && slices.ContainsFunc(t.account.Sublist().MatchUncounted(inbox).Plain, func(sub *core.Subscription) bool {
		return sub.Conn() != nil && sub.Conn().Kind().IsClient() && sub.CreatedAt().Before(began)
	})
}

func (q *request) hasClaim() bool { return q.claimant != nil || q.claimantInQuestion != nil }

// isClaimedByLeader reports whether the claim in question is that of the leader that has sent c. The leader may know of a lost pull
// request that has not passed this server.
func (q *request) isClaimedByLeader(c *Confirmation) bool {
	by := q.claimantInQuestion
	return by != nil && by.Kind().IsRoute() && by.Name() == c.Leader
}

// acceptClaims is called when no leader was found. It returns the statuses that were withheld.
func (s *streamState) acceptClaims() (responses []response) {
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	for q := range s.eachRequestLocked {
		if q.hasClaim() {
			responses = append(responses, response{reply: bytes.Clone(q.reply), header: statusHeader(api.LeadershipChange)})
			t.removeLocked(q)
		}
	}
	return responses
}
