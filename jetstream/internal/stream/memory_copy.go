package stream

import (
	"errors"
	"fmt"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// copyCommitBytes is how many bytes of messages CopyToFileStore stores between two commits.
const copyCommitBytes = 256 << 10

// CopyToFileStore copies the memory store of a stream that has stopped to a file store in its layout.MemoryDir, which
// the next Open finds. Only a file store can be replicated. [JC-32]
func (s *Stream) CopyToFileStore(identity uint64) error {
	opt := s.fileOptions(s.Config())
	opt.Identity = identity
	opt.Limits = store.Limits{}
	to, err := file.Open(opt)
	if err != nil {
		return err
	}
	err = copyMessages(to, s.Messages)
	if err == nil {
		err = copyConsumerStates(to, s.Messages)
	}
	return errors.Join(err, to.Commit(1), to.Close())
}

func copyMessages(to *file.Store, from store.Stream) error {
	recs, size := make([]store.Record, 1), 0
	for r := &recs[0]; ; {
		_, err := from.Next(nil, r.Seq+1, r)
		if errors.Is(err, store.ErrNotFound) {
			return skipInCopy(to, from.State().LastSeq+1)
		}
		if err == nil {
			err = skipInCopy(to, r.Seq)
		}
		if err == nil {
			_, err = to.Append(recs, false)
		}
		size += int(store.FileMsgBytes(len(r.Subject), len(r.Header), len(r.Payload)))
		if err == nil && size >= copyCommitBytes {
			size = 0
			err = to.Commit(1)
		}
		if err := errors.Join(err, r.Err); err != nil {
			return fmt.Errorf("message %d: %w", r.Seq, err)
		}
	}
}

// skipInCopy makes nextSeq the next sequence, in a new segment if the gap is long.
func skipInCopy(to *file.Store, nextSeq uint64) error {
	gap := nextSeq - min(nextSeq, to.State().LastSeq+1)
	if gap == 0 {
		return nil
	}
	if err := to.Skip(nextSeq); err != nil || gap < file.MaxGap {
		return err
	}
	return errors.Join(to.Commit(1), to.EndSegment())
}

func copyConsumerStates(to, from store.Stream) error {
	for _, name := range from.Consumers() {
		old, err := from.Consumer(name)
		if err != nil {
			return err
		}
		c, err := to.Consumer(name)
		if err != nil {
			return err
		}
		c.Reset(old.State().Clone())
	}
	return nil
}
