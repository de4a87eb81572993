package stream

// In a cluster, a memory stream has a directory, of which only the configurations reach the disk (layout.MemoryDir).
// This file has what lets such a stream go on once its messages are lost. [J-76] [JC-59]

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/base/longlock"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// numReservedSeqs is how many sequences a memory stream reserves at a time. It reserves more when half are used, which
// leaves the disk seconds for a write that no publish waits for. Only the first one does; see ensureSeqsReserved.
const numReservedSeqs = 1 << 23

// memoryMeta is the content of a layout.MemoryFile.
type memoryMeta struct {
	// Index is a log index as of which the directory has the configurations. It is 1 for an unreplicated stream, and 0
	// while they are incomplete. After all replicas have restarted, the one with the highest goes on.
	Index uint64 `json:"index"`
	// ReservedSeq is at least the last sequence. If a sequence were used again, consumers, mirrors and watchers that
	// have passed it would skip the new message.
	ReservedSeq uint64 `json:"reserved_seq"`
}

// Memory is what a memory stream keeps for as long as its server runs, also while the stream is reopened.
type Memory struct {
	// Env is the environment for the stream. Its file system keeps the messages off the disk.
	Env *Env

	dir  *layout.MemoryDir
	path string

	// lostSeq is the ReservedSeq of messages that this server has lost, or 0 if it has regained them.
	lostSeq atomic.Uint64

	indexBeforeSnapshot uint64 // owned by the stream's goroutine
	// coveredSeq is the ReservedSeq of the last write.
	coveredSeq atomic.Uint64

	mu     sync.Mutex // guards latest
	latest memoryMeta

	writeMu longlock.Mutex // guards written
	written *memoryMeta    // nil if there is no file
}

// OpenMemory returns the Memory for the memory stream in dir.
func OpenMemory(env *Env, dir string) (*Memory, error) {
	files, err := layout.OpenMemoryDir(env.FS, dir)
	if err != nil {
		return nil, err
	}
	m := &Memory{dir: files, path: dir}
	stored, err := metafile.Read(env.FS, dir, layout.MemoryFile)
	if err == nil {
		err = json.Unmarshal(stored.Data, &m.latest)
		m.written = new(m.latest)
	}
	if err != nil && !errors.Is(err, vfs.ErrNotExist) {
		return nil, fmt.Errorf("read %s.meta: %w", layout.MemoryFile, err)
	}
	m.lostSeq.Store(m.latest.ReservedSeq)
	m.coveredSeq.Store(m.latest.ReservedSeq)
	m.Env = new(*env)
	m.Env.FS = files.WithKeys()
	m.Env.Redo = nil
	m.Env.SyncAlways = false
	return m, nil
}

func (m *Memory) load() memoryMeta {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.latest
}

func (m *Memory) store(meta memoryMeta) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latest = meta
}

// write writes the file, unless it is up to date.
func (m *Memory) write() error {
	m.writeMu.Lock()
	defer m.writeMu.Unlock()
	meta := m.load()
	if m.written != nil && *m.written == meta {
		return nil
	}
	text, err := json.Marshal(meta)
	if err == nil {
		err = metafile.Write(m.dir, m.path, layout.MemoryFile, text)
	}
	if err == nil {
		m.written = &meta
	}
	m.coveredSeq.Store(meta.ReservedSeq) // after a failure too, because a memory stream must not need a working disk
	return err
}

// DurableIndex returns the log index as of which a memory stream's configurations are on disk. Any goroutine may call
// it.
func (s *Stream) DurableIndex() uint64 { return s.Memory.load().Index }

// LeaveDisk writes the layout.MemoryFile of a memory stream, and removes from the disk the messages that an earlier
// store format has put there. Call it before the stream starts.
func (s *Stream) LeaveDisk() error {
	m := s.Memory
	if m == nil {
		return nil
	}
	if err := s.saveMemoryMeta(s.Messages.State().Applied); err != nil {
		return err
	}
	return m.dir.ClearDisk()
}

