package server

import (
	"sync"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/auth/resolver"
)

// DeleteTokens selects what a DirAccResolver does with the JWT file of a deleted account.
type DeleteTokens int

// What happens to an account's JWT file when the account is deleted.
const (
	NoDelete      DeleteTokens = iota // deletion is refused
	RenameDeleted                     // the file is renamed and kept
	HardDelete                        // the file is removed
)

// DirAccResolver is an AccountResolver that stores account JWTs as files. It corresponds to the resolver type "full"
// in a configuration file. Connected servers synchronize their JWTs with each other.
type DirAccResolver struct {
	settings conf.Resolver
	dir      *resolver.Dir

	mu     sync.Mutex                   // guards the field below
	update func(id, token string) error // stores a JWT; a running server also applies it to the account
}

// NewDirAccResolver opens a directory of account JWTs, creating it if necessary. The resolver stores at most limit
// JWTs; 0 means no limit. It synchronizes with other servers every syncInterval; 0 means every minute.
func NewDirAccResolver(path string, limit int64, syncInterval time.Duration, deleted DeleteTokens) (*DirAccResolver, error) {
	r := &DirAccResolver{settings: conf.Resolver{
		Type: "full", Dir: path, Limit: limit, Interval: syncInterval, AllowDelete: deleted != NoDelete, HardDelete: deleted == HardDelete,
	}}
	var err error
	r.dir, _, err = resolver.Open(resolver.Settings{Dir: path, Limit: limit, AllowDelete: r.settings.AllowDelete, HardDelete: r.settings.HardDelete})
	if err != nil {
		return nil, err
	}
	r.update = r.dir.Save
	return r, nil
}

// Load implements AccountResolver.
func (r *DirAccResolver) Load(id string) (string, error) { return r.dir.Load(id) }

// Store implements AccountResolver. If a server is running with this resolver, it applies the JWT at once.
func (r *DirAccResolver) Store(id, token string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.update(id, token)
}

// setStoreFunc replaces the function that Store calls. A running server installs a function that both stores a JWT and
// applies it to the account.
func (r *DirAccResolver) setStoreFunc(update func(id, token string) error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.update = update
}
