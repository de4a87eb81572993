package stream

// This file is on the hot path of message handling.

import (
	"errors"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/bufpool"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	// maxInlineReadTime is how long a read on a client's goroutine may take. A slower read has probably waited for the
	// disk.
	maxInlineReadTime = time.Millisecond
	// inlineReadBackoff is how many times the duration of a slow read passes before the stream tries another inline
	// read.
	inlineReadBackoff = 10
	// maxDelegatedBytes is the size of the largest response that waits for the end of the client's batch. Larger ones
	// would pile up in its outbound buffer.
	maxDelegatedBytes = 8 << 10
)

// inlineReadBuffers holds the memory that TryServeLast reuses.
type inlineReadBuffers struct {
	record store.Record
	header []byte
}

var inlineReadPool = sync.Pool{New: func() any { return new(inlineReadBuffers) }}

// TryServeLast serves the direct get m for the last message on subj, which is what a key-value get sends. It runs on
// the goroutine of the client whose publisher is p, so the responses to one read share a socket write.
//
// It sends nothing and returns false if the get needs a worker: if it has options, or would have to wait for a replica,
// a commit or the disk.
func (s *Stream) TryServeLast(p *core.Publisher, m *core.Msg, subj []byte) bool {
	start := time.Since(s.constructedAt)
	installs := s.SnapshotInstallCount()
	at := m.MinReadPosition()
	isPlainGet := m.Size() <= 0 && m.Trace == nil && subject.ValidLiteral(subj)
	if !isPlainGet || int64(start) < s.inlineReadsResumeAt.Load() {
		return false
	}
	if at != (core.StreamPosition{}) && !s.HasReached(at) {
		return false
	}
	b := inlineReadPool.Get().(*inlineReadBuffers)
	defer b.release()
	err := s.loadLastLocally(subj, &b.record)
	if took := time.Since(s.constructedAt) - start; took > maxInlineReadTime {
		s.inlineReadsResumeAt.Store(int64(start + inlineReadBackoff*took))
	}
	var payload []byte
	switch {
	case !s.isStoreCommitted() || s.isRelocated.Load() || installs != s.SnapshotInstallCount():
		return false
	case err == nil:
		b.header, payload = appendStoredHeader(b.header[:0], s.Name, &b.record), b.record.Payload
	case errors.Is(err, store.ErrNotFound):
		b.header = append(b.header[:0], statusHeader(statusNotFound)...)
	default:
		return false
	}
	responder := s.Env.Broker.BorrowPublisher()
	if len(payload) <= maxDelegatedBytes {
		responder.DelegateFlush(p)
	}
	responder.PublishToUserSubject(s.Env.Account, m.Reply, nil, nil, b.header, payload)
	s.Env.Broker.ReturnPublisher(responder)
	return true
}

func (s *Stream) loadLastLocally(subj []byte, into *store.Record) error {
	if f := s.FileStore(); f != nil {
		return f.LoadLastLocally(subj, into)
	}
	return s.Messages.LastFor(string(subj), 0, into)
}

func (b *inlineReadBuffers) release() {
	b.record.Release()
	b.header = bufpool.Trim(b.header)
	inlineReadPool.Put(b)
}
