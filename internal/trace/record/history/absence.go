package history

// This file answers the question of who had subscribed to a subject. [I-56]

import (
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// maxComparedSubscriptions limits the search for a subscriber of a subject, or of a similar one.
const maxComparedSubscriptions = 100_000

// findOwnAbsence returns this server's part of the answer to a query with Absence. acc may be nil.
func (f *Finder) findOwnAbsence(acc *core.Account, q *query, viewers []*disclosure.Viewer) (a drops.Absence) {
	if isPrivate(q.Subject, acc != nil && acc.IsSystem()) {
		return a
	}
	s := f.server.Broker.History().FindSubscriber(q.Account, q.Subject, q.AbsenceTime())
	// A leafnode has no business knowing of others that it might have been isolated from.
	if s != nil && (!q.ViaLeafnode || s.Kind != "Leafnode") {
		s.Server, s.IsLinkUp = f.server.Name, f.server.Broker.HasLinkOf(acc, s)
		a.Subscriber = s
	}
	if acc == nil {
		return a
	}
	compared := 0
	for sub := range acc.Subscriptions() {
		compared++
		if compared > maxComparedSubscriptions {
			break
		}
		_, stream := sub.Stream()
		isOtherLeafnodes := q.ViaLeafnode && sub.IsBehindLeafnode()
		isInternal := sub.Conn() == nil && stream == ""
		if isInternal || isOtherLeafnodes || !drops.IsMeant(sub.Subject(), "") {
			continue
		}
		if subject.Matches(q.Subject, sub.Subject()) {
			a.Similar, a.SubscribedOn = "", []string{f.server.Name}
			break
		}
		// The pattern itself may cover subjects that the asker may not see, and a stream's subjects need a permission
		// of their own.
		if a.Similar != "" || stream != "" || sub.IsImported() {
			continue
		}
		if meant := subject.CorrectTypo(q.Subject, sub.Subject()); meant != "" && !strings.HasPrefix(meant, "$") &&
			!slices.ContainsFunc(viewers, func(v *disclosure.Viewer) bool { return !v.MaySeeSubject(meant) }) {
			a.Similar = meant
		}
	}
	return a
}
