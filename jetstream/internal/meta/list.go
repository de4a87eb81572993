package meta

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/store/layout"
)

// Key names a stream in a system.
type Key struct{ Account, Stream string }

// subject returns the subject of a stream in the list. Stream names have no dots; account names
// may.
func (k Key) subject() string { return k.Stream + "." + k.Account }

func parseKey(subject []byte) (k Key, ok bool) {
	k.Stream, k.Account, ok = strings.Cut(string(subject), ".")
	return k, ok && k.Stream != "" && k.Account != ""
}

// Stream is the list's entry for a stream. It is immutable: a change makes a new one.
type Stream struct {
	// ID distinguishes it from earlier streams of the same name.
	ID string `json:"id"`
	// Config is the configuration, as the API has it.
	Config json.RawMessage `json:"config,omitempty"`
	// Revision is incremented with each change of the entry.
	Revision uint64 `json:"revision,omitempty"`
	// Members are the servers that should have a copy. The stream's group, if it has one, brings that about.
	Members []string  `json:"members,omitempty"`
	Created time.Time `json:"created,omitzero"`
	// Origin is where the stream was before it was moved last, nil for one that was not.
	Origin *Origin `json:"origin,omitempty"`
	// Group names the group of its copies, and Identity is the identity of their stores: "" and 0 for a
	// stream with one copy.
	Group    string `json:"group,omitempty"`
	Identity uint64 `json:"identity,omitempty"`
	// Holder is the server that has the stream when the group begins: only that one may begin it.
	Holder string `json:"holder,omitempty"`
	// Former is the position of the nats-server copy from which the group began, nil for other streams.
	Former *layout.Former `json:"former,omitempty"`
	// Found is when it was assigned because a server had it on disk, zero if it was created in this meta group.
	Found time.Time `json:"found,omitzero"`
	// Deleted is when it was deleted, zero for a stream that is there.
	Deleted time.Time `json:"deleted,omitzero"`
	// Deletions are the IDs of the last streams that had its name and were deleted. Put sets them.
	Deletions []string `json:"deletions,omitempty"`
	// Dissolved are the last groups that it has had, and that have ended without losing anything.
	Dissolved []string `json:"dissolved,omitempty"`
	// Membership is set if the entry is no stream, but the record of a server.
	Membership *Membership `json:"membership,omitempty"`
}

// Origin is where a stream was.
type Origin struct {
	Members   []string       `json:"members"`
	Placement *api.Placement `json:"placement,omitempty"`
}

// deletedAge is how long the list remembers a stream that was deleted.
const deletedAge = 30 * 24 * time.Hour

// Options are what a list needs.
type Options struct {
	// Store gives the folder and the keys; the list sets the other fields.
	Store file.Options
	// Agreed is called with each change that has been agreed on, in order. Open calls it with the
	// latest change of each stream.
	Agreed func(k Key, s *Stream)
}

// List is one server's copy of the list. Its methods belong to the groups' goroutine. It implements
// quorum.Machine except for End.
type List struct {
	store   *file.Store
	agreed  func(Key, *Stream)
	source  catchup.Source
	target  catchup.Target
	streams map[Key]*Stream // with those that were deleted

	leads  bool
	staged []change   // of a leader, not proposed yet
	ahead  []proposal // not agreed on yet
	failed error      // why it cannot go on
}

type change struct {
	key    Key
	stream *Stream
}

type proposal struct {
	index   uint64
	changes []change
}

// identity is the identity of the list's store, the same for all copies.
const identity = 1

// Open opens or makes a copy of the list.
func Open(opt Options) (*List, error) {
	o := opt.Store
	o.Identity, o.Limits = identity, store.Limits{} // copies remove what the leader says
	o.Sync, o.Replicated = file.SyncInterval, true
	st, err := file.Open(o)
	if err != nil {
		return nil, fmt.Errorf("open the list of streams: %w", err)
	}
	l := &List{store: st, agreed: opt.Agreed}
	if err := l.loadAll(); err != nil {
		return nil, errors.Join(err, st.Close())
	}
	for k, s := range l.streams {
		l.agreed(k, s)
	}
	return l, nil
}

