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

// applyLogTail applies the entries of the stream's Raft log that follow its blocks: other servers may have
// them, and they may have been acknowledged. It also records the replica's position.
func (si *streamImport) applyLogTail() error {
	if si.imp.cluster == nil {
		return nil
	}
	log, err := si.imp.cluster.ReadLog(si.from, natsstore.Stored{Last: si.store.State().LastSeq, Duplicates: si.config.Duplicates, Mirror: si.config.Mirror != nil})
	missing := log.Missing
	if log.Missing > 0 {
		si.from.Notes = append(si.from.Notes, fmt.Sprintf("up to %d messages are neither in its files nor in its Raft log", log.Missing))
	}
	if err != nil {
		missing++ // at least
		si.from.Notes = append(si.from.Notes, fmt.Sprintf("its Raft log cannot be read to its end: %v", err))
	}
	if err := si.finishLastMessage(); err != nil {
		return err
	}
	for i := range log.Behind {
		if err := si.applyChange(&log.Behind[i]); err != nil {
			return fmt.Errorf("the log of its copies: %w", err)
		}
	}
	missing += si.checkpoint.Damage.countMissing(si.store.State().LastSeq)
	if err := si.skipThrough(si.checkpoint.Damage.Last); err != nil { // if the log did not have them
		return err
	}
	if err := si.eachPosition(si.resetConsumer); err != nil { // a position may be beyond what was the newest message
		return err
	}
	if err := si.copyCursors(); err != nil {
		return err
	}
	if !slices.Contains(si.imp.Alone, si.from.Name) {
		si.migrated = &layout.Migrated{Replicas: si.replicas, Term: log.Term, Index: log.Index, Last: si.store.State().LastSeq, Missing: missing}
	}
	return si.store.Commit(0)
}

func (si *streamImport) applyChange(x *natsstore.Change) (err error) {
	last := si.store.State().LastSeq
	switch {
	case x.Message != nil:
		return si.storeLogged(x.Message, x.Checked)
	case x.Skip > 0:
		err = si.skipThrough(last + min(x.Skip, api.MaxSeq-min(last, api.MaxSeq)))
	case x.Purge == nil:
		_, err = si.store.Remove(x.Delete, false)
	case x.Purge.Filter == "" || subject.Valid(x.Purge.Filter):
		_, err = si.store.Purge(store.Purge{Filter: x.Purge.Filter, Seq: min(x.Purge.Seq, last+1), Keep: x.Purge.Keep})
	}
	return err
}

// storeLogged stores a message of the log, unless its publisher was refused.
func (si *streamImport) storeLogged(m *store.Record, checked bool) error {
	if !si.isSourced(m) && (!si.meetsExpectations(m, checked) || si.isFull(m, checked)) {
		return nil
	}
	rec := si.withTTL(*m)
	rec.Seq = si.store.State().LastSeq + 1
	si.checkpoint.Sources.noteMessage(&rec)
	si.recs = append(si.recs, rec)
	if err := si.storeBlock(); err != nil {
		return err
	}
	return si.purgeReplaced(&rec)
}

// isSourced reports whether a message was mirrored or sourced from another stream, rather than published.
func (si *streamImport) isSourced(m *store.Record) bool {
	return si.config.Mirror != nil || protocol.HeaderValue(m.Header, "Nats-Stream-Source") != nil
}

// finishLastMessage purges what the last message of the blocks replaces: its tombstones are written after it,
// and may have been cut off. A sourced message may be older than the setting that allows rollups.
func (si *streamImport) finishLastMessage() error {
	var m store.Record
	if si.store.Load(si.store.State().LastSeq, &m) != nil || si.isSourced(&m) {
		return nil //nolint:nilerr // it is gone: the comparison has read all that are there
	}
	return si.purgeReplaced(&m)
}

// purgeReplaced purges what a stored message rolls up, and the schedule that ends with it.
func (si *streamImport) purgeReplaced(m *store.Record) error {
	var h headers.Publish
	h.Parse(m.Header)
	var filters []string
	switch {
	case !si.config.AllowRollup:
	case bytes.EqualFold(h.Rollup, []byte("sub")):
		filters = append(filters, string(m.Subject))
	case bytes.EqualFold(h.Rollup, []byte("all")):
		filters = append(filters, ">")
	}
	if si.config.AllowMsgSchedules && string(h.ScheduleNext) == "purge" && !si.isSourced(m) {
		filters = append(filters, string(h.Scheduler))
	}
	for _, filter := range filters {
		if !subject.Valid(filter) {
			continue
		}
		if _, err := si.store.Purge(store.Purge{Filter: filter, Seq: m.Seq}); err != nil {
			return err
		}
	}
	return nil
}

// meetsExpectations reports whether m meets those Nats-Expected headers that were not checked before it was
// logged. If the expectation names another subject it is not checked, since releases that do not know that
// header may have checked nothing.
func (si *streamImport) meetsExpectations(m *store.Record, checked bool) bool {
	var h headers.Publish
	h.Parse(m.Header)
	holds := func(header []byte, have uint64) bool {
		want, err := strconv.ParseUint(string(header), 10, 64)
		return err != nil || want == have
	}
	return holds(h.ExpectedLast, si.store.State().LastSeq) &&
		(checked || h.LastSubject != nil || holds(h.ExpectedLastSubject, si.store.SubjectState(string(m.Subject)).Last))
}

// isFull reports whether a stream that discards new messages has no space for m. A checked message counts as
// accepted if anything other than the log may have freed space.
func (si *streamImport) isFull(m *store.Record, checked bool) bool {
	cfg, st := si.config, si.store.State()
	removes := cfg.Retention != api.LimitsRetention || cfg.AllowMsgTTL || cfg.MaxAge > 0 || cfg.MaxMsgsPerSubject > 0
	if cfg.Discard != api.DiscardNew || checked && removes {
		return false
	}
	if limit := cfg.MaxMsgsPerSubject; limit > 0 && si.store.SubjectState(string(m.Subject)).Messages >= uint64(limit) {
		return cfg.DiscardNewPerSubject // or it replaces another one
	}
	size := store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload))
	return cfg.MaxMsgs > 0 && st.Messages >= uint64(cfg.MaxMsgs) || cfg.MaxBytes > 0 && st.Bytes+size > uint64(cfg.MaxBytes)
}
