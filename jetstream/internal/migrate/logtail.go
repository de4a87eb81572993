package migrate

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// applyLogTail applies the end of the stream's Raft log to the copy: the entries that nats-server had not yet written
// to its message blocks. These entries must not be lost: other servers may have them, and they may have been
// acknowledged to publishers. applyLogTail also records the replica's log position in si.logPosition.
func (si *streamImport) applyLogTail() error {
	if si.imp.cluster == nil {
		return nil
	}
	log, err := si.imp.cluster.ReadLog(si.original,
		natsstore.Stored{Last: si.store.State().LastSeq, Duplicates: si.config.Duplicates, Mirror: si.config.Mirror != nil})
	missing := log.Missing
	if log.Missing > 0 {
		si.original.Notes = append(si.original.Notes, fmt.Sprintf("up to %d messages are neither in its files nor in its Raft log", log.Missing))
	}
	if err != nil {
		// The unreadable part of the log counts as at least one missing message.
		missing++
		si.original.Notes = append(si.original.Notes, fmt.Sprintf("its Raft log cannot be read to its end: %v", err))
	}
	if err := si.reapplyLastRollupPurge(); err != nil {
		return err
	}
	for i := range log.Behind {
		if err := si.applyChange(&log.Behind[i]); err != nil {
			return fmt.Errorf("apply its Raft log: %w", err)
		}
	}
	missing += si.checkpoint.Damage.countMissing(si.store.State().LastSeq)
	// Some messages were lost to damage and are not in the Raft log either. Skip their sequences.
	if err := si.skipThrough(si.checkpoint.Damage.LastLost); err != nil {
		return err
	}
	// Set the consumer positions again. They were limited to the last sequence in the message blocks, and the Raft log
	// may have added later messages.
	if err := si.eachConsumerState(si.resetConsumer); err != nil {
		return err
	}
	if err := si.copySourcePositions(); err != nil {
		return err
	}
	if !slices.Contains(si.imp.Alone, si.original.Name) {
		si.logPosition = &layout.Migrated{Replicas: si.replicas, Term: log.Term, Index: log.Index, Last: si.store.State().LastSeq, Missing: missing}
	}
	return si.store.Commit(0)
}

func (si *streamImport) applyChange(x *natsstore.Change) (err error) {
	last := si.store.State().LastSeq
	switch {
	case x.Message != nil:
		return si.storeLoggedMessage(x.Message, x.Checked)
	case x.Skip > 0:
		err = si.skipThrough(last + min(x.Skip, api.MaxSeq-min(last, api.MaxSeq)))
	case x.Purge == nil:
		_, err = si.store.Remove(x.Delete, false)
	case x.Purge.Filter == "" || subject.Valid(x.Purge.Filter):
		_, err = si.store.Purge(store.Purge{Filter: x.Purge.Filter, Seq: min(x.Purge.Seq, last+1), Keep: x.Purge.Keep})
	}
	return err
}

// storeLoggedMessage stores m, a message from the Raft log, unless nats-server would have rejected it. leaderChecked is
// true if the nats-server leader verified Nats-Expected-Last-Subject-Sequence before adding m to the log.
func (si *streamImport) storeLoggedMessage(m *store.Record, leaderChecked bool) error {
	if !si.isSourced(m) && (!si.matchesExpectedHeaders(m, leaderChecked) || si.exceedsDiscardNewLimits(m, leaderChecked)) {
		return nil
	}
	rec := si.withTTL(*m)
	rec.Seq = si.store.State().LastSeq + 1
	si.checkpoint.Sources.addFromMessage(&rec)
	si.unstoredMsgs = append(si.unstoredMsgs, rec)
	if err := si.storeBlockMessages(); err != nil {
		return err
	}
	return si.purgeRolledUp(&rec)
}

// isSourced reports whether a message was mirrored or sourced from another stream, rather than published.
func (si *streamImport) isSourced(m *store.Record) bool {
	return si.config.Mirror != nil || protocol.HeaderValue(m.Header, "Nats-Stream-Source") != nil
}

// reapplyLastRollupPurge repeats the purge caused by the last copied message, if that message is a rollup or ends a
// schedule. A crash may have lost the purge, because nats-server stores the message first and records the purge
// afterwards. Sourced messages are skipped, because they may have been stored before the stream allowed rollups.
func (si *streamImport) reapplyLastRollupPurge() error {
	var m store.Record
	if si.store.Load(si.store.State().LastSeq, &m) != nil || si.isSourced(&m) {
		return nil //nolint:nilerr // the message was removed; the comparison has shown that all others are readable
	}
	return si.purgeRolledUp(&m)
}

// purgeRolledUp purges the earlier messages that the stored message m rolls up. If m ends a message schedule, it
// purges the schedule too.
func (si *streamImport) purgeRolledUp(m *store.Record) error {
	var h headers.Publish
	h.Parse(m.Header)
	var filters []string
	if si.config.AllowRollup {
		switch {
		case bytes.EqualFold(h.Rollup, []byte("sub")):
			filters = append(filters, string(m.Subject))
		case bytes.EqualFold(h.Rollup, []byte("all")):
			filters = append(filters, ">")
		}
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

// matchesExpectedHeaders checks the Nats-Expected headers of m, a message from the Raft log. nats-server makes the same
// check when it applies the entry.
//
// The expected subject sequence is not checked if the leader has already checked it. Nor is it checked if m has a
// Nats-Expected-Last-Subject-Sequence-Subject header, because older releases ignore that header and may have stored m
// unchecked.
func (si *streamImport) matchesExpectedHeaders(m *store.Record, leaderChecked bool) bool {
	var h headers.Publish
	h.Parse(m.Header)
	holds := func(header []byte, have uint64) bool {
		want, err := strconv.ParseUint(string(header), 10, 64)
		return err != nil || want == have
	}
	return holds(h.ExpectedLastSeq, si.store.State().LastSeq) &&
		(leaderChecked || h.ExpectedLastSubjectSeqSubject != nil || holds(h.ExpectedLastSubjectSeq, si.store.SubjectState(string(m.Subject)).Last))
}

// exceedsDiscardNewLimits reports whether a stream with the discard policy "new" has no space for m.
//
// The copy can be fuller than the original was, because nats-server writes no log entry when it removes a message by
// acknowledgement, expiry or a per-subject limit. So if the stream allows such removals, and the leader checked m
// before logging it, exceedsDiscardNewLimits assumes that m fits.
func (si *streamImport) exceedsDiscardNewLimits(m *store.Record, leaderChecked bool) bool {
	cfg, st := si.config, si.store.State()
	removes := cfg.Retention != api.LimitsRetention || cfg.AllowMsgTTL || cfg.MaxAge > 0 || cfg.MaxMsgsPerSubject > 0
	if cfg.Discard != api.DiscardNew || (leaderChecked && removes) {
		return false
	}
	if limit := cfg.MaxMsgsPerSubject; limit > 0 && si.store.SubjectState(string(m.Subject)).Messages >= uint64(limit) {
		// Without discard_new_per_subject, m replaces the oldest message of its subject and so fits.
		return cfg.DiscardNewPerSubject
	}
	size := store.FileMsgBytes(len(m.Subject), len(m.Header), len(m.Payload))
	return (cfg.MaxMsgs > 0 && st.Messages >= uint64(cfg.MaxMsgs)) || (cfg.MaxBytes > 0 && st.Bytes+size > uint64(cfg.MaxBytes))
}
