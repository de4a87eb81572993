package mqtt

// This file keeps a change of one filter cheap in a session with many. While such a session is connected, its record
// has no filters. It names a log of their changes instead, and holds the end of that log. The rest is stored in
// immutable parts, like an overflow. Each change still replaces the record, so it takes effect atomically and only for
// the session's owner. Any other write of the record, such as that at the end of the connection, stores all filters in
// it again.

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strconv"
)

const (
	// minLoggedFilters is the number of filters from which a session logs their changes.
	minLoggedFilters = 64
	// maxTailChanges is the number of changes from which the end of a log moves from the record into a part.
	maxTailChanges = 16
	// maxChangesPerFilter limits the length of a log. A longer one is begun again from the session's filters.
	maxChangesPerFilter = 3
)

// filterLog is the part of a record that describes its log. The parts, joined, are a sequence of filterChange as JSON.
type filterLog struct {
	Name  string            `json:"name"`
	Parts int               `json:"parts"`
	Tail  []json.RawMessage `json:"tail,omitempty"` // the changes that follow the parts

	seqs       []uint64 // stream sequences of the parts
	numChanges int
	isOpen     bool // changes may be appended: this connection has begun the log, and no write of it has failed
}

// filterChange is the new content of a record for one key. A field is nil if the record has no such entry.
type filterChange struct {
	Key      string               `json:"key"`
	Options  *subscriptionOptions `json:"options,omitempty"`
	Consumer *consumerConfig      `json:"consumer,omitempty"`
}

// saveFilters is like save, for a connected session in which only the entries with the given keys, and Pubrel, have
// changed.
func (s *session) saveFilters(keys []string) error {
	if s.isUnstored {
		return nil
	}
	if s.numFilters < minLoggedFilters || !s.account.server.deps.PeersReadFilterLogs() {
		return s.saveWhole()
	}
	log, old := s.log, (*filterLog)(nil)
	if log == nil || !log.isOpen || log.numChanges > maxChangesPerFilter*(s.numFilters+len(s.Consumers)) {
		log = &filterLog{Name: rand.Text()[:12]}
		old = s.log
		keys = s.listKeys()
	}
	log.isOpen = false
	if err := s.appendChanges(log, keys); err != nil {
		if log != s.log {
			s.account.deleteParts(log.seqs)
		}
		if isTemporary(err) {
			return err
		}
		return s.saveWhole() // a limit that refuses a part may still allow the record
	}
	// After a failure, the stored record may name either log. The parts of the other are removed with the session.
	s.log = log
	if err := s.writeRecordWithLog(); err != nil {
		return err
	}
	log.isOpen = true
	if old != nil {
		s.account.deleteParts(old.seqs)
	}
	return nil
}

// writeRecordWithLog stores the record with s.log in place of its filters and consumers.
func (s *session) writeRecordWithLog() error {
	record := s.sessionRecord
	record.Subs = nil
	record.Consumers = nil
	record.Midge.Options = nil
	record.Midge.Log = s.log
	return s.writeRecord(&record)
}

// listKeys returns the keys of the record's filters and consumers.
func (r *sessionRecord) listKeys() (keys []string) {
	filters := r.filters()
	for key := range filters {
		keys = append(keys, key)
	}
	for _, key := range r.listConsumerKeys() {
		if _, isFilter := filters[key]; !isFilter {
			keys = append(keys, key)
		}
	}
	return keys
}

// appendChanges appends the record's entries with the given keys to log, and stores the log's tail if it has become
// long.
func (s *session) appendChanges(log *filterLog, keys []string) error {
	for _, key := range keys {
		change := filterChange{Key: key, Consumer: s.Consumers[key]}
		if o, ok := s.findFilter(key); ok {
			change.Options = &o
		}
		text, err := json.Marshal(&change)
		if err != nil {
			return err
		}
		log.Tail = append(log.Tail, text)
	}
	log.numChanges += len(keys)
	if len(log.Tail) < maxTailChanges {
		return nil
	}
	parts := slices.Collect(slices.Chunk([]byte(slices.Concat(log.Tail...)), s.maxPartBytes))
	if log.Parts+len(parts) > maxParts {
		return errTooManyParts
	}
	seqs, err := s.storeParts(parts, func(i int) string { return s.logSubject(log, log.Parts+i) })
	if err == nil {
		log.Parts = log.Parts + len(parts)
		log.Tail = nil
		log.seqs = append(log.seqs, seqs...)
	}
	return err
}

func (s *session) logSubject(log *filterLog, part int) string {
	return s.account.qos2SubjectPrefix(s.ID) + "filters-" + log.Name + "-" + strconv.Itoa(part)
}

var errLogIncomplete = errors.New("the log of its filters is incomplete")

// replayLog fills in the filters and consumers of a decoded record that names a log. If it returns errLogIncomplete, it
// has applied the changes up to the first that is missing.
func (s *session) replayLog() error {
	log := s.log
	if log == nil {
		return nil
	}
	if log.Parts < 0 || log.Parts > maxParts {
		return errLogIncomplete
	}
	parts, seqs, err := s.loadParts(log.Parts, func(i int) string { return s.logSubject(log, i) })
	if err != nil {
		return err
	}
	log.seqs = seqs
	missing := slices.Index(seqs, 0)
	if missing >= 0 {
		parts = parts[:missing]
	} else {
		parts = append(parts, slices.Concat(log.Tail...))
	}
	for changes := json.NewDecoder(bytes.NewReader(slices.Concat(parts...))); ; {
		var change filterChange
		switch err := changes.Decode(&change); {
		case err == nil:
			s.applyChange(&change)
		case errors.Is(err, io.EOF) && missing < 0:
			return nil
		default:
			return errLogIncomplete
		}
	}
}

func (r *sessionRecord) applyChange(change *filterChange) {
	f := parseFilterKey(change.Key)
	if change.Options != nil {
		r.setFilter(f, *change.Options)
	} else {
		r.deleteFilter(f)
	}
	delete(r.Consumers, change.Key)
	if change.Consumer.isValid() {
		setEntry(&r.Consumers, change.Key, change.Consumer)
	}
}
