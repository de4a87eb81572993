package stream

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/advisory"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Messages that are not read for years can be damaged unnoticed, until the other copies are lost
// too. So the server periodically reads all messages on disk, and reports damage as it does for any
// other read. [J-66] [J-129]

const (
	scrubEvery = 7 * 24 * time.Hour // from the end of one pass to the next
	scrubDelay = time.Hour          // after the start
)

// ScrubBytes is how much is read per upkeep tick, over all streams.
const ScrubBytes = 1 << 20

// scrub is the progress of a stream's scrub. It is owned by upkeep.
type scrub struct {
	due      time.Time // the next pass, zero before the first tick
	next     uint64    // sequence
	reported int       // lost messages already reported
	seen     time.Time // when more were found, which other copies may still heal
	last     store.Record
}

// Scrub continues the scrub for about budget bytes and returns how many it read.
func (s *Stream) Scrub(budget int) int {
	c, now := &s.scrubbing, time.Now()
	if c.due.IsZero() {
		c.due = now.Add(scrubDelay)
	}
	if s.Dir == "" || now.Before(c.due) || s.failed.Load() != nil {
		return 0
	}
	read := 0
	for read < budget {
		seq, err := s.Messages.Next(nil, c.next, &c.last)
		if err != nil && !errors.Is(err, store.ErrLost) {
			if !errors.Is(err, store.ErrNotFound) {
				s.noteUpkeep(err)
			}
			*c = scrub{due: now.Add(scrubEvery), reported: c.reported}
			break
		}
		read += len(c.last.Subject) + len(c.last.Header) + len(c.last.Payload) + 1
		c.next = seq + 1
	}
	return read
}

// healPatience is how long other copies have to replace what is damaged in one.
const healPatience = 10 * time.Second

// ReportLost logs the messages that were found to be damaged since the last call.
func (s *Stream) ReportLost() {
	lost, c := s.Messages.State().Lost, &s.scrubbing
	if int(lost.Count) <= c.reported {
		c.reported, c.seen = int(lost.Count), time.Time{}
		return
	}
	if c.seen.IsZero() {
		c.seen = time.Now()
	}
	if s.Copied && time.Since(c.seen) < healPatience {
		return
	}
	c.reported = int(lost.Count)
	s.Env.Log.Errorf("JetStream stream '%s > %s' has lost %d messages to damage on disk: %v", s.Env.Account.Name(), s.Name, lost.Count, lost.Seqs)
	s.inbox.push(item{kind: itemCall, call: func() {
		s.Advise(advisory.Prefix+"STREAM.MESSAGES_LOST."+s.Name, "advisory.v1.stream_messages_lost", func(ev advisory.Event) any {
			return &advisory.LostEvent{Event: ev, Stream: s.Name, Lost: &api.Lost{Msgs: lost.Seqs, Bytes: lost.Bytes}}
		})
	}})
}

// maintainBytes is how much one stream may compact per upkeep tick.
const maintainBytes = 4 << 20

// Sync syncs what has been acknowledged.
func (s *Stream) Sync() { s.noteUpkeep(s.Messages.Sync()) }

// Maintain frees memory and runs the store's deferred work.
func (s *Stream) Maintain() {
	s.shrink()
	_, err := s.Messages.Maintain(maintainBytes)
	s.noteUpkeep(err)
	if s.events == nil && s.Messages.State().LastSeq > s.savedIDs.Load()+dedupeEvery { // copies have Mark
		s.inbox.push(item{kind: itemCall, call: s.saveDedupeLater})
	}
}

// noteUpkeep makes the stream read only after an error in background work. A full disk and a lack
// of file descriptors do not count, since both may pass. [J-70]
func (s *Stream) noteUpkeep(err error) {
	if err != nil && !errors.Is(err, store.ErrClosed) && !errors.Is(err, store.ErrFull) && !vfs.Short(err) && !s.stopping.Load() {
		s.fail(err)
	}
}

// logFailure logs an error that has no caller to return to.
func (s *Stream) logFailure(err error) {
	if err != nil {
		s.Env.Log.Debugf("JetStream stream '%s > %s': %v", s.Env.Account.Name(), s.Name, err)
	}
}
