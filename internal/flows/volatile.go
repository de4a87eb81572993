package flows

import (
	"slices"
	"sync"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// maxVolatileFilters is the number of an account's filters past which all its subjects count as volatile.
const maxVolatileFilters = 256

// Volatile has the subjects that memory streams capture, or have captured. A subject without an id is its own pattern,
// so their flows must not reach a disk. It is safe for concurrent use, and its lock is a leaf. [J-76]
type Volatile struct {
	mu      sync.Mutex
	filters map[string][]string // by account; a list is only appended to, or replaced
}

// Add records the subjects of a memory stream.
func (v *Volatile) Add(account string, subjects []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.filters == nil {
		v.filters = make(map[string][]string)
	}
	filters := v.filters[account]
	for _, s := range subjects {
		if !slices.Contains(filters, s) && !slices.Contains(filters, ">") {
			filters = append(filters, s)
		}
	}
	if len(filters) > maxVolatileFilters {
		filters = []string{">"}
	}
	v.filters[account] = filters
}

// Matcher returns a function that reports whether a flow of the account tells more about the messages of a memory
// stream than the stream's configuration does. It returns nil if the account has had no memory stream.
func (v *Volatile) Matcher(account string) func(*Flow) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	filters := v.filters[account]
	if len(filters) == 0 {
		return nil
	}
	return func(f *Flow) bool {
		if f.Role != Send || f.Subject == Other || slices.Contains(filters, f.Subject) {
			return false
		}
		return slices.ContainsFunc(filters, func(filter string) bool { return subject.Overlaps(f.Subject, filter) })
	}
}
