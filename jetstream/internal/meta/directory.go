package meta

import (
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

// Directory is what a server knows of all streams of the system, as its servers have agreed on
// them. Its methods may be called by any goroutine.
type Directory struct {
	// Warn is called for an entry that cannot be read.
	Warn func(format string, v ...any)

	mu       sync.RWMutex // guards the field below
	accounts map[string]map[string]*Listing
}

// Listing is a stream in the directory. It is immutable: a change makes a new one.
type Listing struct {
	*Stream
	Settings *api.StreamConfig // nil for one that was deleted
	// Replaces is the ID of the deleted stream that had the name before, if this server saw that deletion.
	Replaces string
}

// Deletes reports whether the stream with an ID is known to be deleted: only then may its data go.
func (l *Listing) Deletes(id string) bool {
	return l.Settings == nil && l.ID == id || l.Replaces != "" && l.Replaces == id || slices.Contains(l.Deletions, id)
}

// Note records a change that was agreed on.
func (d *Directory) Note(k Key, s *Stream) {
	l := &Listing{Stream: s}
	if s.Deleted.IsZero() {
		l.Settings = new(api.StreamConfig)
		if err := json.Unmarshal(s.Config, l.Settings); err != nil {
			d.Warn("JetStream: the list of streams has '%s > %s' without a configuration: %v", k.Account, k.Stream, err)
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.accounts == nil {
		d.accounts = make(map[string]map[string]*Listing)
	}
	if d.accounts[k.Account] == nil {
		d.accounts[k.Account] = make(map[string]*Listing)
	}
	if old := d.accounts[k.Account][k.Stream]; old != nil && old.ID == s.ID {
		l.Replaces = old.Replaces
	} else if old != nil && old.Settings == nil {
		l.Replaces = old.ID
	}
	d.accounts[k.Account][k.Stream] = l
}

// Get returns a stream, even a deleted one, or nil if the directory does not know it.
func (d *Directory) Get(account, stream string) *Listing {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.accounts[account][stream]
}

// Live returns a stream that has not been deleted, nil if there is none.
func (d *Directory) Live(account, stream string) *Listing {
	if l := d.Get(account, stream); l != nil && l.Settings != nil {
		return l
	}
	return nil
}

// AwaitDeleted waits until the directory knows that a stream was deleted, for about a second at most.
func (d *Directory) AwaitDeleted(k Key, id string) {
	d.await(func() bool {
		l := d.Live(k.Account, k.Stream)
		return l == nil || l.ID != id
	})
}

// AwaitAlone waits until the directory knows that a stream no longer has a group, for about a
// second at most.
func (d *Directory) AwaitAlone(k Key) {
	d.await(func() bool {
		l := d.Live(k.Account, k.Stream)
		return l == nil || l.Group == ""
	})
}

// AwaitChanged waits until a stream's listing is no longer old, for about a second at most.
func (d *Directory) AwaitChanged(k Key, old *Listing) {
	d.await(func() bool { return d.Get(k.Account, k.Stream) != old })
}

func (d *Directory) await(known func() bool) {
	for range 1000 {
		if known() {
			return
		}
		<-time.After(time.Millisecond)
	}
}

// Each calls f for the streams of an account, in no order, until it returns false.
func (d *Directory) Each(account string, f func(name string, l *Listing) bool) {
	d.mu.RLock()
	defer d.mu.RUnlock()
	for name, l := range d.accounts[account] {
		if l.Settings != nil && !f(name, l) {
			return
		}
	}
}

// All returns all streams that have not been deleted.
func (d *Directory) All() map[Key]*Listing {
	d.mu.RLock()
	defer d.mu.RUnlock()
	all := make(map[Key]*Listing)
	for account, streams := range d.accounts {
		for name, l := range streams {
			if l.Settings != nil {
				all[Key{account, name}] = l
			}
		}
	}
	return all
}

// LacksCopy reports whether a server should have a copy of a replicated stream that is not open there.
func (d *Directory) LacksCopy(server string, isOpen func(k Key) bool) bool {
	for k, l := range d.All() {
		if l.Group != "" && slices.Contains(l.Members, server) && !isOpen(k) {
			return true
		}
	}
	return false
}

// Clear forgets all streams, before the server joins another list.
func (d *Directory) Clear() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.accounts = nil
}

// Desired returns where the copies should be, and what the change is waiting for. id returns the
// peer ID of a server.
func (l *Listing) Desired(id func(server string) string, typ, text string) *api.Desired {
	d := &api.Desired{Status: api.DesiredStatus{Type: typ, Description: text}}
	if o := l.Origin; o != nil {
		d.Origin = &api.DesiredOrigin{Replicas: len(o.Members), Placement: o.Placement}
	}
	for _, server := range l.Members {
		d.Replicas = append(d.Replicas, api.Peer{Name: server, Peer: id(server)})
	}
	return d
}

// Overlaps reports whether another stream of an account has a subject in common with c.
func (d *Directory) Overlaps(account string, c *api.StreamConfig) (yes bool) {
	d.Each(account, func(name string, l *Listing) bool {
		yes = name != c.Name && l.Settings.Overlap(c)
		return !yes
	})
	return yes
}
