package mqtt

import (
	"testing"

	"github.com/midge-nats/midge/jetstream/store"
)

// Only the store's own error shows that a message of QoS 2 is stored already.
func TestIsSubjectFull(t *testing.T) {
	for text, want := range map[string]bool{
		store.ErrMaxMsgsPerSubject.Error(): true,
		store.ErrMaxMsgs.Error():           false,
		"write /per subject/1: I/O error":  false,
	} {
		if got := isSubjectFull(&apiError{Code: codeStoreFailed, Description: text}); got != want {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
}
