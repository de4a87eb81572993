package stream

// This file is on the hot path of message handling.

import (
	"encoding/json"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file/format"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/protocol"
)

// findDuplicate returns the sequence of the message that was already stored under id, if any.
func (in *ingester) findDuplicate(id []byte) (uint64, bool) {
	s := in.stream
	s.dedupe.expire(s.clock.Now())
	if _, ok := s.dedupe.findSeq(id, s.clock.Now()); !ok {
		return 0, false
	}
	// The original message may still be queued for the store. Append it now, so that it has its final sequence.
	in.appendAccepted()
	return s.dedupe.findSeq(id, s.clock.Now())
}

// dedupeSaveInterval is the number of new messages after which the message ids are saved to disk again.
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
	return s.writeMsgIDs(new(savedMsgIDs))
}

// saveMsgIDs starts to save the message ids of the duplicate window to disk, unless the last save is still running.
// Only the copy is made on the stream's goroutine.
func (s *Stream) saveMsgIDs() {
	if s.Dir == "" || s.readOnlyErr.Load() != nil {
		return
	}
	// A replicated stream saves its ids in StateMachine.Save instead.
	if s.savedIDsSeq.Load() == s.lastSeq || s.isReplicated() || !s.HasHadMessages() {
		return
	}
	if !s.savingIDs.TryLock() {
		return
	}
	s.dedupe.expire(s.clock.Now())
	m := savedMsgIDs{Seq: s.lastSeq, Last: s.dedupe.lastID, IDs: s.dedupe.allRecords(), HasNoWindow: s.dedupe.window <= 0}
	s.Env.Broker.Go("save message ids", func() {
		defer s.savingIDs.Unlock()
		if err := s.writeMsgIDs(&m); err != nil {
			s.Env.Log.Warnf("JetStream stream '%s > %s': save message ids: %v", s.Env.Account.Name(), s.Name, err)
			return
		}
		s.savedIDsSeq.Store(m.Seq)
	})
}

// awaitSavedMsgIDs waits for the save that saveMsgIDs has started, if any.
func (s *Stream) awaitSavedMsgIDs() {
	s.savingIDs.Lock()
	defer s.savingIDs.Unlock()
}

// writeMsgIDs encodes and encrypts message ids and the records of API requests, and writes them to the stream's
// directory.
func (s *Stream) writeMsgIDs(m *savedMsgIDs) error {
	o := s.Env
	m.Requests = s.requests.Records()
	text, err := json.Marshal(m)
	if err == nil {
		text, err = format.Seal(o.Cipher, o.Key, text)
	}
	if err != nil {
		return err
	}
	if s.Replicated { // its Raft log is truncated next, and no message holds the records of requests
		return metafile.Write(o.FS, s.Dir, layout.DedupeFile, text)
	}
	return metafile.WriteUnsynced(o.FS, s.Dir, layout.DedupeFile, text)
}

// saveMsgIDsAfterCommit calls saveMsgIDs after the stream's next commit. Saving earlier would be unsafe, because an
// uncommitted message can be rolled back. Its saved id would then refer to another message after a restart.
func (s *Stream) saveMsgIDsAfterCommit() {
	s.AfterTurn(func(err error) {
		if err == nil {
			s.saveMsgIDs()
		}
	})
}

// loadMsgIDs loads the message ids that were saved on disk. It returns the last sequence that they cover, or 0 if the
// file is missing, damaged, ahead of the store, or older than the duplicate window itself.
func (s *Stream) loadMsgIDs() (uint64, error) {
	if s.Dir == "" {
		return 0, nil
	}
	o := s.Env
	meta, err := metafile.Read(o.FS, s.Dir, layout.DedupeFile)
	if err != nil || meta.Damaged {
		// Return an error only for a temporary resource shortage. After any other failure the caller recovers the ids
		// from the messages.
		return 0, vfs.Shortage(err)
	}
	var m savedMsgIDs
	text, err := format.Unseal(o.Cipher, [][]byte{o.Key, o.PreviousKey}, meta.Data)
	if err != nil || json.Unmarshal(text, &m) != nil || m.Seq > s.Messages.State().LastSeq {
		return 0, nil //nolint:nilerr // they are recovered from the messages
	}
	for _, r := range m.IDs {
		s.dedupe.add(r.ID, r.Seq, r.At)
	}
	s.dedupe.lastID = m.Last
	s.requests.Add(m.Requests...)
	if m.HasNoWindow && s.dedupe.window > 0 {
		return 0, nil
	}
	return m.Seq, nil
}

