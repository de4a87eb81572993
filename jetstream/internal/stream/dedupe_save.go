package stream

// A stream appends its message ids to their files before each checkpoint of its store, and so before the space of their
// messages is freed. It also does so before an erasure, and whenever it writes its layout.DedupeFile. [J-23]

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/internal/msgid"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// dedupeMeta is the content of a layout.DedupeFile. It says that the ids of the messages up to Seq are saved, so that a
// restart does not have to read those messages. [J-74]
type dedupeMeta struct {
	Seq  uint64 `json:"saved_seq,omitempty"`
	Last []byte `json:"last_id,omitempty"` // id of the message at Seq
	// Latest is the result of msgid.Files.Latest. It shows whether files have been lost.
	Latest int64 `json:"latest,omitempty"`
	// Requests are the API requests that a replicated stream's log has recorded.
	Requests []proxy.Record `json:"requests,omitempty"`
	// HasNoWindow is set if the stream had no duplicate window, so that no ids were saved.
	HasNoWindow bool `json:"no_window,omitempty"`

	// Up to 0.6.0, the ids were in this file. These fields are only read.
	InlineSeq  uint64         `json:"seq,omitempty"`
	InlineLast string         `json:"last,omitempty"`
	InlineIDs  []msgid.Record `json:"ids,omitempty"`
}

// dedupeSaveInterval is the number of new messages after which the layout.DedupeFile is written again.
const dedupeSaveInterval = 100_000

// HasHadMessages reports whether the stream has ever assigned a sequence.
func (s *Stream) HasHadMessages() bool {
	return s.Messages.State().LastSeq >= max(s.Config().FirstSeq, 1)
}

// RecordUse makes sure that a stream which has had messages has a layout.DedupeFile, by which their loss is recognized.
// Call it before the stream starts.
func (s *Stream) RecordUse() error {
	if !s.HasHadMessages() || layout.HasDedupeFile(s.Env.FS, s.Dir) {
		return nil
	}
	return s.writeDedupeMeta(new(dedupeMeta))
}

// markMsgIDs returns the argument for saveMsgIDs as of a committed sequence.
func (s *Stream) markMsgIDs(seq uint64) *dedupeMeta {
	m := &dedupeMeta{Seq: seq, Last: bytes.Clone(s.dedupe.Last()), HasNoWindow: s.dedupe.Window <= 0}
	if seq != s.Messages.State().LastSeq {
		m.Last = s.dedupe.FindID(seq)
	}
	return m
}

// saveMsgIDs saves the message ids up to m.Seq, and then m. Any goroutine may call it.
func (s *Stream) saveMsgIDs(m *dedupeMeta) error {
	var durableSeq uint64
	if s.dedupe.NumUnsaved() > 0 {
		if err := s.Messages.Sync(); err != nil {
			return err
		}
		durableSeq = m.Seq
	}
	if err := s.idFiles.Save(&s.dedupe, durableSeq); err != nil {
		return err
	}
	m.Latest = s.idFiles.Latest()
	if err := s.writeDedupeMeta(m); err != nil {
		return err
	}
	s.savedIDsSeq.Store(m.Seq)
	return nil
}

func (s *Stream) saveMsgIDsOrWarn(m *dedupeMeta) { s.warnOfUnsavedIDs(s.saveMsgIDs(m)) }

func (s *Stream) warnOfUnsavedIDs(err error) {
	if err != nil {
		s.Env.Log.Warnf("JetStream stream '%s > %s': save message ids: %v", s.Env.Account.Name(), s.Name, err)
	}
}

// writeDedupeMeta adds the records of API requests to m, and writes it to the stream's directory.
func (s *Stream) writeDedupeMeta(m *dedupeMeta) error {
	env := s.Env
	m.Requests = s.requests.Records()
	text, err := json.Marshal(m)
	if err == nil {
		text, err = format.Seal(env.Cipher, env.Key, text)
	}
	if err != nil {
		return err
	}
	// An earlier generation may have the id of an erased message. A replica syncs, because its Raft log is truncated
	// next, and no message holds the records of requests.
	return metafile.WriteAlone(env.FS, s.Dir, layout.DedupeFile, text, s.Replicated)
}

