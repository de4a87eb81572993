package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/protocol"
)

// checkpoint is the saved progress of a stream's migration, so that a restart continues after the last
// finished block.
type checkpoint struct {
	// Fingerprint is the fingerprint of the nats-server stream that is being copied.
	Fingerprint string    `json:"original"`
	Began       time.Time `json:"began"`
	// BlocksCopied is how many of the original's blocks have been copied.
	BlocksCopied int `json:"copied"`
	// BlocksCompared is how many of the original's blocks have been compared with the copy.
	BlocksCompared int `json:"compared"`
	// NumEqualMessages counts the messages that are equal in the original and the copy.
	NumEqualMessages uint64 `json:"same"`
	// Missing holds the sequences of the messages that the original has but the copy lacks. A later block must mark
	// each of them as deleted, or the comparison fails.
	Missing map[uint64]struct{} `json:"missing,omitempty"`
	Last    uint64              `json:"last"` // the last sequence that the copy must have
	Sources sourcePositions     `json:"sources,omitempty"`
	Damage  lossCounter         `json:"damage,omitzero"`
}

// checkpointInterval is how often the checkpoint is written. The write is skipped while checkpoint.Missing has more
// than maxCheckpointMissing sequences; a restart then resumes the comparison from an older checkpoint.
const (
	checkpointInterval   = 5 * time.Second
	maxCheckpointMissing = 100_000
)

// errStopped is returned when the migration is interrupted, for example because the server is stopping.
var errStopped = errors.New("the server is stopping: the migration resumes at its next start")

// streamImport copies one nats-server stream into a midge stream directory.
type streamImport struct {
	imp      *importer
	original *natsstore.Stream
	config   *api.StreamConfig
	// replicas is the number of replicas that the stream had in nats-server.
	replicas       int
	dir            string // temporary directory of the copy
	store          *file.Store
	checkpoint     checkpoint
	checkpointedAt time.Time
	resumed        bool             // the copy was resumed from the checkpoint of an earlier attempt
	unstoredMsgs   []store.Record   // messages of the current block that are not stored yet
	deletedSeqs    []uint64         // sequences that the current block marks as deleted
	finalState     store.State      // state of the finished copy's store
	logPosition    *layout.Migrated // the replica's log position; nil if it need not wait for other replicas
}

// openStore opens the copy's store. It sets no limits, so that the copy keeps every message of the original until the
// stream is served.
//
// The store is opened as a mirror, because a mirror skips no sequences when it recovers from a crash. Messages that a
// crash has lost can thus be copied again under the same sequences.
func (si *streamImport) openStore() error {
	o := &si.imp.Options
	s, err := file.Open(file.Options{
		FS: o.FS, Dir: path.Join(si.dir, layout.MsgsDir), Sync: file.SyncInterval, Mirror: true, FirstSeq: si.config.FirstSeq,
		Compress: si.config.Compression == api.S2Compression, Cipher: o.Cipher, Key: o.Key, PreviousKey: o.PreviousKey,
	})
	si.store = s
	return err
}

// copyAndCompare copies the remaining blocks, reopens the copy's store, and compares it with the original. It then
// applies the tail of the stream's Raft log, and checks for acknowledged messages that have reappeared.
func (si *streamImport) copyAndCompare() error {
	if err := si.openStore(); err != nil {
		return err
	}
	if err := si.copyContents(); err != nil {
		return errors.Join(err, si.store.Close())
	}
	if err := si.store.Close(); err != nil {
		return err
	}
	if err := si.openStore(); err != nil {
		return err
	}
	err := si.compareWithOriginal()
	if err == nil {
		err = si.applyLogTail()
	}
	if err == nil {
		err = si.handleLeftoverAckedMessages()
	}
	if err != nil {
		return errors.Join(err, si.store.Close())
	}
	si.finalState = si.store.State()
	return si.store.Close()
}

// copyContents copies the messages and the consumers' positions.
func (si *streamImport) copyContents() error {
	have := si.store.State().LastSeq
	if si.checkpoint.BlocksCopied == 0 {
		si.checkpoint.Sources.addFromNATSSourcesFile(si.original)
	}
	note := func(m *store.Record) {
		si.checkpoint.Sources.addFromMessage(m)
		si.checkpoint.Damage.recordIntact(m.Seq)
	}
	err := si.original.Visit(si.checkpoint.BlocksCopied, &natsstore.Visitor{
		Message: func(m *store.Record) error {
			note(m)
			if m.Seq > have {
				si.unstoredMsgs = append(si.unstoredMsgs, si.withTTL(*m))
			}
			return nil
		},
		Dead:    note,
		Damaged: si.checkpoint.Damage.recordLost,
		Deleted: func(seq uint64) error { si.deletedSeqs = append(si.deletedSeqs, seq); return nil },
		Block: func(done int, last uint64, _ int64) error {
			si.checkpoint.Last = max(si.checkpoint.Last, last)
			if err := si.storeBlockMessages(); err != nil {
				return err
			}
			si.checkpoint.BlocksCopied = done
			return si.reportProgressAndCheckpoint()
		},
	})
	if err != nil {
		return err
	}
	// If damage has destroyed the original's last messages, skip their sequences. For a clustered stream, applyLogTail
	// does the skipping later, because the Raft log may still have those messages.
	if si.imp.cluster == nil {
		si.checkpoint.Last = max(si.checkpoint.Last, si.checkpoint.Damage.LastLost)
	}
	if err := si.skipThrough(si.checkpoint.Last); err != nil {
		return err
	}
	if err := si.copyConsumers(); err != nil {
		return err
	}
	return si.writeCheckpoint()
}

