package stream

// Besides its store, a stream remembers a message by its id: in the duplicate window, as the last id, and in the error
// of a refused publish. Its consumers remember why it was terminated, and the histories of the servers may have records
// of it. Erasing the message erases these too. [J-14] [I-46]

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// eraseTracesOfEntry erases what a follower remembers of the messages that a log entry erases, and reports whether
// there are any. The follower has taken the entry's metadata, but not yet its changes, so it can still read the ids.
func (s *Stream) eraseTracesOfEntry(metadata []metadataChange, changes []byte) (hasErasures bool) {
	seqs := format.ListErasures(changes)
	for _, seq := range seqs {
		var id []byte
		if s.Messages.Load(seq, &s.scratch) == nil {
			id = protocol.HeaderValue(s.scratch.Header, drops.IDHeader)
		} else {
			id = s.findMsgID(seq)
		}
		// A replica may have outcomes that its leader has never seen, such as those that it has saved at a stop. Those
		// of this entry have a short id only by chance.
		o := s.outcomes.latest.Load()
		if o.hasReasonFor(seq) || (o.mentions(string(id)) && !slices.ContainsFunc(metadata, o.isIn)) {
			s.dropOutcomes()
		}
		s.dedupe.Erase(id, seq)
	}
	return len(seqs) > 0
}

// findMsgID returns the id of a message that cannot be read, or nil if that is not known.
func (s *Stream) findMsgID(seq uint64) []byte {
	id := s.dedupe.FindID(seq)
	if id == nil && seq == s.Messages.State().LastSeq {
		return bytes.Clone(s.dedupe.Last())
	}
	return id
}

// eraseTraces erases what the leader and the histories remember of the message at seq. It comes before the erasure in
// the store, after which nothing would tell a restarted server that work is left.
func (s *Stream) eraseTraces(seq uint64) {
	var subject, id string
	switch err := s.Messages.Load(seq, &s.scratch); {
	case err == nil:
		subject, id = string(s.scratch.Subject), string(protocol.HeaderValue(s.scratch.Header, drops.IDHeader))
	case errors.Is(err, store.ErrLost):
		id = string(s.findMsgID(seq))
	default: // the removal reports it
		return
	}
	erasure := drops.NewErasure(s.Env.Account.Name(), s.Name, seq, subject, id)
	if transform := s.Config().SubjectTransform; transform != nil {
		erasure.Transformed = cmp.Or(transform.Source, ">")
	}
	s.Env.Broker.EraseFromHistories(erasure)
	s.eraseUnsavedEnds()
	areOutcomesStale := s.outcomes.latest.Load().hasReasonFor(seq) // its consumer may be gone, or have forgotten it
	for _, c := range s.consumers {
		areOutcomesStale = c.Observer().EraseReason(seq) || areOutcomesStale
	}
	if id != "" || subject == "" { // the files may have the id of a lost message beyond the window
		s.dedupe.Erase([]byte(id), seq)
		s.eraseSavedMsgIDs()
	}
	if id != "" {
		s.eraseIDFromRefusals(id)
		areOutcomesStale = areOutcomesStale || s.outcomes.latest.Load().mentions(id)
	}
	if areOutcomesStale {
		s.replaceOutcomes()
	}
}

// eraseUnsavedEnds keeps erased records out of the log. They could go into an entry after that of the erasure, which
// would stay in the journal.
func (s *Stream) eraseUnsavedEnds() {
	s.ends.list = slices.DeleteFunc(s.ends.list, func(e drops.Entry) bool {
		return s.Env.Broker.History().IsForgotten(&drops.Item{Account: s.Env.Account.Name(), Entry: e})
	})
}

// eraseIDFromRefusals removes an id from the errors of refused publishes.
func (s *Stream) eraseIDFromRefusals(id string) {
	for i := range s.refusals {
		r := &s.refusals[i]
		if r.Error != nil && *r.Error == *api.ErrStreamWrongLastMsgID.With(id) {
			r.Error = api.ErrStreamWrongLastMsgID.With("")
		}
		if r.Example.LastID == id || r.Example.LastID == drops.ShortID(id) {
			r.Example.Detail, r.Example.LastID = "", ""
		}
	}
}

// replaceOutcomes replaces the outcomes that the replicas have saved by the leader's current ones.
func (s *Stream) replaceOutcomes() {
	switch {
	case s.isReplicated():
		s.proposeOutcomes()
	case s.outcomes.latest.Load() != nil:
		s.outcomes.latest.Store(s.encodeOutcomes())
		s.outcomes.mustSync.Store(true)
		s.writeOutcomes()
	}
}

// dropOutcomes replaces a replica's outcomes by ones that say nothing. Its next save writes them over the file.
func (s *Stream) dropOutcomes() {
	if o := s.outcomes.latest.Load(); o != nil {
		head := o.text[:len(o.text)-len(o.body)]
		s.outcomes.latest.Store(parseOutcomesHead(bytes.Clone(head)))
		s.outcomes.mustSync.Store(true)
	}
}
