package monitor

import (
	"slices"
	"strings"
	"sync"
	"time"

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

// closedConnRing is a ring buffer of the most recently closed connections. [M-4]
type closedConnRing struct {
	mu    sync.Mutex
	ring  []*connEntry // once the ring is full, ring[next] is the oldest entry
	next  int          // index in ring to overwrite next
	total uint64       // number of connections added, including those no longer in ring
}

func newClosedConnRing() *closedConnRing { return new(closedConnRing) }

// add records a closed connection. If the list already has maxLen entries, the oldest entry is overwritten.
func (l *closedConnRing) add(c *connEntry, reason protocol.CloseReason, maxLen int) {
	now := time.Now()
	c.Stop, c.Reason = &now, reason.String()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total++
	if maxLen <= 0 {
		return
	}
	if len(l.ring) < maxLen {
		l.ring = append(l.ring, c)
		return
	}
	l.ring[l.next] = c
	l.next = (l.next + 1) % len(l.ring)
}

// all returns every entry. The caller must not change them.
func (l *closedConnRing) all() []*connEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.ring)
}
