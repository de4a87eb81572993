package rpc

import (
	"cmp"
	"hash/maphash"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// RequestDeduplicator remembers for a few seconds which requests this server has accepted, so that the server does not
// execute a request twice. A request can arrive twice if it is repeated, or if another server also received it and
// forwards it later.
type RequestDeduplicator struct {
	mu        sync.Mutex // guards the fields below
	rotatedAt time.Time  // when the current set was started
	// The requests admitted since rotatedAt, and in the period before. A value is zero unless ReadmitAfter has set it.
	current, previous map[RequestKey]time.Time
}

// RequestKey identifies a request by its reply subject, within a scope such as a stream.
type RequestKey struct {
	Reply, Scope string
	// Digest tells apart requests that have the same reply subject by chance. A generated reply subject has only 36 random
	// bits, so at 20,000 requests a second that happens a few times a minute.
	Digest uint64
}

// withoutGatewayPrefix strips the prefix that a gateway may add to the reply subject. The same request has no prefix when
// another server forwards it.
func (k RequestKey) withoutGatewayPrefix() RequestKey {
	k.Reply = k.Reply[len(k.Reply)-len(core.TrimGatewayPrefix([]byte(k.Reply))):]
	return k
}

var digestSeed = maphash.MakeSeed()

// DigestRequest returns the value of RequestKey.Digest for a request.
func DigestRequest(subject string, payload []byte) uint64 {
	return maphash.String(digestSeed, subject) + maphash.Bytes(digestSeed, payload)
}

const (
	// dedupeWindow is the minimum time for which a request is remembered.
	dedupeWindow = 5 * time.Second
	// maxDedupeWindow is used instead of dedupeWindow while requests are delayed in the server's queue; see Admit.
	maxDedupeWindow = time.Minute
)

// Admit reports whether a request should be handled. It returns false for a duplicate: a request whose key was
// already admitted.
//
// A client may reuse one reply subject for many requests, so a repeated reply subject counts as a duplicate in only
// two cases: if a service import generated the subject, or if mayBeDuplicate is true. The caller passes true for a
// request that another server has held back and then forwarded.
//
// The arrived argument is when the request joined this server's queue, or zero if it bypassed the queue. dedupeWindow is
// measured against this time rather than the current time, so that a duplicate is still recognized after a long wait in
// the queue.
func (d *RequestDeduplicator) Admit(k RequestKey, mayBeDuplicate bool, arrived time.Time) bool {
	if k.Reply == "" {
		return true
	}
	k = k.withoutGatewayPrefix()
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if arrived.Sub(d.rotatedAt) > dedupeWindow || now.Sub(d.rotatedAt) > maxDedupeWindow {
		d.rotatedAt, d.previous, d.current = now, d.current, make(map[RequestKey]time.Time)
	}
	readmitAt, seen := d.findLocked(k)
	isDuplicate := seen && (mayBeDuplicate || strings.Contains(k.Reply, protocol.ServiceReplyPrefix))
	if isDuplicate && (readmitAt.IsZero() || cmp.Or(arrived, now).Before(readmitAt)) {
		d.current[k] = readmitAt
		return false
	}
	d.current[k] = time.Time{}
	return true
}

// IsAdmitted reports whether Admit would take a request for a duplicate. Unlike Admit, it does not record the request.
func (d *RequestDeduplicator) IsAdmitted(k RequestKey) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	readmitAt, seen := d.findLocked(k.withoutGatewayPrefix())
	return seen && (readmitAt.IsZero() || time.Now().Before(readmitAt))
}

func (d *RequestDeduplicator) findLocked(k RequestKey) (readmitAt time.Time, seen bool) {
	if readmitAt, seen = d.current[k]; !seen {
		readmitAt, seen = d.previous[k]
	}
	return readmitAt, seen
}

// ReadmitAfter lets Admit accept an admitted request once more, if the request arrives after the given delay from now.
func (d *RequestDeduplicator) ReadmitAfter(k RequestKey, delay time.Duration) {
	if k.Reply == "" {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.current[k.withoutGatewayPrefix()] = time.Now().Add(delay)
}
