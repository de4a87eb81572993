package source

import (
	"errors"
	"io"
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
)

// unreadableStream has one message, which cannot be read.
type unreadableStream struct{ store.Stream }

func (unreadableStream) LastSeqs(*store.Filter, uint64, int) ([]uint64, bool) {
	return []uint64{1}, true
}
func (unreadableStream) Load(uint64, *store.Record) error { return io.ErrUnexpectedEOF }

func TestSubjectComparisonReportsReadError(t *testing.T) {
	src := &Source{env: &Env{Messages: unreadableStream{}}}
	if _, err := src.findLocalOnlySubjects(new(streamInfoResponse)); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got %v, want the read error", err)
	}
}
