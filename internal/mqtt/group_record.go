package mqtt

// This file decides which consumer a shared subscription has, and when that ends. The stream of sessions has a record
// for the group, and a marker for each session in it.
//
// A session that joins stores its marker, and then writes the group's record. One that leaves deletes its marker, reads
// the record, and closes it if it then finds no marker. Each write expects the sequence that was read. So either the
// record is not closed, or the session that joins finds it closed and begins a new generation. Each generation has a
// consumer with a name of its own, so a deletion does no harm however late it arrives.

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
)

// maxGroupConflicts limits how often a write is tried again because another session has been faster.
const maxGroupConflicts = 64

// groupRecord is the stored state of a shared subscription.
type groupRecord struct {
	// Generation is the stream sequence of the generation's first record. That record leaves it out.
	Generation uint64 `json:"generation,omitempty"`
	// Closed is set once the last member has left. The record stays until the consumer has been deleted.
	Closed bool `json:"closed,omitempty"`
}

// groupMarker shows that a session is in a group.
type groupMarker struct {
	// SessionSeq is the stream sequence that the session's record had. It is higher for a later owner of the session.
	SessionSeq uint64 `json:"session_seq"`
}

// storedGroup is a handle of the record, markers and consumer of one shared filter.
type storedGroup struct {
	account *account
	hash    string
	subject string // of the record; a marker has one more token
}

// storedGroup returns the handle for the key of a shared filter. The hash depends on the domain, because
// acknowledgements also reach the streams of other domains.
func (a *account) storedGroup(key string) storedGroup {
	streamDomain := *a.streamDomain.Load()
	sum := sha256.Sum256([]byte(streamDomain + " " + key))
	hash := hex.EncodeToString(sum[:16])
	prefix := sessionsPrefix
	if domain := cmp.Or(a.domain, streamDomain); domain != "" {
		prefix += domain + "."
	}
	return storedGroup{account: a, hash: hash, subject: prefix + "share." + hash}
}

func (g storedGroup) consumerName(generation uint64) string {
	return fmt.Sprintf("share-%s-%d", g.hash, generation)
}

func (g storedGroup) markerSubject(s *session) string { return g.subject + "." + hashName(s.ID) }

// load decodes the message with the subject into v, and returns its stream sequence, or 0 if there is none. A message
// that cannot be read counts as empty, so that it is replaced.
func (g storedGroup) load(subject string, v any) (seq uint64, err error) {
	m, err := g.account.sessions.loadMsg(g.account.requestDeadline(), object{"last_by_subj": subject})
	if m == nil {
		return 0, err
	}
	_ = json.Unmarshal(m.Payload, v)
	return m.Seq, nil
}

func (g storedGroup) loadRecord() (r groupRecord, seq uint64, err error) {
	seq, err = g.load(g.subject, &r)
	r.Generation = cmp.Or(r.Generation, seq)
	return r, seq, err
}

// replace stores v in place of the message with the given sequence. It returns the new sequence, or 0 if the subject
// has another message by now. That may be v, if the response to an earlier attempt was lost.
func (g storedGroup) replace(subject string, seq uint64, v any) (uint64, error) {
	payload, err := json.Marshal(v)
	if err != nil {
		return 0, err
	}
	r, err := g.account.replaceInSessions(subject, seq, payload)
	return r.Seq, ignoreCodes(err, codeWrongLastSequence)
}

// repeatAfterConflicts calls attempt until it is done or fails.
func repeatAfterConflicts(attempt func() (isDone bool, err error)) error {
	for range maxGroupConflicts {
		if isDone, err := attempt(); isDone || err != nil {
			return err
		}
	}
	return errOverloaded
}

// addMarker stores the marker of s, unless it is up to date.
func (g storedGroup) addMarker(s *session) error {
	return repeatAfterConflicts(func() (isDone bool, err error) {
		var marker groupMarker
		seq, err := g.load(g.markerSubject(s), &marker)
		switch {
		case err != nil, marker.SessionSeq == s.seq:
			return true, err
		case marker.SessionSeq > s.seq:
			return true, errRecordChanged
		}
		seq, err = g.replace(g.markerSubject(s), seq, groupMarker{SessionSeq: s.seq})
		return seq != 0, err
	})
}

// deleteMarker deletes the marker of s, unless a later owner of the session has stored it.
func (g storedGroup) deleteMarker(s *session) error {
	var marker groupMarker
	seq, err := g.load(g.markerSubject(s), &marker)
	if seq == 0 || marker.SessionSeq > s.seq {
		return err
	}
	return g.account.sessions.deleteMsg(g.account.requestDeadline(), seq)
}

// open returns the name of the group's consumer, which may not exist yet. The caller must have stored a marker, and the
// name holds for as long as that stays.
func (g storedGroup) open() (consumer string, err error) {
	hasConflicted := false
	err = repeatAfterConflicts(func() (isDone bool, err error) {
		r, seq, err := g.loadRecord()
		switch {
		case err != nil:
			return true, err
		case r.Closed: // the server that has closed it may have failed
			if err := g.account.messages.deleteConsumer(g.consumerName(r.Generation)); err != nil {
				return true, err
			}
			r = groupRecord{}
		case seq != 0 && hasConflicted: // any write that follows the marker will do, so a crowd need not take turns
			consumer = g.consumerName(r.Generation)
			return true, nil
		}
		seq, err = g.replace(g.subject, seq, r)
		consumer, hasConflicted = g.consumerName(cmp.Or(r.Generation, seq)), true
		return seq != 0, err
	})
	return consumer, err
}

// closeIfEmpty closes the group's record unless there is a marker. It returns the generation that has ended and the
// sequence of its record, or zeros.
func (g storedGroup) closeIfEmpty() (generation, recordSeq uint64, err error) {
	a := g.account
	err = repeatAfterConflicts(func() (isDone bool, err error) {
		r, seq, err := g.loadRecord()
		if seq == 0 {
			return true, err
		}
		if !r.Closed {
			marker, _, err := a.sessions.loadNextMsg(a.requestDeadline(), g.subject+".*", 1, false)
			if marker != nil || err != nil {
				return true, err
			}
			seq, err = g.replace(g.subject, seq, groupRecord{Generation: r.Generation, Closed: true})
			if seq == 0 {
				return false, err
			}
		}
		generation, recordSeq = r.Generation, seq
		return true, nil
	})
	return generation, recordSeq, err
}
