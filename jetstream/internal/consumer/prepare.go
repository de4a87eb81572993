package consumer

import "github.com/midge-nats/midge/jetstream/store"

// Preparation is the part of creating a consumer that is done before the stream's goroutine gets the request, because
// it takes long on a stream with many subjects. The zero value means that nothing was prepared.
type Preparation struct {
	// Filter has the consumer's filter subjects, and has been passed to store.IncrementalStream.Prepare.
	Filter *store.Filter
	// LastSeq, if not 0, was the stream's last sequence at some time after the request arrived. A last_per_subject
	// consumer begins with the last messages as of that sequence.
	LastSeq uint64
}
