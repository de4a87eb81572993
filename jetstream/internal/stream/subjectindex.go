package stream

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/jetstream/internal/failover"
)

// SubjectIndex maps subjects to streams. It is used on the server where a message enters the system, whether or not
// that server has a replica of the stream. It implements core.StreamLocator. Any goroutine may use it.
type SubjectIndex struct {
	// NewThrottle creates the throttle for a stream. The field is immutable.
	NewThrottle func(account, stream string) *PublishThrottle
	// MayBeLedBy reports whether the named server may be the stream's leader; see core.StreamInfo.MayBeLedBy. The field
	// is immutable.
	MayBeLedBy func(account, stream, server string) bool

	mu       sync.RWMutex // guards the field below
	accounts map[string]*accountIndex
}

// accountIndex indexes the streams of one account.
type accountIndex struct {
	byName    map[string]*indexEntry
	bySubject *sublist.Sublist[*indexEntry]
}

// indexEntry is a stream in the index.
type indexEntry struct {
	name     string
	info     atomic.Pointer[core.StreamInfo]
	throttle *PublishThrottle
	// lacksLeader reports whether the stream is known to have no leader. The field is immutable.
	lacksLeader func() bool
}

// Remove removes a stream from the index.
func (x *SubjectIndex) Remove(account, stream string) { x.Set(account, stream, nil, nil) }

// Set records the subjects of a stream. The function lacksLeader reports whether the stream is known to have no
// leader. It is stored by the first call for a stream, and later calls do not replace it.
func (x *SubjectIndex) Set(account, stream string, subjects []string, lacksLeader func() bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	a := x.accounts[account]
	if a == nil {
		a = &accountIndex{byName: make(map[string]*indexEntry), bySubject: sublist.New[*indexEntry]()}
	}
	e := a.byName[stream]
	if e == nil {
		e = &indexEntry{name: stream, throttle: x.NewThrottle(account, stream), lacksLeader: lacksLeader}
	} else {
		for _, subj := range e.info.Load().Subjects {
			a.bySubject.Remove(subj, "", e)
		}
	}
	e.info.Store(&core.StreamInfo{
		Name: stream, Subjects: slices.Clone(subjects), MayBeLedBy: func(server string) bool { return x.MayBeLedBy(account, stream, server) },
	})
	for _, subj := range subjects {
		// Insert fails only for an invalid subject, which would match no message anyway.
		_ = a.bySubject.Insert(subj, "", e)
	}
	a.byName[stream] = e
	if len(subjects) == 0 && lacksLeader == nil {
		delete(a.byName, stream)
	}
	if x.accounts == nil {
		x.accounts = make(map[string]*accountIndex)
	}
	x.accounts[account] = a
	if len(a.byName) == 0 {
		delete(x.accounts, account)
	}
}

// Clear removes all streams from the index.
func (x *SubjectIndex) Clear() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.accounts = nil
}

// find returns the stream whose subjects match subject, or nil if there is none. At most one stream matches, because
// the subjects of streams do not overlap.
func (x *SubjectIndex) find(account string, subject []byte) *indexEntry {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if a := x.accounts[account]; a != nil {
		if found := a.bySubject.MatchUncounted(subject).Plain; len(found) > 0 {
			return found[0]
		}
	}
	return nil
}

// Lookup implements core.StreamLocator.
func (x *SubjectIndex) Lookup(acc *core.Account, subject []byte) *core.StreamInfo {
	if e := x.find(acc.Name(), subject); e != nil {
		return e.info.Load()
	}
	return nil
}

// LookupName returns the named stream, or nil if there is none.
func (x *SubjectIndex) LookupName(acc *core.Account, name []byte) *core.StreamInfo {
	if e := x.findByName(acc.Name(), name); e != nil {
		return e.info.Load()
	}
	return nil
}

// HasLeaderless reports whether any stream of the account is known to have no leader.
func (x *SubjectIndex) HasLeaderless(account string) bool {
	// lacksLeader takes other locks, so call it without holding x.mu.
	return slices.ContainsFunc(x.listEntries(account), func(e *indexEntry) bool { return e.lacksLeader() })
}

func (x *SubjectIndex) listEntries(account string) []*indexEntry {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if a := x.accounts[account]; a != nil {
		return slices.AppendSeq(make([]*indexEntry, 0, len(a.byName)), maps.Values(a.byName))
	}
	return nil
}

// Find implements core.StreamLocator.
func (x *SubjectIndex) Find(acc *core.Account, subject []byte) string {
	if e := x.find(acc.Name(), subject); e != nil {
		return e.name
	}
	// Pull requests and acknowledgements name their stream in the subject. Return that stream only if it is known to
	// have no leader. If it has a leader, the message may lack a subscriber simply because the consumer does not exist.
	stream, _ := failover.ParseConsumerSubject(subject)
	if e := x.findByName(acc.Name(), stream); e != nil && e.lacksLeader() {
		return e.name
	}
	return ""
}

func (x *SubjectIndex) findByName(account string, stream []byte) *indexEntry {
	if len(stream) == 0 {
		return nil
	}
	x.mu.RLock()
	defer x.mu.RUnlock()
	if a := x.accounts[account]; a != nil {
		return a.byName[string(stream)]
	}
	return nil
}

// RecordForwarded implements core.StreamLocator.
func (x *SubjectIndex) RecordForwarded(acc *core.Account, subject []byte, size int) core.Throttle {
	if e := x.find(acc.Name(), subject); e != nil && e.throttle.Add(size) {
		return e.throttle
	}
	return nil
}
