package resolver

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/nats-io/jwt/v2"
)

// The errors of deletions. Their texts are those of nats-server.
var (
	ErrNoDelete = errors.New("delete must be enabled in server config")
	ErrDeleted  = errors.New("jwt was deleted, it must be re-issued")
	ErrReissued = errors.New("jwt was re-issued after the delete")
)

// deletion is the index entry for a file <account>.jwt.deleted. Like that of nats-server, the file holds the operator's
// request, which proves the deletion to other servers. Directories of midge 0.6.0 and nats-server 2.15.3 have the
// deleted token there.
type deletion struct {
	issuedAt  int64 // tokens that were issued up to this second are deleted
	isRequest bool
}

// indexDeletion adds an existing file to the index.
func (d *Dir) indexDeletion(id string) error {
	token, err := readToken(d.deletionPath(id))
	if err != nil {
		return err
	}
	c, err := DecodeWith(jwt.DecodeGeneric, token)
	if err != nil {
		return err
	}
	_, isRequest := c.Data["accounts"]
	d.deletions[id] = deletion{c.IssuedAt, isRequest}
	// A crash has come between the two steps of Delete, or the token was copied back.
	if e := d.entries[id]; e != nil && isRequest && e.issuedAt <= c.IssuedAt {
		d.removeFromIndex(id)
		return fmt.Errorf("deletes %s: %w", id+jwtSuffix, ErrDeleted)
	}
	return nil
}

func (d *Dir) deletionPath(id string) string { return d.path(id) + ".deleted" }

// CheckDeleteAllowed returns ErrNoDelete unless tokens may be deleted.
func (d *Dir) CheckDeleteAllowed() error {
	if !d.settings.AllowDelete {
		return ErrNoDelete
	}
	return nil
}

// Delete removes an account's token, and keeps the request, which was issued at the given Unix time. It also does so
// for an unknown account, whose token another server may offer. It reports whether the account has become deleted,
// which may hold together with an error of the file system.
func (d *Dir) Delete(id, request string, issuedAt int64) (bool, error) {
	if err := d.CheckDeleteAllowed(); err != nil {
		return false, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.entries[id]
	if e != nil && e.issuedAt > issuedAt {
		return false, ErrReissued
	}
	before, wasDeleted := d.deletions[id]
	var err error
	if !before.isRequest || before.issuedAt < issuedAt {
		if !before.isRequest {
			err = d.moveAside(d.deletionPath(id), d.deletionPath(id))
		}
		if err == nil {
			err = d.write(d.deletionPath(id), request)
		}
		d.deletions[id] = deletion{max(issuedAt, before.issuedAt), err == nil}
	}
	if e == nil {
		return !wasDeleted || before.issuedAt < issuedAt, err
	}
	// The token goes even if a full disk has no room for the request.
	return true, errors.Join(err, d.remove(id, d.settings.HardDelete))
}

// remove takes a token out of the directory. Unless hard is set, its file is kept as <account>.jwt.deleted.<number>.
func (d *Dir) remove(id string, hard bool) error {
	d.removeFromIndex(id)
	if !hard {
		return errors.Join(d.moveAside(d.path(id), d.deletionPath(id)), d.syncDir())
	}
	if err := os.Remove(d.path(id)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("jwt directory: %w", err)
	}
	return d.syncDir()
}

// isDeleted reports whether a deletion covers the account's token that was issued at the given Unix time.
func (d *Dir) isDeleted(id string, issuedAt int64) bool {
	x, ok := d.deletions[id]
	return ok && issuedAt <= x.issuedAt
}

// ListDeleted returns the accounts that were ever deleted, sorted.
func (d *Dir) ListDeleted() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Keys(d.deletions))
}

// LoadDeletion returns the request that has deleted an account. It returns ErrUnknownAccount if there is none, or if
// the account has a newer token.
func (d *Dir) LoadDeletion(id string) (string, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.deletions[id].isRequest || d.entries[id] != nil {
		return "", ErrUnknownAccount
	}
	return readToken(d.deletionPath(id))
}
