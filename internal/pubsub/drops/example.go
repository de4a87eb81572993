package drops

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// Limits on the stored examples of dropped messages. They bound the memory to 200 examples of about 0.5 KB for each
// reason, or about 2.5 MB in total, regardless of the number of accounts.
const (
	maxExamplesPerReason  = 200 // examples per reason, across all accounts
	maxExamplesPerAccount = 5   // examples per reason for a single account
	maxSubjectBytes       = 128
	maxNameBytes          = 64
)

// Record is one discarded message, or several that were lost at once.
type Record struct {
	Time time.Time `json:"time"`
	// Subject is truncated to 128 bytes. It is empty for messages that were lost because their connection closed.
	Subject string `json:"subject,omitempty"`
	// Messages is the number of messages that were lost together, or 0 for a single message.
	Messages int64 `json:"messages,omitempty"`
	// From is the sender, To the intended receiver, as far as they are known.
	From *Party `json:"from,omitempty"`
	To   *Party `json:"to,omitempty"`

	// ID is the message's Nats-Msg-Id, and TraceID the trace id of its traceparent. [I-30]
	ID      string `json:"id,omitempty"`
	TraceID string `json:"trace_id,omitempty"`
	// Stream and Seq locate a stored message. For a duplicate, Seq is the sequence of the original.
	Stream string `json:"stream,omitempty"`
	Seq    uint64 `json:"seq,omitempty"`
	// Consumer is a consumer of Stream that has lost the message. [I-33]
	Consumer string `json:"consumer,omitempty"`
	// Detail adds to the reason, for example the stream's error or the limit that removed the message.
	Detail string `json:"detail,omitempty"`

	account string
}

// SetIDs sets ID and TraceID from a message's header block, which may be nil.
func (x *Record) SetIDs(header []byte) {
	x.ID = string(protocol.HeaderValue(header, "Nats-Msg-Id"))
	// A traceparent is version-traceid-parentid-flags.
	if fields := strings.Split(string(protocol.HeaderValue(header, "traceparent")), "-"); len(fields) >= 4 {
		x.TraceID = fields[1]
	}
}

// Party identifies the sender or intended receiver of a dropped message: a connection, a stream or a consumer.
type Party struct {
	Kind string `json:"kind"` // as in log lines: Client, Router, Gateway, Leafnode, Stream, Consumer
	ID   uint64 `json:"cid,omitempty"`
	Name string `json:"name,omitempty"` // truncated to 64 bytes
	User string `json:"user,omitempty"` // set only for clients; truncated to 64 bytes
}

// truncate shortens the subject, connection names and user names in x to their maximum lengths, since clients control
// these strings.
func (x *Record) truncate() {
	x.Subject = truncate(x.Subject, maxSubjectBytes)
	for _, p := range []*Party{x.From, x.To} {
		if p != nil {
			p.Name, p.User = truncate(p.Name, maxNameBytes), truncate(p.User, maxNameBytes)
		}
	}
}

// truncate shortens text to the given number of bytes. A shortened result is a copy, so that the long original can be
// garbage collected.
func truncate(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	return strings.Clone(text[:maxBytes])
}

// Examples stores the most recent examples of dropped messages for each reason. All accounts share one Examples.
type Examples struct {
	mu       sync.Mutex
	byReason [reasonCount][]Record // the oldest first; guarded by mu
}

// add adds x to the examples for reason r. If x's account already has maxExamplesPerAccount examples, x replaces that account's
// oldest example. Otherwise, if the list is full, x replaces the oldest example of any account.
//
// add returns the time of the account's oldest example in Unix nanoseconds, or 0 if the account still has fewer than
// maxExamplesPerAccount examples.
func (e *Examples) add(r Reason, x *Record) (since int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	list, own := e.byReason[r], 0
	sameAccount := func(o Record) bool { return o.account == x.account }
	for i := range list {
		if sameAccount(list[i]) {
			own++
		}
	}
	switch {
	case own == maxExamplesPerAccount:
		i := slices.IndexFunc(list, sameAccount)
		list = slices.Delete(list, i, i+1)
	case len(list) == maxExamplesPerReason:
		list = slices.Delete(list, 0, 1)
	}
	e.byReason[r] = append(list, *x)
	if own+1 < maxExamplesPerAccount {
		return 0
	}
	return e.byReason[r][slices.IndexFunc(e.byReason[r], sameAccount)].Time.UnixNano()
}

// ByAccount returns the examples by account name and then by reason name. Each list is ordered from oldest to newest.
func (e *Examples) ByAccount() map[string]map[string][]Record {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := make(map[string]map[string][]Record)
	for r := range reasonCount {
		for _, x := range e.byReason[r] {
			if all[x.account] == nil {
				all[x.account] = make(map[string][]Record)
			}
			all[x.account][r.String()] = append(all[x.account][r.String()], x)
		}
	}
	return all
}
