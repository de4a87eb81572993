package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/jetstream/store/metafile"
	"github.com/midge-nats/midge/protocol"
)

// copyMark is the saved progress of a stream that is being taken over, so that a restart continues
// after the last finished block.
type copyMark struct {
	// Original is the fingerprint of the original that is copied.
	Original string    `json:"original"`
	Began    time.Time `json:"began"`
	// Copied and Compared count blocks.
	Copied   int `json:"copied"`
	Compared int `json:"compared"`
	// Same counts messages that were compared, Missing are those that a later
	// block has to declare dead.
	Same    uint64              `json:"same"`
	Missing map[uint64]struct{} `json:"missing,omitempty"`
	Last    uint64              `json:"last"`
	Sources sourcePositions     `json:"sources,omitempty"`
	Damage  damage              `json:"damage,omitzero"`
}

// How often the mark is written, and how many missing messages it may name: with
// more, a restart compares from further back.
const (
	markInterval = 5 * time.Second
	markMissing  = 100_000
)

// errStopped is the error when the server stops while it takes streams over.
var errStopped = errors.New("the server is stopping: the copy goes on at its next start")

// streamCopy makes midge's folder of one stream.
type streamCopy struct {
	imp    *importer
	from   *natsstore.Stream
	config *api.StreamConfig
	// replicas is how many copies the stream had.
	replicas int
	dir      string // where the copy is made
	store    *file.Store
	mark     copyMark
	marked   time.Time
	resumed  bool           // an earlier attempt had begun the copy
	recs     []store.Record // of the present block
	gone     []uint64
	result   store.State
	former   *layout.Former // nil for a server that belonged to no cluster
}

// openStore opens the copy's store. Limits apply only when the stream is served: until then it has
// every message of the original. As in a mirror, messages that a crash has cut from the end are
// stored again.
func (c *streamCopy) openStore() error {
	o := &c.imp.Options
	s, err := file.Open(file.Options{
		FS: o.FS, Dir: path.Join(c.dir, layout.MsgsDir), Sync: file.SyncInterval, Mirror: true, FirstSeq: c.config.FirstSeq,
		Compress: c.config.Compression == api.S2Compression, Cipher: o.Cipher, Key: o.Key, PreviousKey: o.PreviousKey,
	})
	c.store = s
	return err
}

// copyAndCompare copies what is not copied yet, opens the copy again, and compares it.
func (c *streamCopy) copyAndCompare() error {
	if err := c.openStore(); err != nil {
		return err
	}
	if err := c.copyContents(); err != nil {
		return errors.Join(err, c.store.Close())
	}
	if err := c.store.Close(); err != nil {
		return err
	}
	if err := c.openStore(); err != nil {
		return err
	}
	err := c.compareWithOriginal()
	if err == nil {
		err = c.applyLogTail()
	}
	if err == nil {
		err = c.findReturned()
	}
	if err != nil {
		return errors.Join(err, c.store.Close())
	}
	c.result = c.store.State()
	return c.store.Close()
}

// copyContents copies the messages and the consumers' positions.
func (c *streamCopy) copyContents() error {
	have := c.store.State().LastSeq
	if c.mark.Copied == 0 {
		c.mark.Sources.addSaved(c.from)
	}
	note := func(m *store.Record) {
		c.mark.Sources.noteMessage(m)
		c.mark.Damage.noteSound(m.Seq)
	}
	err := c.from.Visit(c.mark.Copied, &natsstore.Visitor{
		Message: func(m *store.Record) error {
			note(m)
			if m.Seq > have {
				c.recs = append(c.recs, c.withTTL(*m))
			}
			return nil
		},
		Dead:    note,
		Damaged: c.mark.Damage.noteLost,
		Deleted: func(seq uint64) error { c.gone = append(c.gone, seq); return nil },
		Block: func(done int, last uint64, _ int64) error {
			c.mark.Last = max(c.mark.Last, last)
			if err := c.storeBlock(); err != nil {
				return err
			}
			c.mark.Copied = done
			return c.noteProgress()
		},
	})
	if err != nil {
		return err
	}
	if c.imp.cluster == nil { // else the log of its copies may have those messages
		c.mark.Last = max(c.mark.Last, c.mark.Damage.Last)
	}
	if err := c.skipThrough(c.mark.Last); err != nil {
		return err
	}
	if err := c.copyConsumers(); err != nil {
		return err
	}
	return c.writeMark()
}