// recoverMsgIDs restores the message ids in the duplicate window and the id of the last message. It loads the ids
// saved on disk, and reads the rest from the messages stored since, including removed ones that are still on disk. It
// fails only on a temporary resource shortage (see vfs.IsShortage).
func (s *Stream) recoverMsgIDs(now int64) error {
	s.dedupe = msgIDs{window: s.Config().Duplicates}
	known, err := s.loadMsgIDs()
	s.savedIDsSeq.Store(known)
	state := s.Messages.State()
	if err != nil || known == state.LastSeq {
		return err
	}
	last, err := s.lastMsgID()
	s.dedupe.lastID = last
	if err != nil || s.dedupe.window <= 0 {
		return err
	}
	if err := s.readMsgIDs(known, now-int64(s.dedupe.window)); err != nil {
		return err
	}
	if last == "" {
		s.dedupe.lastID = s.dedupe.findID(state.LastSeq)
	}
	return nil
}

// openDuplicateWindow reads the ids of the latest messages if an update has given the stream a duplicate window, as it
// does when a mirror becomes an ordinary stream. old is the configuration before the update. [J-23]
func (s *Stream) openDuplicateWindow(old *api.StreamConfig) {
	if old.Duplicates <= 0 && s.dedupe.window > 0 {
		s.savedIDsSeq.Store(0)
		s.logFailure(s.readMsgIDs(0, s.clock.ReadStreamTime()-int64(s.dedupe.window)))
	}
}

// readMsgIDs adds the ids of the messages after the sequence known that were stored at or after the time since.
func (s *Stream) readMsgIDs(known uint64, since int64) error {
	add := func(r *store.Record) {
		s.dedupe.add(string(protocol.HeaderValue(r.Header, "Nats-Msg-Id")), r.Seq, r.Time)
	}
	addRemovedBefore := func(end uint64) {
		if f := s.FileStore(); f != nil && known+1 < end {
			f.EachRemoved(known+1, end, since, add)
		}
		known = end
	}
	lastSeq := s.Messages.State().LastSeq
	for seq := max(known+1, s.Messages.SeqByTime(since)); seq <= lastSeq; seq++ {
		at, err := s.Messages.Next(nil, seq, &s.scratch)
		if vfs.IsShortage(err) {
			return err
		}
		if err != nil && at == 0 {
			break
		}
		seq = at
		addRemovedBefore(seq)
		if err == nil {
			add(&s.scratch)
		}
	}
	addRemovedBefore(lastSeq + 1)
	return nil
}

// rollBackMsgIDs resets the stream's last sequence to seq after a rollback, and forgets the ids of the later messages.
func (s *Stream) rollBackMsgIDs(seq uint64) {
	before := s.lastSeq
	s.lastSeq = seq
	s.dedupe.removeAfter(s.lastSeq)
	if s.lastSeq == before {
		return
	}
	// Restore the id of the message that is now the last. A read error is ignored, because the duplicate window may
	// still have the id.
	s.dedupe.lastID, _ = s.lastMsgID()
	// Prefer the id in the duplicate window, because the message itself may have been removed.
	if id := s.dedupe.findID(s.lastSeq); id != "" {
		s.dedupe.lastID = id
	}
}

// lastMsgID returns the id of the last message, or "" if that message has no id or was removed. It fails only on a
// temporary resource shortage.
func (s *Stream) lastMsgID() (string, error) {
	if err := s.Messages.Load(s.Messages.State().LastSeq, &s.scratch); err != nil {
		return "", vfs.Shortage(err)
	}
	return string(protocol.HeaderValue(s.scratch.Header, "Nats-Msg-Id")), nil
}

// resetToStoredState resets the stream's in-memory state to match its store after a failed commit was rolled back. The
// argument is the last sequence that survived the rollback.
func (s *Stream) resetToStoredState(last uint64) {
	s.ingester.forgetAccepted()
	s.remover.forgetRemovals()
	s.remover.losses.rollBack(last)
	s.rollBackMsgIDs(last)
	s.scheduleIndex.rollBack(last)
	if s.scheduler.hasChanged {
		s.scheduler.reload()
	}
	s.expirer.resetBounds()
	for _, c := range s.consumers {
		c.ResetToStoredState()
		c.CorrectAckWaits()
	}
	s.clock.SetTimerIfEarlier(&s.expirer.timer, s.clock.Now()+int64(minExpiryInterval))
}
