package stream

import "github.com/midge-nats/midge/jetstream/internal/proxy"

// A replicated stream's log records the API requests that its leaders have executed. Each replica keeps the committed
// records, and passes them on in checkpoints and snapshots. [JC-23]

// CheckRequest returns what the committed records say about an attempt, and the result of a request that is done.
func (s *Stream) CheckRequest(t proxy.Ticket) (proxy.Verdict, uint64) { return s.requests.Check(t) }

// RecordRequest adds a record to the log entry of the current turn, if the stream is replicated. Call it on the
// leader's goroutine.
func (s *Stream) RecordRequest(rec proxy.Record) {
	if s.isReplicated() {
		s.mustCommit = true
		s.metadataChanges = append(s.metadataChanges, metadataChange{Kind: metadataAttempt, Attempt: &rec})
	}
}

// appendRequestRecords appends the committed records to the metadata of a snapshot.
func (s *Stream) appendRequestRecords(metadata []metadataChange) []metadataChange {
	for _, rec := range s.requests.Records() {
		metadata = append(metadata, metadataChange{Kind: metadataAttempt, Attempt: &rec})
	}
	return metadata
}
