package operator

import (
	"errors"
	"testing"

	"github.com/midge-nats/midge/internal/auth/resolver"
)

// Before SetSource is called, a Manager fails to load accounts with ErrNotOpen. After SetSource, it looks them up in
// the store.
func TestManagerBeforeOpen(t *testing.T) {
	m := New(Config{})
	defer m.Stop()
	_, stored := m.StoredToken("A")
	_, found := m.findToken(t.Context(), "A")
	for _, err := range []error{stored, found, m.saveToken("A", "token")} {
		if !errors.Is(err, ErrNotOpen) {
			t.Errorf("before Open: %v", err)
		}
	}
	m.SetSource(Source{Store: emptyStore{}})
	if _, err := m.findToken(t.Context(), "A"); !errors.Is(err, resolver.ErrUnknownAccount) {
		t.Errorf("after Open: %v", err)
	}
}

type emptyStore struct{}

func (emptyStore) Load(string) (string, error) { return "", resolver.ErrUnknownAccount }
func (emptyStore) Save(string, string) error   { return nil }