// loadAll reads the list from its store.
func (l *List) loadAll() error {
	l.streams = make(map[Key]*Stream)
	var r store.Record
	for from := uint64(1); ; from = r.Seq + 1 {
		seq, err := l.store.Next(nil, from, &r)
		if errors.Is(err, store.ErrNotFound) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the list of streams at %d: %w", seq, err)
		}
		c, err := parseChange(&r)
		if err != nil {
			return err
		}
		l.streams[c.key] = c.stream
	}
}

func parseChange(r *store.Record) (c change, err error) {
	k, ok := parseKey(r.Subject)
	if !ok {
		return c, fmt.Errorf("read the list of streams: %q at %d is not the name of a stream", r.Subject, r.Seq)
	}
	s := new(Stream)
	if err := json.Unmarshal(r.Payload, s); err != nil {
		return c, fmt.Errorf("read the list of streams: %q at %d is no stream: %w", r.Subject, r.Seq, err)
	}
	return change{k, s}, nil
}

// Get returns a stream, nil if there is none. On the leader that includes changes not yet agreed on.
func (l *List) Get(k Key) *Stream {
	if s := l.streams[k]; s != nil && s.Deleted.IsZero() {
		return s
	}
	return nil
}

// Deleted reports whether the stream with an id was deleted: only then may its data go.
func (l *List) Deleted(k Key, id string) bool {
	s := l.streams[k]
	return s != nil && s.ID == id && !s.Deleted.IsZero()
}

// Each calls f for all streams, in no order.
func (l *List) Each(f func(k Key, s *Stream)) {
	for k, s := range l.streams {
		if s.Deleted.IsZero() {
			f(k, s)
		}
	}
}

// ErrNotLeader means that another server changes the list.
var ErrNotLeader = errors.New("this server does not lead the list of streams")

// Put adds or changes a stream. Only the leader may call it.
func (l *List) Put(k Key, s *Stream) error {
	if !l.leads {
		return ErrNotLeader
	}
	s = s.inherit(l.streams[k])
	text, err := json.Marshal(s)
	if err != nil {
		return fmt.Errorf("list stream %s: %w", k.Stream, err)
	}
	var r store.Record
	r.SetBody([]byte(k.subject()), nil, text)
	r.Time = max(time.Now().UnixNano(), l.store.State().LastTime.UnixNano())
	recs := []store.Record{r}
	if _, err := l.store.Append(recs, false); err != nil || recs[0].Err != nil {
		return fmt.Errorf("list stream %s: %w", k.Stream, errors.Join(err, recs[0].Err))
	}
	l.streams[k] = s
	l.staged = append(l.staged, change{k, s})
	return nil
}

// Delete deletes a stream, and forgets those that were deleted long ago. Only the leader may call it.
func (l *List) Delete(k Key) error {
	s := l.Get(k)
	if s == nil {
		return nil
	}
	now := time.Now().UTC()
	for old, o := range l.streams {
		if !o.Deleted.IsZero() && now.Sub(o.Deleted) > deletedAge {
			if _, err := l.store.Remove(l.store.SubjectState(old.subject()).Last, false); err != nil {
				return fmt.Errorf("forget stream %s: %w", old.Stream, err)
			}
			delete(l.streams, old)
		}
	}
	return l.Put(k, &Stream{ID: s.ID, Members: s.Members, Created: s.Created, Found: s.Found, Deleted: now})
}

// Changes returns the changes since the last call as the entry for an index, nil if there are none.
// It is called from a group's Propose.
func (l *List) Changes(index uint64) ([]byte, error) {
	entry, err := l.store.Changes(index)
	if err != nil || entry == nil {
		return nil, err
	}
	l.ahead = append(l.ahead, proposal{index, l.staged})
	l.staged = nil
	return entry, nil
}