// skipThrough raises the copy's last sequence to lastSeq. It does nothing if the sequence is already that high.
func (si *streamImport) skipThrough(lastSeq uint64) error {
	if lastSeq <= si.store.State().LastSeq {
		return nil
	}
	return si.store.Skip(lastSeq + 1)
}

// withTTL returns m with its TTL set from its Nats-TTL header.
func (si *streamImport) withTTL(m store.Record) store.Record {
	if v := protocol.HeaderValue(m.Header, "Nats-TTL"); v != nil {
		m.TTL = headers.StoredTTL(v, si.config.AllowMsgTTL)
	}
	return m
}

// storeBlockMessages stores the messages of a block, and then removes those that the block marks as deleted.
func (si *streamImport) storeBlockMessages() error {
	if len(si.unstoredMsgs) > 0 {
		_, err := si.store.Append(si.unstoredMsgs, false)
		if i := slices.IndexFunc(si.unstoredMsgs, func(r store.Record) bool { return r.Err != nil }); i >= 0 {
			err = fmt.Errorf("a message to %q: %w", si.unstoredMsgs[i].Subject, si.unstoredMsgs[i].Err)
		}
		if err != nil {
			return err
		}
	}
	for _, seq := range si.deletedSeqs {
		if _, err := si.store.Remove(seq, false); err != nil {
			return err
		}
	}
	clear(si.unstoredMsgs)
	si.unstoredMsgs, si.deletedSeqs = si.unstoredMsgs[:0], si.deletedSeqs[:0]
	return si.store.Commit(0)
}

// reportProgressAndCheckpoint reports the progress and periodically writes the checkpoint. If the migration has been
// told to stop, it writes the checkpoint and returns errStopped.
func (si *streamImport) reportProgressAndCheckpoint() error {
	si.imp.showProgress(si.original, 50*(si.checkpoint.BlocksCopied+si.checkpoint.BlocksCompared)/max(si.original.Blocks(), 1))
	stopped := si.imp.isStopRequested()
	if !stopped && time.Since(si.checkpointedAt) < checkpointInterval {
		return nil
	}
	if err := si.writeCheckpoint(); err != nil {
		return err
	}
	if stopped {
		return errStopped
	}
	return nil
}

// writeCheckpoint syncs the copy's store to disk, and then writes the checkpoint.
func (si *streamImport) writeCheckpoint() error {
	si.checkpointedAt = time.Now()
	if len(si.checkpoint.Missing) > maxCheckpointMissing {
		return nil
	}
	if _, err := si.store.Maintain(0); err != nil {
		return err
	}
	if err := si.store.Sync(); err != nil {
		return err
	}
	text, err := json.Marshal(&si.checkpoint)
	if err != nil {
		return err
	}
	return metafile.Write(si.imp.FS, si.dir, checkpointFile, text)
}

var errCopyDiffers = errors.New("the copy differs from the original")

// compareWithOriginal reads the original again and verifies that the copy has the same messages and consumer
// positions.
func (si *streamImport) compareWithOriginal() error {
	m := &si.checkpoint
	if m.Missing == nil {
		m.Missing = make(map[uint64]struct{})
	}
	var rec store.Record
	err := si.original.Visit(m.BlocksCompared, &natsstore.Visitor{
		Message: func(want *store.Record) error {
			switch err := si.store.Load(want.Seq, &rec); {
			case errors.Is(err, store.ErrDeleted), errors.Is(err, store.ErrNotFound):
				m.Missing[want.Seq] = struct{}{}
				return nil
			case err != nil:
				return fmt.Errorf("message %d: %w: %w", want.Seq, errCopyDiffers, err)
			}
			if w := si.withTTL(*want); !w.Equal(&rec) {
				return fmt.Errorf("message %d: %w", want.Seq, errCopyDiffers)
			}
			m.NumEqualMessages++
			return nil
		},
		Deleted: func(seq uint64) error {
			if err := si.store.Load(seq, &rec); err == nil {
				return fmt.Errorf("message %d was deleted: %w", seq, errCopyDiffers)
			}
			delete(m.Missing, seq)
			return nil
		},
		Block: func(done int, _ uint64, _ int64) error {
			m.BlocksCompared = done
			return si.reportProgressAndCheckpoint()
		},
	})
	if err != nil {
		return err
	}
	st := si.store.State()
	hasGaps := len(m.Missing) > 0 || st.Lost.Count > 0
	if hasGaps || m.NumEqualMessages != st.Messages || st.LastSeq != m.Last {
		return fmt.Errorf("%w: %d messages up to %d, %d missing, the copy has %d up to %d",
			errCopyDiffers, m.NumEqualMessages, m.Last, len(m.Missing), st.Messages, st.LastSeq)
	}
	return si.verifyCopiedConsumers()
}
