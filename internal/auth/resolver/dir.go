package resolver

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/base/mono"
	"github.com/midge-nats/midge/internal/base/textfile"
)

// The parts of file names that mark a token, a deletion, and a file that is still being written.
const (
	jwtSuffix     = ".jwt"
	deletedSuffix = ".jwt.deleted"
	tempPrefix    = ".writing-"
)

// Settings configure a directory of tokens.
type Settings struct {
	Dir string
	// Cache makes the directory a cache, which evicts tokens: the least recently used token when Limit is reached, and
	// any token that was saved more than TTL ago. If Cache is not set, a token that would exceed Limit is refused.
	Cache bool
	Limit int64         // maximum number of tokens; 0 for no limit
	TTL   time.Duration // 0 means that tokens never expire
	// AllowDelete permits deleting tokens. The file of a deleted token is removed if HardDelete is set, and renamed
	// otherwise. The request to delete it is kept in both cases.
	AllowDelete, HardDelete bool
}

// Dir keeps tokens in files named <account>.jwt. A token survives a crash once Save has returned; a crash
// during Save leaves either the old or the new token intact.
type Dir struct {
	settings Settings

	mu         sync.Mutex          // guards the fields below and the directory
	entries    map[string]*entry   // the index of token files, by account public key
	deletions  map[string]deletion // by account public key
	hash       [sha256.Size]byte   // XOR of the hashes of all tokens
	useCounter uint64              // incremented at each use of a token, for LRU eviction
}

// entry is the in-memory index entry for one token file.
type entry struct {
	hash     [sha256.Size]byte // SHA-256 of the token
	issuedAt int64             // when the token was issued, in Unix seconds
	savedAt  mono.Time
	lastUse  uint64 // the value of Dir.useCounter when the token was last used
}

// Open indexes the tokens in a directory, creating the directory if necessary. If a file is named after an account but
// does not hold that account's token, Open leaves the file alone and adds an error to the ignored result.
func Open(set Settings) (d *Dir, ignored []error, err error) {
	d = &Dir{settings: set, entries: make(map[string]*entry), deletions: make(map[string]deletion)}
	if err := os.MkdirAll(set.Dir, 0o755); err != nil {
		return nil, nil, fmt.Errorf("jwt directory: %w", err)
	}
	files, err := os.ReadDir(set.Dir)
	if err != nil {
		return nil, nil, fmt.Errorf("jwt directory: %w", err)
	}
	for _, f := range files {
		name := f.Name()
		if d.isLeftoverTempFile(name) { // left over from a crash
			if err := os.Remove(filepath.Join(set.Dir, name)); err != nil {
				ignored = append(ignored, fmt.Errorf("jwt directory: %w", err))
			}
			continue
		}
		// The names are sorted, so an account's token comes before its deletion.
		var err error
		switch id, _, _ := strings.Cut(name, "."); {
		case !nkeys.IsValidPublicAccountKey(id):
		case name == id+jwtSuffix:
			err = d.indexFile(id, f)
		case name == id+deletedSuffix:
			err = d.indexDeletion(id)
		}
		if err != nil {
			ignored = append(ignored, fmt.Errorf("%s: %w", filepath.Join(set.Dir, name), err))
		}
	}
	return d, ignored, nil
}

// isLeftoverTempFile reports whether a file is a temporary file that a crash left behind. Such a file has the name of a
// temporary file, and is either empty or begins like a token.
func (d *Dir) isLeftoverTempFile(name string) bool {
	number, ok := strings.CutPrefix(name, tempPrefix)
	if !ok || number == "" || strings.Trim(number, "0123456789") != "" {
		return false
	}
	b, err := os.ReadFile(filepath.Join(d.settings.Dir, name))
	return err == nil && (len(b) == 0 || bytes.HasPrefix(b, []byte("eyJ")))
}

// moveAside renames a file to base followed by the first unused number. It does nothing if the file does not exist.
func (d *Dir) moveAside(name, base string) error {
	for n := 1; ; n++ {
		to := fmt.Sprintf("%s.%d", base, n)
		if _, err := os.Lstat(to); err == nil {
			continue
		}
		if err := os.Rename(name, to); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("jwt directory: %w", err)
		}
		return nil
	}
}

// indexFile adds an existing file to the index.
func (d *Dir) indexFile(id string, f os.DirEntry) error {
	info, err := f.Info()
	if err != nil {
		return err
	}
	token, err := readToken(d.path(id))
	if err != nil {
		return err
	}
	c, err := Decode(token)
	if err != nil {
		return err
	}
	if c.Subject != id {
		return fmt.Errorf("holds the token of %s", c.Subject)
	}
	// A file from the future was written while the clock was ahead, and counts as new.
	d.indexToken(id, token, c.IssuedAt, mono.Now().Add(-max(time.Since(info.ModTime()), 0)))
	return nil
}