// describeMemory returns the content of the layout.MemoryFile as of a committed index. It reports whether that reserves
// more sequences. A mirror reserves none, because it gets the same messages again.
func (s *Stream) describeMemory(index, lastSeq uint64) (meta memoryMeta, reservesMore bool) {
	meta = s.Memory.load()
	meta.Index = max(meta.Index, index)
	if !s.Replicated {
		meta.Index = 1
	}
	isUsed := lastSeq >= max(s.Config().FirstSeq, 1) && s.Config().Mirror == nil
	reservesMore = isUsed && lastSeq+numReservedSeqs/2 > meta.ReservedSeq
	if reservesMore {
		meta.ReservedSeq = lastSeq + numReservedSeqs
	}
	return meta, reservesMore
}

// saveMemoryMeta records that a memory stream's directory has the configurations as of a committed index.
func (s *Stream) saveMemoryMeta(index uint64) error {
	m := s.Memory
	if m == nil {
		return nil
	}
	meta, _ := s.describeMemory(index, s.Messages.State().LastSeq)
	m.store(meta)
	return m.write()
}

// reserveSeqs lets a memory stream reserve more sequences in the background, if that is due.
func (s *Stream) reserveSeqs(committedIndex, lastSeq uint64) {
	m := s.Memory
	if m == nil {
		return
	}
	if meta, isDue := s.describeMemory(committedIndex, lastSeq); isDue {
		m.store(meta)
		s.Env.Broker.Go("reserve sequences", s.writeReservation)
	}
}

// ensureSeqsReserved is called before a commit, and waits for the disk if the commit has sequences that are not
// reserved there. That is so for a stream's first message, and after a skip.
//
// The index is that of the entry to come. Otherwise a replica that lacks the reservation could seem as complete after a
// restart.
func (s *Stream) ensureSeqsReserved() {
	m := s.Memory
	if m == nil || s.lastSeq <= m.coveredSeq.Load() {
		return
	}
	if meta, _ := s.describeMemory(s.index+1, s.lastSeq); meta.ReservedSeq >= s.lastSeq {
		m.store(meta)
		s.writeReservation()
	}
}

// writeReservation writes what reserveSeqs has reserved, if that is still to do. Any goroutine may call it.
func (s *Stream) writeReservation() {
	m := s.Memory
	if m != nil && m.load().ReservedSeq > 0 {
		s.logFailure(m.write()) // the next maintenance tries again
	}
}

// ReleaseSeqs ends the writes for a memory stream that has stopped. An unreplicated one gives up the sequences that it
// has not used, whereas the other replicas of a replicated one may go on.
func (s *Stream) ReleaseSeqs() {
	m := s.Memory
	if m == nil {
		return
	}
	meta := m.load()
	if lastSeq := s.Messages.State().LastSeq; !s.Replicated && lastSeq >= m.lostSeq.Load() {
		meta.ReservedSeq = min(meta.ReservedSeq, lastSeq)
		m.store(meta)
	}
	s.writeReservation()
	m.writeMu.Lock()
	defer m.writeMu.Unlock()
	m.written = &meta // even after a failure, no later write may bring back a directory that is being removed
}

// NoteNothingLost records that the replica has regained all committed messages, so that it skips no sequences when it
// leads.
func (m *Memory) NoteNothingLost() { m.lostSeq.Store(0) }

// beginMemorySnapshot records that a memory stream is incomplete, until endMemorySnapshot.
func (s *Stream) beginMemorySnapshot() error {
	m := s.Memory
	if m == nil {
		return nil
	}
	meta := m.load()
	m.indexBeforeSnapshot = max(m.indexBeforeSnapshot, meta.Index)
	m.lostSeq.Store(meta.ReservedSeq)
	m.store(memoryMeta{ReservedSeq: meta.ReservedSeq})
	return m.write()
}

// resumeMemoryMeta is called when the configurations of a snapshot are installed. The snapshot's own index must wait
// for the messages, which tell the sequences to reserve.
func (s *Stream) resumeMemoryMeta() error {
	if s.Memory == nil {
		return nil
	}
	return s.saveMemoryMeta(max(s.Memory.indexBeforeSnapshot, 1))
}

// endMemorySnapshot is called when the snapshot at index is installed. One without messages may come from a leader that
// has lost them too, and has yet to skip their sequences.
func (s *Stream) endMemorySnapshot(index uint64) error {
	if m := s.Memory; m != nil && s.HasHadMessages() {
		m.NoteNothingLost()
	}
	return s.saveMemoryMeta(index)
}