// skipThrough uses up the sequences up to last that the copy has not given out yet.
func (c *streamCopy) skipThrough(last uint64) error {
	if last <= c.store.State().LastSeq {
		return nil
	}
	return c.store.Skip(last + 1)
}

// withTTL sets the TTL of a message from its header.
func (c *streamCopy) withTTL(m store.Record) store.Record {
	if v := protocol.HeaderValue(m.Header, "Nats-TTL"); v != nil && c.config.AllowMsgTTL {
		m.TTL, _ = headers.ParseTTL(v)
	}
	return m
}

// storeBlock stores the messages of a block, and then removes those that the block declares dead.
func (c *streamCopy) storeBlock() error {
	if len(c.recs) > 0 {
		_, err := c.store.Append(c.recs, false)
		if i := slices.IndexFunc(c.recs, func(r store.Record) bool { return r.Err != nil }); i >= 0 {
			err = fmt.Errorf("a message to %q: %w", c.recs[i].Subject, c.recs[i].Err)
		}
		if err != nil {
			return err
		}
	}
	for _, seq := range c.gone {
		if _, err := c.store.Remove(seq, false); err != nil {
			return err
		}
	}
	clear(c.recs)
	c.recs, c.gone = c.recs[:0], c.gone[:0]
	return c.store.Commit(0)
}

// noteProgress reports how far the copy is, ends it when the server stops, and writes the mark from
// time to time.
func (c *streamCopy) noteProgress() error {
	c.imp.showProgress(c.from, 50*(c.mark.Copied+c.mark.Compared)/max(c.from.Blocks(), 1))
	stopped := c.imp.stopped()
	if !stopped && time.Since(c.marked) < markInterval {
		return nil
	}
	if err := c.writeMark(); err != nil {
		return err
	}
	if stopped {
		return errStopped
	}
	return nil
}

// writeMark syncs what is copied, and then writes the mark.
func (c *streamCopy) writeMark() error {
	c.marked = time.Now()
	if len(c.mark.Missing) > markMissing {
		return nil
	}
	if _, err := c.store.Maintain(0); err != nil {
		return err
	}
	if err := c.store.Sync(); err != nil {
		return err
	}
	text, err := json.Marshal(&c.mark)
	if err != nil {
		return err
	}
	return metafile.Write(c.imp.FS, c.dir, importingName, text)
}

var errDiffers = errors.New("the copy differs from the original")

// compareWithOriginal reads original and copy once more, side by side.
func (c *streamCopy) compareWithOriginal() error {
	m := &c.mark
	if m.Missing == nil {
		m.Missing = make(map[uint64]struct{})
	}
	var rec store.Record
	err := c.from.Visit(m.Compared, &natsstore.Visitor{
		Message: func(want *store.Record) error {
			switch err := c.store.Load(want.Seq, &rec); {
			case errors.Is(err, store.ErrDeleted), errors.Is(err, store.ErrNotFound):
				m.Missing[want.Seq] = struct{}{}
				return nil
			case err != nil:
				return fmt.Errorf("message %d: %w: %w", want.Seq, errDiffers, err)
			}
			if w := c.withTTL(*want); !w.Equal(&rec) {
				return fmt.Errorf("message %d: %w", want.Seq, errDiffers)
			}
			m.Same++
			return nil
		},
		Deleted: func(seq uint64) error {
			if err := c.store.Load(seq, &rec); err == nil {
				return fmt.Errorf("message %d was deleted: %w", seq, errDiffers)
			}
			delete(m.Missing, seq)
			return nil
		},
		Block: func(done int, _ uint64, _ int64) error {
			m.Compared = done
			return c.noteProgress()
		},
	})
	if err != nil {
		return err
	}
	if st := c.store.State(); len(m.Missing) > 0 || m.Same != st.Messages || st.LastSeq != m.Last || st.Lost.Count > 0 {
		return fmt.Errorf("%w: %d messages up to %d, %d missing, the copy has %d up to %d", errDiffers, m.Same, m.Last, len(m.Missing), st.Messages, st.LastSeq)
	}
	return c.compareConsumers()
}
