package server

import (
	"sync"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/auth/resolver"
)

// DeleteTokens sets what happens to the token of a deleted account.
type DeleteTokens int

// The values of DeleteTokens.
const (
	NoDelete      DeleteTokens = iota // deletion is refused
	RenameDeleted                     // the file stays under another name
	HardDelete                        // the file is removed
)

// DirAccResolver is an AccountResolver that keeps tokens as files: the resolver "full" of
// a configuration. Servers of a system exchange what they have.
type DirAccResolver struct {
	set conf.Resolver
	dir *resolver.Dir

	mu     sync.Mutex // guards the field below
	update func(id, token string) error
}

// NewDirAccResolver opens a directory of tokens, and creates it if need be. It holds at most limit tokens, any
// number if that is 0, and synchronizes with other servers at the interval, each minute if that is 0.
func NewDirAccResolver(path string, limit int64, syncInterval time.Duration, deleted DeleteTokens) (*DirAccResolver, error) {
	r := &DirAccResolver{set: conf.Resolver{
		Type: "full", Dir: path, Limit: limit, Interval: syncInterval, AllowDelete: deleted != NoDelete, HardDelete: deleted == HardDelete,
	}}
	var err error
	r.dir, _, err = resolver.Open(resolver.Settings{Dir: path, Limit: limit, AllowDelete: r.set.AllowDelete, HardDelete: r.set.HardDelete})
	if err != nil {
		return nil, err
	}
	r.update = r.dir.Save
	return r, nil
}

// Load implements AccountResolver.
func (r *DirAccResolver) Load(id string) (string, error) { return r.dir.Load(id) }

// Store implements AccountResolver. A running server applies the token at once.
func (r *DirAccResolver) Store(id, token string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.update(id, token)
}

// setUpdate sets the function that stores tokens: that of a running server, which also
// applies them.
func (r *DirAccResolver) setUpdate(update func(id, token string) error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.update = update
}
