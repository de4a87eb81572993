package stream

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/rate"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// The record of a message's end must outlast what it describes. A replicated stream puts it into the entry that commits
// the end, and each replica keeps a copy in its history. Another stream commits only after the history has written the
// record. [I-32]

const (
	// endsVersion begins such records in a log entry, where they pass for outcomes of a version that others ignore.
	endsVersion = 2
	// maxUnsavedEnds limits the records that wait for room in an entry. The leader alone keeps further ones.
	maxUnsavedEnds = 1024

	// A stream waits for the history for at most maxHistoryWait at once, and for a twentieth of its time.
	maxHistoryWait   = 250 * time.Millisecond
	historyWaitShare = 20
)

// unsavedEnds has the records since the last commit.
type unsavedEnds struct {
	list      []drops.Entry
	waits     rate.Bucket
	deletedAt atomic.Pointer[time.Time] // see SetDeletionTime
}

// recordEnd is like Account.RecordDropsOn, for the end of messages of which no publisher is told. It reports whether
// the history has taken the record.
func (s *Stream) recordEnd(subj []byte, r drops.Reason, n int64, describe func() drops.Record) (isKept bool) {
	s.Env.Account.RecordDropsOn(subj, r, n, func() drops.Record {
		x := describe()
		x.Time = s.timeOfEnd()
		isKept = true
		if len(s.ends.list) < maxUnsavedEnds {
			s.queueEnd(len(s.ends.list), r, x)
		} else if s.isReplicated() && x.TraceID != "" {
			s.recordUnlisted()
		}
		return x
	})
	return isKept
}

// SetDeletionTime tells the stream when the meta group has deleted it. Its last records get that time, so that a purge
// of the account covers them even if this server has yet to learn of it. Any goroutine may call it. [I-35]
func (s *Stream) SetDeletionTime(at time.Time) { s.ends.deletedAt.Store(&at) }

func (s *Stream) timeOfEnd() time.Time {
	if at := s.ends.deletedAt.Load(); at != nil {
		return at.UTC()
	}
	return time.Now().UTC()
}

// recordSummary adds a record that stands for many. The history never declines it, and it is saved before the others.
func (s *Stream) recordSummary(r drops.Reason, x drops.Record) {
	x.Time = s.timeOfEnd()
	x.IsInMemory = s.Config().Storage == api.MemoryStorage
	s.Env.Account.KeepSummary(r, x)
	s.ends.list = s.ends.list[:min(len(s.ends.list), maxUnsavedEnds)]
	s.queueEnd(0, r, x)
}

func (s *Stream) queueEnd(at int, r drops.Reason, x drops.Record) {
	if s.IsLeader() {
		s.ends.list = slices.Insert(s.ends.list, at, drops.NewCopy(r, x, s.Env.Account.Name(), s.Env.Broker.DescribeServer().Name))
		s.scheduleEnds()
	}
}

func (s *Stream) scheduleEnds() {
	if len(s.ends.list) > 0 && s.isReplicated() {
		s.clock.Real.SetTimerIfEarlier(&s.lazyCommitTimer, s.clock.Real.Now()+int64(lazyCommitDelay))
	}
}

// saveEnds precedes each commit.
func (s *Stream) saveEnds() {
	if len(s.ends.list) == 0 || !s.HasRoomForChanges() {
		return
	}
	switch isForDisk := s.Config().Storage == api.FileStorage || s.ends.list[0].LostIf == drops.IfRestarted; {
	case s.isReplicated():
		s.stageEnds()
		return
	case isForDisk && s.ends.waits.Level(mono.Now()) < historyWaitShare*maxHistoryWait:
		began := mono.Now()
		s.Env.Broker.History().AwaitWrites(maxHistoryWait)
		s.ends.waits.Add(began, historyWaitShare*mono.Now().Sub(began))
	}
	s.ends.list = nil
}

// stageEnds adds records to the next entry as lines of JSON: about one byte for each change that it has room for.
// [JC-191]
func (s *Stream) stageEnds() {
	text := bytes.NewBuffer([]byte{endsVersion})
	for len(s.ends.list) > 0 && text.Len()+s.numStateChanges <= cmp.Or(s.Env.maxStateChanges, maxStateChanges) {
		_ = json.NewEncoder(text).Encode(&s.ends.list[0]) // a record always encodes, and a Buffer takes everything
		s.ends.list = s.ends.list[1:]
	}
	if len(s.ends.list) == 0 {
		s.ends.list = nil
	}
	s.metadataChanges = append(s.metadataChanges, metadataChange{Kind: metadataOutcomes, Outcomes: text.Bytes()})
}

func hasEnds(outcomes []byte) bool { return len(outcomes) > 0 && outcomes[0] == endsVersion }

// keepEnds takes the records from a committed log entry. The server that has made them has them already, unless it was
// killed since.
func (s *Stream) keepEnds(text []byte, isReplayed bool) {
	for line := range bytes.Lines(text[1:]) {
		var e drops.Entry
		if json.Unmarshal(line, &e) == nil && (isReplayed || e.Server != s.Env.Broker.DescribeServer().Name) {
			e.IsInMemory = s.Config().Storage == api.MemoryStorage
			s.Env.Broker.History().KeepCopy(s.Env.Account.Name(), e)
		}
	}
}
