package flows

// A publisher's server knows which subscriptions match a message, but not whose they are. The subscriber's server knows
// that, but not the publisher. So both record a digest of the subscription, and equal digests make a Line.

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// MaxInterest limits the Interest of a flow. Past maxExactInterest, subscriptions are told apart only by their Form.
const (
	MaxInterest      = 64
	maxExactInterest = 48
)

// Interest is a subscription or a stream that has taken messages of a flow with the role Send. For the other roles, it
// is the subscription through which the messages have come, or the stream that they are from.
type Interest struct {
	Account string // empty for that of the flow
	Stream  string // empty for a subscription

	ID   uint32 // see SubscriptionID; 0 for any number of subscriptions of one Form
	Form uint32 // like ID, but with the ids in the subject and the queue folded

	IsKept   bool // see the function IsKept
	Messages uint64
	Span     // set in a report, and not in a step, which has its own
}

// Span is the time from the start of one step to the end of another, in seconds since 1970.
type Span struct{ Start, End uint32 }

func (s *Span) add(other Span) {
	s.Start = min(cmp.Or(s.Start, other.Start), cmp.Or(other.Start, s.Start))
	s.End = max(s.End, other.End)
}

// overlaps reports whether two spans share some time if one is widened by slack seconds. One that is not set
// overlaps any.
func (s Span) overlaps(other Span, slack uint32) bool {
	return s.End == 0 || other.End == 0 || (s.Start < other.End+slack && other.Start < s.End+slack)
}

// IsKept reports whether a client's subscription counts as declared, and may be written to disk. Any other is the very
// subject that was published, and often that of one person.
func IsKept(subj, queue string) bool { return queue != "" || subject.HasWildcard(subj) }

// SubscriptionID returns a digest of a subscription's subject and queue. All servers agree on it, and it is never 0.
func SubscriptionID(subj, queue string) uint32 {
	digest := xxhash.Sum64String(subj)
	if queue != "" {
		digest += 31 * xxhash.Sum64String(queue)
	}
	return uint32(digest) | 1
}

// NewInterest returns the Interest for a subscription. It does not allocate.
func NewInterest(account, subj, queue string) Interest {
	var buf [MaxPatternBytes + 2*maxNameBytes]byte
	form := AppendName(append(AppendPattern(buf[:0], []byte(subj)), ' '), queue)
	return Interest{Account: account, ID: SubscriptionID(subj, queue), Form: uint32(xxhash.Sum64(form)), IsKept: IsKept(subj, queue)}
}

// AddInterest adds x to a list, and returns the list and the index of x. The index is -1 if the list is full.
func AddInterest(list []Interest, x Interest) (_ []Interest, index int) {
	isSame := func(y Interest) bool {
		return y.ID == x.ID && y.Form == x.Form && y.Stream == x.Stream && y.Account == x.Account
	}
	index = slices.IndexFunc(list, isSame)
	if index < 0 && len(list) >= maxExactInterest {
		x.ID = 0
		index = slices.IndexFunc(list, isSame)
	}
	switch {
	case index >= 0:
		list[index].Messages += x.Messages
		list[index].add(x.Span)
		list[index].IsKept = list[index].IsKept || x.IsKept
	case len(list) < MaxInterest:
		list, index = append(list, x), len(list)
	}
	return list, index
}
