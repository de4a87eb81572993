package monitor

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/protocol"
)

// The limits of the record of a closed connection. Its texts are truncated to redact.MaxNameBytes.
const (
	maxClosedConnSubs     = 20
	maxClosedConnTags     = 16
	maxClosedConnCerts    = 4
	maxClosedConnJWTBytes = 4096
)

// truncate cuts everything in ci whose size the peer chose, because even a refused peer leaves a record.
func (ci *connEntry) truncate() {
	keep := func(texts ...*string) {
		for _, text := range texts {
			*text = strings.Clone(redact.Truncate(*text)) // even a short text may be part of a long one
		}
	}
	keep(&ci.Name, &ci.AuthorizedUser, &ci.MQTTClient)
	if len(ci.JWT) > maxClosedConnJWTBytes {
		ci.JWT = ""
	}
	ci.SubsDetail = cloneAtMost(ci.SubsDetail, maxClosedConnSubs)
	for i := range ci.SubsDetail {
		s := &ci.SubsDetail[i]
		keep(&s.Subject, &s.Queue, &s.Sid)
	}
	ci.Tags = cloneAtMost(ci.Tags, maxClosedConnTags)
	for i := range ci.Tags {
		keep(&ci.Tags[i])
	}
	ci.TLSPeerCerts = cloneAtMost(ci.TLSPeerCerts, maxClosedConnCerts)
	for _, cert := range ci.TLSPeerCerts {
		keep(&cert.Subject)
	}
}

func cloneAtMost[S ~[]E, E any](list S, n int) S { return slices.Clone(list[:min(len(list), n)]) }

// size returns the memory of the record of a closed connection.
func (ci *connEntry) size() int64 {
	const entryBytes, elementBytes, certBytes = 768, 128, 512
	n := entryBytes + len(ci.Name) + len(ci.Lang) + len(ci.Version) + len(ci.AuthorizedUser) + len(ci.MQTTClient) + len(ci.JWT)
	for _, s := range ci.SubsDetail {
		n += elementBytes + len(s.Subject) + len(s.Queue) + len(s.Sid)
	}
	for _, tag := range ci.Tags {
		n += elementBytes + len(tag)
	}
	return int64(n + len(ci.TLSPeerCerts)*certBytes)
}

// closedConnList has the most recently closed connections. [M-4]
type closedConnList struct {
	mu      sync.Mutex
	entries []*connEntry // the oldest first
	bytes   int64
	charge  memlimit.Records
}

func newClosedConnList() *closedConnList {
	l := new(closedConnList)
	l.charge.Shed = func(keepBytes int64) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.trimLocked(len(l.entries), keepBytes)
	}
	return l
}

// add records a closed connection, and forgets the oldest beyond maxLen.
func (l *closedConnList) add(c *connEntry, reason protocol.CloseReason, maxLen int) {
	if maxLen <= 0 {
		return
	}
	now := time.Now()
	c.Stop, c.Reason = &now, reason.String()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, c)
	l.bytes += c.size()
	l.trimLocked(maxLen, l.bytes)
}

func (l *closedConnList) trimLocked(maxLen int, maxBytes int64) {
	for len(l.entries) > maxLen || l.bytes > maxBytes {
		l.bytes -= l.entries[0].size()
		l.entries[0] = nil
		l.entries = l.entries[1:]
	}
	l.charge.Set(l.bytes)
}

// close takes the list out of the memory budget, which would keep it alive.
func (l *closedConnList) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.charge.Close()
}

// all returns every entry. The caller must not change them.
func (l *closedConnList) all() []*connEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.entries)
}
