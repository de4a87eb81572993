package drops

import (
	"slices"
	"strings"
	"sync"
	"time"
)

// Limits on examples: at most 22 reasons * 200 * 0.5 KB, or 2 MB, whatever the number of accounts.
const (
	perReason       = 200 // examples of all accounts
	perAccount      = 5   // of them, those of one
	maxSubjectBytes = 128
	maxNameBytes    = 64
)

// Example is one discarded message, or several that were lost at once.
type Example struct {
	Time time.Time `json:"time"`
	// Subject is cut to 128 bytes, and empty for what was lost with a connection.
	Subject string `json:"subject,omitempty"`
	// Messages is how many were lost at once, 0 for one.
	Messages int64 `json:"messages,omitempty"`
	// From is the sender, To the intended receiver, as far as they are known.
	From *Party `json:"from,omitempty"`
	To   *Party `json:"to,omitempty"`

	account string
}

// Party is a connection, or a stream.
type Party struct {
	Kind string `json:"kind"` // as in log lines: Client, Router, Gateway, Leafnode, Stream, Consumer
	ID   uint64 `json:"cid,omitempty"`
	Name string `json:"name,omitempty"` // cut to 64 bytes
	User string `json:"user,omitempty"` // of a client; cut to 64 bytes too
}

// truncate shortens the texts, which clients choose, to their maximum length.
func (x *Example) truncate() {
	x.Subject = truncate(x.Subject, maxSubjectBytes)
	for _, p := range []*Party{x.From, x.To} {
		if p != nil {
			p.Name, p.User = truncate(p.Name, maxNameBytes), truncate(p.User, maxNameBytes)
		}
	}
}

// truncate returns a copy of the beginning of a text, so that a long rest can be freed.
func truncate(text string, most int) string {
	if len(text) <= most {
		return text
	}
	return strings.Clone(text[:most])
}

// Examples are the last few messages of each reason, of all accounts.
type Examples struct {
	mu   sync.Mutex
	list [reasonCount][]Example // the oldest first; guarded by mu
}

// keep adds an example. If the account has used its share, that replaces the account's oldest example; if the
// list is full, the oldest of all. It returns the time of the account's oldest example in Unix nanoseconds, or
// 0 while the account is below its share.
func (e *Examples) keep(r Reason, x *Example) (since int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	list, own := e.list[r], 0
	mine := func(o Example) bool { return o.account == x.account }
	for i := range list {
		if mine(list[i]) {
			own++
		}
	}
	switch {
	case own == perAccount:
		i := slices.IndexFunc(list, mine)
		list = slices.Delete(list, i, i+1)
	case len(list) == perReason:
		list = slices.Delete(list, 0, 1)
	}
	e.list[r] = append(list, *x)
	if own+1 < perAccount {
		return 0
	}
	return e.list[r][slices.IndexFunc(e.list[r], mine)].Time.UnixNano()
}

// ByAccount returns the examples of each account by reason, the latest one last.
func (e *Examples) ByAccount() map[string]map[string][]Example {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := make(map[string]map[string][]Example)
	for r := range reasonCount {
		for _, x := range e.list[r] {
			if all[x.account] == nil {
				all[x.account] = make(map[string][]Example)
			}
			all[x.account][r.String()] = append(all[x.account][r.String()], x)
		}
	}
	return all
}
