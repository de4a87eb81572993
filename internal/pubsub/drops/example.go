package drops

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// Limits on the stored examples of dropped messages. They bound the memory to 200 examples of about 0.5 KB for each
// reason, or about 2.5 MB in total, regardless of the number of accounts.
const (
	maxExamplesPerReason  = 200 // examples per reason, across all accounts
	maxExamplesPerAccount = 5   // examples per reason for a single account
	maxSubjectBytes       = 128
	maxNameBytes          = 64
)

// Example is one discarded message, or several that were lost at once.
type Example struct {
	Time time.Time `json:"time"`
	// Subject is truncated to 128 bytes. It is empty for messages that were lost because their connection closed.
	Subject string `json:"subject,omitempty"`
	// Messages is the number of messages that were lost together, or 0 for a single message.
	Messages int64 `json:"messages,omitempty"`
	// From is the sender, To the intended receiver, as far as they are known.
	From *Party `json:"from,omitempty"`
	To   *Party `json:"to,omitempty"`

	account string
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
func (x *Example) truncate() {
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
	byReason [reasonCount][]Example // the oldest first; guarded by mu
}

// add adds x to the examples for reason r. If x's account already has maxExamplesPerAccount examples, x replaces that account's
// oldest example. Otherwise, if the list is full, x replaces the oldest example of any account.
//
// add returns the time of the account's oldest example in Unix nanoseconds, or 0 if the account still has fewer than
// maxExamplesPerAccount examples.
func (e *Examples) add(r Reason, x *Example) (since int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	list, own := e.byReason[r], 0
	sameAccount := func(o Example) bool { return o.account == x.account }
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
func (e *Examples) ByAccount() map[string]map[string][]Example {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := make(map[string]map[string][]Example)
	for r := range reasonCount {
		for _, x := range e.byReason[r] {
			if all[x.account] == nil {
				all[x.account] = make(map[string][]Example)
			}
			all[x.account][r.String()] = append(all[x.account][r.String()], x)
		}
	}
	return all
}