// saveMsgIDsBeforeCheckpoint is the store's file.Options.BeforeCheckpoint.
func (s *Stream) saveMsgIDsBeforeCheckpoint(lastSeq uint64) error {
	err := s.idFiles.Save(&s.dedupe, lastSeq)
	if err == nil || vfs.IsNoSpace(err) { // the checkpoint may free the space for the next save
		s.logFailure(err)
		return nil
	}
	return fmt.Errorf("save message ids: %w", err)
}

// savesMsgIDsItself reports whether the stream writes its layout.DedupeFile. A replica leaves that to
// StateMachine.Save.
func (s *Stream) savesMsgIDsItself() bool {
	return s.Dir != "" && !s.isReplicated() && s.readOnlyErr.Load() == nil && s.HasHadMessages()
}

// saveInBackground runs save on another goroutine, unless the last one is still running.
func (s *Stream) saveInBackground(save func()) (hasStarted bool) {
	if !s.savingIDs.TryLock() {
		return false
	}
	s.Env.Broker.Go("save message ids", func() {
		defer s.savingIDs.Unlock()
		save()
	})
	return true
}

// awaitSavedMsgIDs waits for what saveInBackground has started, if anything.
func (s *Stream) awaitSavedMsgIDs() {
	s.savingIDs.Lock()
	defer s.savingIDs.Unlock()
}

// saveMsgIDsAfterCommit starts to save the message ids after the stream's next commit.
func (s *Stream) saveMsgIDsAfterCommit() {
	s.AfterTurn(func(err error) {
		if err != nil || !s.savesMsgIDsItself() {
			return
		}
		m := s.markMsgIDs(s.lastSeq)
		if !s.saveInBackground(func() { s.saveMsgIDsOrWarn(m) }) {
			s.maintenance.areIDsDue.Store(true)
		}
	})
}

// saveMsgIDsAtStop saves what has changed since the last save.
func (s *Stream) saveMsgIDsAtStop() {
	s.awaitSavedMsgIDs()
	if s.savesMsgIDsItself() && (s.savedIDsSeq.Load() != s.lastSeq || s.dedupe.NumUnsaved() > 0) {
		s.saveMsgIDsOrWarn(s.markMsgIDs(s.lastSeq))
	}
}

// eraseSavedMsgIDs carries out an erasure in the files of the message ids. A replica saves its ids anyway before it
// erases from its journal.
func (s *Stream) eraseSavedMsgIDs() {
	if s.Dir == "" || s.isReplicated() {
		return
	}
	s.awaitSavedMsgIDs()
	if err := s.saveMsgIDs(s.markMsgIDs(s.lastCommittedSeq)); err != nil {
		// On a full disk, the message is erased all the same.
		s.logFailure(errors.Join(err, s.idFiles.Save(&s.dedupe, 0), s.writeDedupeMeta(new(dedupeMeta))))
		s.savedIDsSeq.Store(0)
		s.maintenance.areIDsDue.Store(true)
	}
}

// maintainMsgIDs frees the memory and the files of the ids that have expired, also if nothing is published, and
// requests a save if one is due.
func (s *Stream) maintainMsgIDs() {
	c := &s.maintenance
	hasExpiredFile := s.idFiles.HasExpiredFile(&s.dedupe)
	if s.busy.TryLock() { // which also shows that the stream has not stopped
		if s.haltErr == nil {
			s.limitAgeOfKeptIDs()
			s.dedupe.Expire(s.clock.ReadStreamTime())
		}
		if hasExpiredFile && s.haltErr == nil {
			s.saveInBackground(func() { s.logFailure(s.idFiles.Save(&s.dedupe, 0)) })
		}
		s.busy.Unlock()
	}
	if s.Dir == "" || s.groupEvents != nil || s.Memory != nil {
		return
	}
	// The first save comes early, because its file shows that the stream has had messages.
	lastSeq, savedSeq := s.Messages.State().LastSeq, max(s.savedIDsSeq.Load(), c.requestedIDsSeq)
	if c.areIDsDue.Swap(false) || (savedSeq == 0 && s.HasHadMessages()) || lastSeq > savedSeq+dedupeSaveInterval {
		c.requestedIDsSeq = lastSeq
		s.inbox.push(inboxItem{kind: itemCall, call: s.saveMsgIDsAfterCommit})
	}
}
