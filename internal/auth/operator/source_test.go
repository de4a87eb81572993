package operator

import (
	"errors"
	"testing"

	"github.com/midge-nats/midge/internal/auth/resolver"
)

// Before Open is called, a Manager fails to load accounts with ErrNotOpen. After Open, it looks them up in
// the store.
func TestManagerBeforeOpen(t *testing.T) {
	m := New(Config{})
	defer m.Stop()
	_, found := m.findToken(t.Context(), "A")
	for _, err := range []error{found, m.UpdateAccount("A", "token")} {
		if !errors.Is(err, ErrNotOpen) {
			t.Errorf("before Open: %v", err)
		}
	}
	if err := m.Open(&Source{Store: emptyStore{}}, nil); err != nil {
		t.Fatal(err)
	}
	if _, err := m.findToken(t.Context(), "A"); !errors.Is(err, resolver.ErrUnknownAccount) {
		t.Errorf("after Open: %v", err)
	}
}

type emptyStore struct{}

func (emptyStore) Load(string) (string, error) { return "", resolver.ErrUnknownAccount }
func (emptyStore) Save(string, string) error   { return nil }
