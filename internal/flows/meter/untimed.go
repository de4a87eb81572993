package meter

import (
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
)

// InboxPrefix also covers the custom prefixes that are commonly used, such as "_INBOX_alice".
const InboxPrefix = "_INBOX"

// maxUntimed limits the open requests that are not in the table. If responses stay away, it is soon reached. The
// untimed requests then become overdue together, and the further ones one by one.
const maxUntimed = 1024

// untimed spares a busy connection the table. Of a long row of requests of one flow, only the first of each second go
// there. The others are just a number, which each response that the table does not know reduces. That needs a reply
// subject that is known as one by its prefix, and one flow to which an error belongs.
type untimed struct {
	request   // at is the time of the latest
	numInRow  int
	secondEnd mono.Time
}

func isInbox(subject []byte) bool {
	return len(subject) >= len(InboxPrefix) && string(subject[:len(InboxPrefix)]) == InboxPrefix
}

// extendRow notes a request of f, which may be nil. Another flow or a new second begins a new row.
func (u *untimed) extendRow(f *Flow, now mono.Time) {
	if f != u.flow || now >= u.secondEnd {
		u.numInRow, u.secondEnd = 0, now.Add(time.Second)
		if u.count == 0 {
			u.request = request{flow: f}
		}
	}
	u.numInRow++
}

// hasRoom reports whether the latest request of the row may be added.
func (u *untimed) hasRoom() bool {
	return u.numInRow > exactPerSecond && u.count < maxUntimed && u.flow != nil && u.flow.hasResponded
}

func (u *untimed) add(now mono.Time) {
	u.count++
	u.at = now
	u.flow.counts.Sampled = true
}

// mayHave reports whether subject may be the reply subject of an open request.
func (u *untimed) mayHave(subject []byte) bool { return u.count > 0 && isInbox(subject) }

// settle takes some of the requests as answered.
func (u *untimed) settle(x *Response) {
	u.count -= min(uint32(x.Count), u.count)
	if x.Outcome != Success {
		u.flow.countFailure(x)
	}
	if x.Stream != nil && u.flow.IsLive() {
		u.flow.CountStream(x.Stream)
	}
}

// expire counts the requests as errors if the latest is overdue.
func (u *untimed) expire(now mono.Time) {
	if u.count > 0 {
		u.checkPatience(now)
	}
	if u.isOverdue || !u.flow.IsLive() {
		*u = untimed{}
	}
}