// indexToken adds a token to the index, replacing any earlier entry for the account.
func (d *Dir) indexToken(id, token string, iat int64, saved mono.Time) {
	d.removeFromIndex(id)
	d.useCounter++
	e := &entry{hash: sha256.Sum256([]byte(token)), issuedAt: iat, savedAt: saved, lastUse: d.useCounter}
	d.entries[id] = e
	d.xorIntoHash(e)
}

func (d *Dir) removeFromIndex(id string) {
	if e := d.entries[id]; e != nil {
		d.xorIntoHash(e)
		delete(d.entries, id)
	}
}

// xorIntoHash XORs an entry's hash into the directory's hash. The same operation adds the entry and removes it.
func (d *Dir) xorIntoHash(e *entry) {
	for i := range d.hash {
		d.hash[i] ^= e.hash[i]
	}
}

func (d *Dir) path(id string) string { return filepath.Join(d.settings.Dir, id+jwtSuffix) }

// readToken returns the token in a file. The file may have been put there by hand, so the token may also stand
// between BEGIN and END lines, as tools save it.
func readToken(path string) (string, error) {
	b, err := textfile.ReadKeyMaterial(path)
	if err != nil {
		return "", err
	}
	token, err := jwt.ParseDecoratedJWT(b)
	return strings.TrimSpace(token), err
}

// Load returns an account's token, or ErrUnknownAccount.
func (d *Dir) Load(id string) (string, error) {
	// Validate id, because it is used as a file name.
	if !nkeys.IsValidPublicAccountKey(id) {
		return "", ErrUnknownAccount
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.entries[id]
	if e == nil {
		return "", ErrUnknownAccount
	}
	if d.isExpired(e) {
		return "", errors.Join(ErrUnknownAccount, d.remove(id, true))
	}
	d.useCounter++
	e.lastUse = d.useCounter
	return readToken(d.path(id))
}

func (d *Dir) isExpired(e *entry) bool {
	return d.settings.TTL > 0 && mono.Since(e.savedAt) > d.settings.TTL
}

// Save writes an account's token, replacing the previous one. It returns ErrOlder or ErrDeleted if the directory has a
// later state of the account. The caller must have checked the signature.
func (d *Dir) Save(id, token string) error {
	_, payload := peek(token)
	iat := payload.IssuedAt
	if payload.Subject != id || !nkeys.IsValidPublicAccountKey(id) {
		return errors.New("subject does not match jwt content")
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.entries[id]
	switch {
	case e != nil && e.hash == sha256.Sum256([]byte(token)):
		e.savedAt = mono.Now()
		return nil
	case e != nil && iat < e.issuedAt:
		return ErrOlder
	case e == nil && d.isDeleted(id, iat):
		return ErrDeleted
	case e == nil:
		if err := d.makeSpaceForToken(); err != nil {
			return err
		}
		// The account is not in the index, so if a file with this name exists, it does not hold a token of the
		// account. Keep it rather than overwrite it.
		if err := d.moveAside(d.path(id), d.path(id)); err != nil {
			return err
		}
	}
	if err := d.write(d.path(id), token); err != nil {
		return err
	}
	d.indexToken(id, token, iat, mono.Now())
	return nil
}

// HasSpaceFor reports whether an account's token fits within the limit without evicting another.
func (d *Dir) HasSpaceFor(id string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.entries[id] != nil || d.isBelowLimit()
}

func (d *Dir) isBelowLimit() bool {
	return d.settings.Limit <= 0 || int64(len(d.entries)) < d.settings.Limit
}

// makeSpaceForToken makes sure that one more token fits within the limit.
func (d *Dir) makeSpaceForToken() error {
	if d.isBelowLimit() {
		return nil
	}
	if !d.settings.Cache {
		return fmt.Errorf("jwt directory: limit of %d reached", d.settings.Limit)
	}
	oldest := ""
	for id, e := range d.entries {
		if oldest == "" || e.lastUse < d.entries[oldest].lastUse {
			oldest = id
		}
	}
	return d.remove(oldest, true)
}

// List returns the accounts that have a token, sorted.
func (d *Dir) List() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	ids := make([]string, 0, len(d.entries))
	for id := range d.entries {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

// Hash returns the XOR of the SHA-256 hashes of all tokens. Directories with equal hashes hold the same
// tokens.
func (d *Dir) Hash() [sha256.Size]byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.hash
}

// IsFullResolver reports whether the directory is meant to hold the token of every account, as opposed to being a
// cache.
func (d *Dir) IsFullResolver() bool { return !d.settings.Cache }

// Path returns the path of the directory.
func (d *Dir) Path() string { return d.settings.Dir }
