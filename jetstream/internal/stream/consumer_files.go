package stream

// This file lets the consumers that an unreplicated stream creates or deletes in one turn share the write of their
// metadata. On a replicated stream, those of one log entry do; see writeMetadataFiles.

import (
	"maps"
	"slices"

	"github.com/midge-nats/midge/internal/store/layout"
)

// StagedConsumer is the metadata of a new consumer that is written before the commit of its turn.
type StagedConsumer struct {
	text []byte // nil if the consumer has been deleted again
	err  error
}

// Err returns the error with which the write has failed, in which case the consumer has been removed. Call it after the
// turn. c may be nil.
func (c *StagedConsumer) Err() error {
	if c == nil {
		return nil
	}
	return c.err
}

// consumerFiles holds the state for writing the metadata of the consumers that are not short-lived.
type consumerFiles struct {
	layout.ConsumerFiles
	isAdding bool                       // AddConsumer is running
	staged   map[string]*StagedConsumer // by name
}

// StagedConsumer returns the unwritten metadata of the named consumer, or nil if there is none.
func (s *Stream) StagedConsumer(name string) *StagedConsumer { return s.consumerFiles.staged[name] }

// saveLongLivedConsumer stages the record of a consumer that is new in this turn, and writes any other.
func (s *Stream) saveLongLivedConsumer(n layout.ConsumerRecord) error {
	if err := s.saveMemoryMeta(s.committed); err != nil { // the consumer must not start beyond the reserved sequences
		return err
	}
	f := &s.consumerFiles
	switch {
	case f.staged[n.Name] != nil:
		f.staged[n.Name].text = n.Text
	case f.isAdding:
		if f.staged == nil {
			f.staged = make(map[string]*StagedConsumer)
		}
		f.staged[n.Name], s.mustCommit = &StagedConsumer{text: n.Text}, true
	default:
		return f.Write(s.Env.FS, s.Dir, []layout.ConsumerRecord{n})
	}
	return nil
}

// writeStagedConsumers writes the staged metadata, and deletes the consumers for which that fails.
func (s *Stream) writeStagedConsumers() {
	f, staged := &s.consumerFiles, s.consumerFiles.staged
	f.staged = nil
	if len(staged) == 0 || s.deleting {
		return
	}
	records := make([]layout.ConsumerRecord, 0, len(staged))
	for _, name := range slices.Sorted(maps.Keys(staged)) {
		records = append(records, layout.ConsumerRecord{Name: name, Text: staged[name].text})
	}
	err := f.Write(s.Env.FS, s.Dir, records)
	if err == nil {
		return
	}
	for i, n := range records {
		if len(records) > 1 { // the error may be about another consumer's file
			err = f.Write(s.Env.FS, s.Dir, records[i:i+1])
		}
		staged[n.Name].err = err
		if c := s.consumers[n.Name]; err != nil && c != nil {
			_ = c.RemoveMeta() // best effort; the client gets the earlier error
			c.PublishActionAdvisory("DELETED", "delete")
			s.RemoveConsumer(c, true)
		}
	}
}

// RemoveConsumerFiles removes the metadata of the named consumers, which are about to be deleted, in one write.
// DeleteConsumer then has none left to remove.
func (s *Stream) RemoveConsumerFiles(names []string) {
	if len(names) < 2 || s.isReplicated() {
		return
	}
	var records []layout.ConsumerRecord
	for _, name := range names {
		if s.consumers[name] != nil {
			records = append(records, layout.ConsumerRecord{Name: name})
		}
	}
	_ = s.consumerFiles.Write(s.Env.FS, s.Dir, records) // DeleteConsumer tries again, and returns its consumer's error
}
