package stream

import (
	"encoding/json"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/protocol"
)

// recoverMsgIDs restores the message ids in the duplicate window and the id of the last message. It loads the ids
// saved on disk, and reads the rest from the messages stored since, including removed ones that are still on disk. It
// fails only on a temporary resource shortage (see vfs.IsShortage).
func (s *Stream) recoverMsgIDs(now int64) error {
	s.dedupe.Clear()
	known, isStale, err := s.loadMsgIDs(now)
	s.savedIDsSeq.Store(known)
	if err == nil && known != s.Messages.State().LastSeq {
		if s.dedupe.Window > 0 {
			age := s.dedupe.Window
			if s.dedupe.MaxKept > 0 && known > 0 { // without any saved ids, that could mean reading the whole stream
				age = max(age, s.dedupe.KeptFor)
			}
			err = s.readMsgIDs(known, now-int64(age))
		}
		if err == nil {
			err = s.recoverLastMsgID()
		}
	}
	if err == nil && isStale {
		s.saveMsgIDsOrWarn(s.markMsgIDs(s.Messages.State().LastSeq))
	}
	return err
}

// loadMsgIDs loads the message ids that were saved on disk. It returns the sequence up to which they are complete, and
// whether the files must be written again.
func (s *Stream) loadMsgIDs(now int64) (known uint64, isStale bool, err error) {
	if s.Dir == "" {
		return 0, false, nil
	}
	m, isStale, err := s.readDedupeMeta()
	if err != nil {
		return 0, false, err
	}
	lastSeq := s.Messages.State().LastSeq
	isInline := m.InlineSeq > 0
	maxSeq := lastSeq
	if isInline { // any files are from before that release ran, and have missed its erasures
		m.Seq, m.Last = m.InlineSeq, []byte(m.InlineLast)
		maxSeq = 0
	}
	latest, hasStaleFiles, err := s.idFiles.Load(&s.dedupe, maxSeq, now)
	if err != nil {
		return 0, false, err
	}
	if m.Seq > lastSeq {
		// A stream without messages keeps the file, which shows how many it has lost.
		err := s.skipLostSeqs(m.Seq)
		return 0, s.HasHadMessages(), err
	}
	for _, r := range m.InlineIDs {
		s.dedupe.Restore([]byte(r.ID), r.Seq, r.At, r.TraceID)
	}
	s.dedupe.SetLast(m.Last)
	s.requests.Add(m.Requests...)
	isStale = isStale || hasStaleFiles || isInline
	lacksIDs := latest < m.Latest && now-m.Latest < int64(s.dedupe.Window)
	if lacksIDs || (m.HasNoWindow && s.dedupe.Window > 0) {
		return 0, isStale, nil
	}
	return m.Seq, isStale, nil
}

// readDedupeMeta reads the layout.DedupeFile, and reports whether that is not sealed with the current key. The result
// is empty if the file is missing or damaged. It fails only on a temporary resource shortage.
func (s *Stream) readDedupeMeta() (m dedupeMeta, hasOldKey bool, err error) {
	env := s.Env
	meta, err := metafile.Read(env.FS, s.Dir, layout.DedupeFile)
	if err != nil || meta.Damaged {
		return m, false, vfs.Shortage(err)
	}
	text, err := format.Unseal(env.Cipher, [][]byte{env.Key}, meta.Data)
	hasOldKey = err != nil
	if hasOldKey {
		text, err = format.Unseal(env.Cipher, [][]byte{env.PreviousKey}, meta.Data)
	}
	if err != nil { // it may be from before the store had a key
		text = meta.Data
	}
	if json.Unmarshal(text, &m) != nil {
		m = dedupeMeta{}
	}
	return m, hasOldKey, nil
}

// maxUnsavedSeqs is about the most sequences that a stream assigns between two saves of its message ids.
const maxUnsavedSeqs = dedupeSaveInterval + 10_000_000

// skipLostSeqs keeps a stream whose store has lost all its files from assigning sequences again. It had assigned those
// up to savedSeq when it last saved its message ids. A mirror and a replica get their messages again. [J-67]
func (s *Stream) skipLostSeqs(savedSeq uint64) error {
	cfg := s.Config()
	if s.HasHadMessages() || s.Replicated || cfg.Mirror != nil || cfg.Storage == api.MemoryStorage {
		return nil
	}
	next := savedSeq + maxUnsavedSeqs + 1
	if err := s.Messages.Skip(next); err != nil {
		return err
	}
	if err := s.Messages.Commit(0); err != nil {
		return err
	}
	s.lastSeq, s.lastCommittedSeq = next-1, next-1
	s.Env.Log.Errorf("JetStream stream '%s > %s' has lost its messages, and goes on at sequence %d", s.Env.Account.Name(), s.Name, next)
	return nil
}

// openDuplicateWindow reads the ids of the latest messages if an update has given the stream a duplicate window, as it
// does when a mirror becomes an ordinary stream. old is the configuration before the update. [J-23]
func (s *Stream) openDuplicateWindow(old *api.StreamConfig) {
	if old.Duplicates <= 0 && s.dedupe.Window > 0 {
		s.savedIDsSeq.Store(0)
		s.logFailure(s.readMsgIDs(0, s.clock.ReadStreamTime()-int64(s.dedupe.Window)))
	}
}

// readMsgIDs adds the ids of the messages after the sequence known that were stored at or after the time since.
func (s *Stream) readMsgIDs(known uint64, since int64) error {
	add := func(r *store.Record) {
		s.dedupe.Restore(protocol.HeaderValue(r.Header, "Nats-Msg-Id"), r.Seq, r.Time, headers.TraceID(r.Header))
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
