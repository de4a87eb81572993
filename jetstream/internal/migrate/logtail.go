package migrate

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/layout"
	"github.com/midge-nats/midge/protocol"
)

// applyLogTail applies the changes that the log of the stream's group has behind its blocks: other
// servers may have them, and they may have been acknowledged. It also records the copy's position.
func (c *streamCopy) applyLogTail() error {
	if c.imp.cluster == nil {
		return nil
	}
	log, err := c.imp.cluster.ReadLog(c.from, natsstore.Stored{Last: c.store.State().LastSeq, Duplicates: c.config.Duplicates, Mirror: c.config.Mirror != nil})
	missing := log.Missing
	if log.Missing > 0 {
		c.from.Notes = append(c.from.Notes, fmt.Sprintf("up to %d messages are neither in its files nor in the log of its copies", log.Missing))
	}
	if err != nil {
		missing++ // at least
		c.from.Notes = append(c.from.Notes, fmt.Sprintf("the log of its copies cannot be read to its end: %v", err))
	}
	if err := c.finishLastMessage(); err != nil {
		return err
	}
	for i := range log.Behind {
		if err := c.applyChange(&log.Behind[i]); err != nil {
			return fmt.Errorf("the log of its copies: %w", err)
		}
	}
	missing += c.mark.Damage.countMissing(c.store.State().LastSeq)
	if err := c.skipThrough(c.mark.Damage.Last); err != nil { // if the log did not have them
		return err
	}
	if err := c.eachPosition(c.resetConsumer); err != nil { // a position may lie beyond what was the newest message
		return err
	}
	if err := c.copyCursors(); err != nil {
		return err
	}
	if !slices.Contains(c.imp.Alone, c.from.Name) {
		c.former = &layout.Former{Replicas: c.replicas, Term: log.Term, Index: log.Index, Last: c.store.State().LastSeq, Missing: missing}
	}
	return c.store.Commit(0)
}

func (c *streamCopy) applyChange(x *natsstore.Change) (err error) {
	last := c.store.State().LastSeq
	switch {
	case x.Message != nil:
		return c.storeLogged(x.Message, x.Checked)
	case x.Skip > 0:
		err = c.skipThrough(last + min(x.Skip, api.MaxSeq-min(last, api.MaxSeq)))
	case x.Purge == nil:
		_, err = c.store.Remove(x.Delete, false)
	case x.Purge.Filter == "" || subject.Valid(x.Purge.Filter):
		_, err = c.store.Purge(store.Purge{Filter: x.Purge.Filter, Seq: min(x.Purge.Seq, last+1), Keep: x.Purge.Keep})
	}
	return err
}

// storeLogged stores a message of the log, unless its publisher was refused.
func (c *streamCopy) storeLogged(m *store.Record, checked bool) error {
	if !c.isCopied(m) && (!c.meetsExpectations(m, checked) || c.isFull(m, checked)) {
		return nil
	}
	rec := c.withTTL(*m)
	rec.Seq = c.store.State().LastSeq + 1
	c.mark.Sources.noteMessage(&rec)
	c.recs = append(c.recs, rec)
	if err := c.storeBlock(); err != nil {
		return err
	}
	return c.purgeReplaced(&rec)
}

// isCopied reports whether a message came from another stream, and not from a publisher.
func (c *streamCopy) isCopied(m *store.Record) bool {
	return c.config.Mirror != nil || protocol.HeaderValue(m.Header, "Nats-Stream-Source") != nil
}

// finishLastMessage purges what the last message of the blocks replaces: the tombstones follow it there,
// and may be cut off. A copied message may be older than the setting that allows rollups.
func (c *streamCopy) finishLastMessage() error {
	var m store.Record
	if c.store.Load(c.store.State().LastSeq, &m) != nil || c.isCopied(&m) {
		return nil //nolint:nilerr // it is gone: the comparison has read all that are there
	}
	return c.purgeReplaced(&m)
}

// purgeReplaced purges what a stored message rolls up, and the schedule that ends with it.
func (c *streamCopy) purgeReplaced(m *store.Record) error {
	var h headers.Publish
	h.Parse(m.Header)
	var filters []string
	switch {
	case !c.config.AllowRollup:
	case bytes.EqualFold(h.Rollup, []byte("sub")):
		filters = append(filters, string(m.Subject))
	case bytes.EqualFold(h.Rollup, []byte("all")):
		filters = append(filters, ">")
	}
	if c.config.AllowMsgSchedules && string(h.ScheduleNext) == "purge" && !c.isCopied(m) {
		filters = append(filters, string(h.Scheduler))
	}
	for _, filter := range filters {
		if !subject.Valid(filter) {
			continue
		}
		if _, err := c.store.Purge(store.Purge{Filter: filter, Seq: m.Seq}); err != nil {
			return err
		}
	}
	return nil
}

// meetsExpectations reports whether the Nats-Expected headers hold that were not checked before the
// message was logged. Releases that do not know the header with another subject may then check none.
func (c *streamCopy) meetsExpectations(m *store.Record, checked bool) bool {
	var h headers.Publish
	h.Parse(m.Header)
	holds := func(header []byte, have uint64) bool {
		want, err := strconv.ParseUint(string(header), 10, 64)
		return err != nil || want == have
	}
	return holds(h.ExpectedLast, c.store.State().LastSeq) &&
		(checked || h.LastSubject != nil || holds(h.ExpectedLastSubject, c.store.SubjectState(string(m.Subject)).Last))
}

// isFull reports whether a stream that discards new messages has no room for m. A checked message
// counts as accepted if anything but the log may have made room.
func (c *streamCopy) isFull(m *store.Record, checked bool) bool {
	cfg, st := c.config, c.store.State()
	removes := cfg.Retention != api.LimitsRetention || cfg.AllowMsgTTL || cfg.MaxAge > 0 || cfg.MaxMsgsPerSubject > 0
	if cfg.Discard != api.DiscardNew || checked && removes {
		return false
	}
	if limit := cfg.MaxMsgsPerSubject; limit > 0 && c.store.SubjectState(string(m.Subject)).Messages >= uint64(limit) {
		return cfg.DiscardNewPerSubject // or it replaces another one
	}
	size := store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload))
	return cfg.MaxMsgs > 0 && st.Messages >= uint64(cfg.MaxMsgs) || cfg.MaxBytes > 0 && st.Bytes+size > uint64(cfg.MaxBytes)
}
