package sandbox

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// Limits of the record. When one is exceeded, the oldest messages are removed.
const (
	maxRecordMsgs  = 10_000
	maxRecordBytes = 64_000_000
)

// maxQueryWait is the limit of Query.Wait.
const maxQueryWait = 10 * time.Minute

// pollInterval is how often a waiting call checks its condition. Polling costs the publishers less than waking each
// waiting call for every message.
const pollInterval = 2 * time.Millisecond

// MessageRecord holds the most recent messages that clients have published on any server of the sandbox.
type MessageRecord struct {
	mu      sync.Mutex      // guards the fields below, and the entries
	entries []*messageEntry // the oldest first
	firstID uint64          // id of entries[0]; ids are never reused, because a report may arrive after Clear
	lastSeq uint64
	bytes   int
}

func newMessageRecord() *MessageRecord { return &MessageRecord{firstID: 1} }

// Query selects messages from the record.
type Query struct {
	// Subject may contain wildcards. Account and Client are the account and the connection name of the publisher. An
	// empty field matches all messages.
	Subject, Account, Client string
	// Count is the number of messages to wait for; 0 means 1. It does not limit the result.
	Count int
	// Wait is the longest time to wait for Count messages.
	Wait time.Duration
}

func (q *Query) validate() error {
	switch {
	case q.Subject != "" && !subject.Valid(q.Subject):
		return fmt.Errorf("subject %.64q is not valid", q.Subject)
	case q.Count < 0 || q.Count > maxRecordMsgs:
		return fmt.Errorf("count must be from 0 to %d, the size of the record, not %d", maxRecordMsgs, q.Count)
	case q.Wait < 0 || q.Wait > maxQueryWait:
		return fmt.Errorf("wait must be from 0 to %v, not %v", maxQueryWait, q.Wait)
	}
	return nil
}

func (q *Query) matches(e *messageEntry) bool {
	m := &e.msg
	matchesConn := (q.Account == "" || q.Account == m.Account) && (q.Client == "" || q.Client == m.Client)
	return matchesConn && (q.Subject == "" || subject.Matches(m.Subject, q.Subject))
}

// Messages waits up to q.Wait for q.Count matching messages, and then returns all that match, oldest first. Finding
// fewer is not an error. If some of the messages are still being delivered, Messages also waits for their outcomes.
func (r *MessageRecord) Messages(ctx context.Context, q Query) ([]Message, error) {
	if err := q.validate(); err != nil {
		return nil, err
	}
	found := r.find(q.matches)
	for deadline := time.Now().Add(q.Wait); len(found) < max(q.Count, 1) && time.Now().Before(deadline) && awaitNextPoll(ctx); {
		found = r.find(q.matches)
	}
	r.awaitOutcomes(ctx, found)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return r.toMessages(found), nil
}

// Undelivered returns the messages that reached nobody, that some receiver did not get, or whose reply a fault dropped.
func (r *MessageRecord) Undelivered() []Message {
	r.awaitOutcomes(context.Background(), r.find((*messageEntry).isInFlight))
	return r.toMessages(r.find(func(e *messageEntry) bool { return !e.isInFlight() && e.isUndelivered() }))
}

// Clear empties the record.
func (r *MessageRecord) Clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.firstID += uint64(len(r.entries))
	r.entries = nil
	r.lastSeq = 0
	r.bytes = 0
}

// add appends an entry and returns its id.
func (r *MessageRecord) add(e *messageEntry) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	id := r.firstID + uint64(len(r.entries))
	r.lastSeq++
	e.msg.Seq = r.lastSeq
	r.entries = append(r.entries, e)
	r.bytes += e.size()
	r.trimLocked()
	return id
}

// update calls change for the entry with the given id, if the record still has it.
func (r *MessageRecord) update(id uint64, change func(*messageEntry)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if id < r.firstID || id-r.firstID >= uint64(len(r.entries)) {
		return
	}
	e := r.entries[id-r.firstID]
	r.bytes -= e.size()
	change(e)
	r.bytes += e.size()
	r.trimLocked()
}

// trimLocked removes the oldest entries until the record is within its limits.
func (r *MessageRecord) trimLocked() {
	for len(r.entries) > maxRecordMsgs || r.bytes > maxRecordBytes {
		r.bytes -= r.entries[0].size()
		r.entries[0] = nil
		r.entries = r.entries[1:]
		r.firstID++
	}
}

// find returns the entries that match, the oldest first.
func (r *MessageRecord) find(matches func(*messageEntry) bool) (found []*messageEntry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.entries {
		if matches(e) {
			found = append(found, e)
		}
	}
	return found
}

// toMessages returns the messages of the given entries. The result is never nil.
func (r *MessageRecord) toMessages(entries []*messageEntry) []Message {
	list := make([]Message, len(entries))
	for i, e := range entries {
		r.mu.Lock()
		snapshot := *e
		r.mu.Unlock()
		list[i] = snapshot.toMessage()
	}
	return list
}

// awaitOutcomes waits until none of the given messages is still being delivered, or ctx ends.
func (r *MessageRecord) awaitOutcomes(ctx context.Context, entries []*messageEntry) {
	for {
		r.mu.Lock()
		i := slices.IndexFunc(entries, (*messageEntry).isInFlight)
		r.mu.Unlock()
		if i < 0 || !awaitNextPoll(ctx) {
			return
		}
		entries = entries[i:]
	}
}

// awaitNextPoll waits for pollInterval. It returns false if ctx ends first.
func awaitNextPoll(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(pollInterval):
		return true
	}
}
