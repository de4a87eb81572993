package meta

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/catchup"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
)

// Key identifies a stream by its account and its name.
type Key struct{ Account, Stream string }

// subject returns the subject of a stream's record in the store. The stream name comes first because it cannot
// contain dots, whereas an account name can.
func (k Key) subject() string { return k.Stream + "." + k.Account }

func parseKey(subject []byte) (k Key, ok bool) {
	k.Stream, k.Account, ok = strings.Cut(string(subject), ".")
	return k, ok && k.Stream != "" && k.Account != ""
}

// Record is the meta group's entry for a stream. It is immutable: a change creates a new Record.
type Record struct {
	// ID distinguishes the stream from earlier streams of the same name.
	ID string `json:"id"`
	// Config is the stream's configuration, in the JSON format of the API.
	Config json.RawMessage `json:"config,omitempty"`
	// Revision is incremented with each change of the entry.
	Revision uint64 `json:"revision,omitempty"`
	// Members are the servers that should have a replica. The stream's group, if it has one, changes its
	// membership to match.
	Members []string  `json:"members,omitempty"`
	Created time.Time `json:"created,omitzero"`
	// PlacementBeforeMove is the stream's placement before its last move, nil if it was never moved.
	PlacementBeforeMove *PreviousPlacement `json:"origin,omitempty"`
	// Group is the name of the stream's Raft group, or "" for an unreplicated stream.
	Group string `json:"group,omitempty"`
	// StoreIdentity is the ID that the message stores of all the stream's replicas share, or 0 for an unreplicated
	// stream.
	StoreIdentity uint64 `json:"identity,omitempty"`
	// BootstrapServer is the server that has the stream's data when the group is created. Only that server may
	// bootstrap the group.
	BootstrapServer string `json:"holder,omitempty"`
	// Forming is set until the Raft group of a new stream can survive the loss of its bootstrap server. A forming
	// stream acknowledges nothing, not even its create request. It can therefore be deleted safely if the bootstrap
	// server is lost. Once Forming is cleared, StateMachine.Put keeps it cleared.
	Forming bool `json:"forming,omitempty"`
	// Migrated is the log position of the nats-server replica from which the group was bootstrapped. It is nil if the
	// stream was not migrated from a nats-server cluster.
	Migrated *layout.Migrated `json:"former,omitempty"`
	// FoundOnDiskAt is set if a server found the stream on its disk and had it assigned. It is the time of that
	// assignment. It is zero if the stream was created through this meta group.
	FoundOnDiskAt time.Time `json:"found,omitzero"`
	// Deleted is when the stream was deleted, or zero for a live stream.
	Deleted time.Time `json:"deleted,omitzero"`
	// Withdrawn is set if the stream was deleted while it was forming, by a server and not by a client.
	Withdrawn bool `json:"withdrawn,omitempty"`
	// DeletedBy identifies the API request that deleted the stream, or is "". A live stream has that of its
	// predecessor.
	DeletedBy string `json:"deleted_by,omitempty"`
	// DeletedIDs are the IDs of the most recently deleted streams of the same name. StateMachine.Put fills them in.
	DeletedIDs []string `json:"deletions,omitempty"`
	// DissolvedGroups are the names of the stream's most recent Raft groups that were dissolved without losing data.
	DissolvedGroups []string `json:"dissolved,omitempty"`
	// Membership is set if this is the record of a server rather than a stream.
	Membership *Membership `json:"membership,omitempty"`
	// Requests is set in the one record that lists API requests; see StateMachine.PutRequests.
	Requests json.RawMessage `json:"requests,omitempty"`
	AssignPrecondition
}

// AssignPrecondition holds the conditions that the meta leader checks before it assigns a new stream. They concern the
// existing record with the same stream name. A Precondition is sent with the proposed record, but is not stored.
type AssignPrecondition struct {
	// TombstoneID detects a deletion that happened after the new stream's servers were chosen. It is the ID of the
	// deleted stream that was on record under this name at that time, or "" if there was none. The assignment is
	// refused if the name now has a different tombstone. A nil pointer skips the check.
	TombstoneID *string `json:"follows,omitempty"`
	// Recreates is set when the new stream replaces a memory stream whose data was lost. It is the old stream's ID. The
	// assignment is refused unless the old stream is still assigned.
	Recreates string `json:"recreates,omitempty"`
}

// PreviousPlacement is the placement of a stream before a move.
type PreviousPlacement struct {
	Members   []string       `json:"members"`
	Placement *api.Placement `json:"placement,omitempty"`
}

// tombstoneLifetime is how long the tombstone of a deleted stream is kept.
const tombstoneLifetime = 30 * 24 * time.Hour

// maxExpiredTombstones is how many tombstones one entry removes. [JC-191]
const maxExpiredTombstones = 4096

// Options configure a StateMachine.
type Options struct {
	// Store specifies the directory and the encryption keys. Open sets its other fields.
	Store file.Options
	// OnCommitted is called with each committed change, in order. Open calls it with the latest change of each
	// stream.
	OnCommitted func(k Key, rec *Record)
}

// StateMachine is one server's replica of the meta group's state. Its methods must be called on the goroutine that
// drives the Raft groups. It implements all methods of raft.StateMachine except GroupEnded.
type StateMachine struct {
	store       *file.Store
	onCommitted func(Key, *Record)
	sender      catchup.SnapshotSender
	receiver    catchup.SnapshotReceiver
	records     map[Key]*Record // including tombstones
	expiredAt   time.Time       // when expireTombstones last read the records

	leads       bool           // this server is the meta leader
	staged      []recordChange // the leader's changes that are not proposed yet
	uncommitted []proposal     // proposed, not committed yet
	fatalErr    error          // a fatal error, which is returned when the next entry is applied or committed
}

// recordChange is a new record for a stream.
type recordChange struct {
	key    Key
	record *Record
}

// proposal holds the changes that the leader has proposed in the Raft log entry at index.
type proposal struct {
	index   uint64
	changes []recordChange
}

// storeIdentity is the identity of the meta store, the same for all replicas.
const storeIdentity = 1

// Open opens or creates the meta store.
func Open(opt Options) (*StateMachine, error) {
	o := opt.Store
	// Open the store without limits. Only the leader sets limits, because a follower must not remove messages on its
	// own.
	o.Identity, o.Limits = storeIdentity, store.Limits{}
	o.Sync, o.Replicated = file.SyncInterval, true
	st, err := file.Open(o)
	if err != nil {
		return nil, fmt.Errorf("open the meta store: %w", err)
	}
	sm := &StateMachine{store: st, onCommitted: opt.OnCommitted}
	if err := sm.loadAll(); err != nil {
		return nil, errors.Join(err, st.Close())
	}
	for k, rec := range sm.records {
		sm.onCommitted(k, rec)
	}
	return sm, nil
}

// loadAll reads all records from the store.
func (sm *StateMachine) loadAll() error {
	sm.records = make(map[Key]*Record)
	var r store.Record
	for from := uint64(1); ; from = r.Seq + 1 {
		seq, err := sm.store.Next(nil, from, &r)
		if errors.Is(err, store.ErrNotFound) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the meta store at %d: %w", seq, err)
		}
		c, err := parseChange(&r)
		if err != nil {
			return err
		}
		sm.records[c.key] = c.record
	}
}

func parseChange(r *store.Record) (c recordChange, err error) {
	k, ok := parseKey(r.Subject)
	if !ok {
		return c, fmt.Errorf("read the meta store: %q at %d is not the name of a stream", r.Subject, r.Seq)
	}
	rec := new(Record)
	if err := json.Unmarshal(r.Payload, rec); err != nil {
		return c, fmt.Errorf("read the meta store: %q at %d is no stream: %w", r.Subject, r.Seq, err)
	}
	return recordChange{k, rec}, nil
}

// Get returns the record of a live stream, or nil if there is none. On the leader, the result includes changes that
// are not committed yet.
func (sm *StateMachine) Get(k Key) *Record {
	if rec := sm.records[k]; rec != nil && rec.Deleted.IsZero() {
		return rec
	}
	return nil
}

// IsDeleted reports whether the stream with the given ID was deleted. A server may remove a stream's data only if the
// result is true.
func (sm *StateMachine) IsDeleted(k Key, id string) bool {
	rec := sm.records[k]
	return rec != nil && rec.ID == id && !rec.Deleted.IsZero()
}

// Each calls f for all streams, in no particular order.
func (sm *StateMachine) Each(f func(k Key, rec *Record)) {
	for k, rec := range sm.records {
		if rec.Deleted.IsZero() {
			f(k, rec)
		}
	}
}

// ErrNotLeader means that this server is not the meta leader.
var ErrNotLeader = errors.New("this server is not the meta leader")

// Put adds or changes a stream. Only the leader may call it.
func (sm *StateMachine) Put(k Key, rec *Record) error {
	return sm.stageRecord(k, rec.inheritDeletionHistory(sm.records[k]))
}

// Replace deletes a stream and assigns another of the same name in one change, so that no server sees the name
// unassigned. Only the leader may call it.
func (sm *StateMachine) Replace(k Key, rec *Record) error {
	old := sm.Get(k)
	if old != nil {
		old = &Record{ID: old.ID, DeletedIDs: old.DeletedIDs, Deleted: time.Now().UTC()}
	}
	return sm.stageRecord(k, rec.inheritDeletionHistory(cmp.Or(old, sm.records[k])))
}

// stageRecord stores a record, and adds it to the changes that are proposed next.
func (sm *StateMachine) stageRecord(k Key, rec *Record) error {
	if !sm.leads {
		return ErrNotLeader
	}
	text, err := json.Marshal(rec)
	if err != nil {
		return fmt.Errorf("assign stream %s: %w", k.Stream, err)
	}
	var r store.Record
	r.SetBody([]byte(k.subject()), nil, text)
	r.Time = max(time.Now().UnixNano(), sm.store.State().LastTime.UnixNano())
	recs := []store.Record{r}
	if _, err := sm.store.Append(recs, false); err != nil || recs[0].Err != nil {
		return fmt.Errorf("assign stream %s: %w", k.Stream, errors.Join(err, recs[0].Err))
	}
	sm.records[k] = rec
	sm.staged = append(sm.staged, recordChange{k, rec})
	return nil
}

// Delete replaces a stream's record with a tombstone, and removes the tombstones that are older than
// tombstoneLifetime. Only the leader may call it.
func (sm *StateMachine) Delete(k Key) error { return sm.DeleteFor(k, "") }

// DeleteFor is like Delete, and records which API request has deleted the stream.
func (sm *StateMachine) DeleteFor(k Key, request string) error {
	return sm.putTombstone(k, &Record{DeletedBy: request})
}

// Withdraw is like Delete, for a forming stream whose creation has failed.
func (sm *StateMachine) Withdraw(k Key) error { return sm.putTombstone(k, &Record{Withdrawn: true}) }

// putTombstone completes a tombstone, and stores it in place of a live stream's record.
func (sm *StateMachine) putTombstone(k Key, t *Record) error {
	rec := sm.Get(k)
	if rec == nil {
		return nil
	}
	now := time.Now().UTC()
	if err := sm.expireTombstones(now); err != nil {
		return err
	}
	t.ID = rec.ID
	t.Members = rec.Members
	t.Created = rec.Created
	t.FoundOnDiskAt = rec.FoundOnDiskAt
	t.Deleted = now
	return sm.Put(k, t)
}

// expireTombstones removes the tombstones that are older than tombstoneLifetime. It reads all records, so it does that
// at most once an hour, unless it has had to leave some for the next deletion.
func (sm *StateMachine) expireTombstones(now time.Time) error {
	if time.Since(sm.expiredAt) < time.Hour {
		return nil
	}
	numExpired := 0
	for k, rec := range sm.records {
		if numExpired == maxExpiredTombstones {
			return nil
		}
		if !rec.Deleted.IsZero() && now.Sub(rec.Deleted) > tombstoneLifetime {
			if _, err := sm.store.Remove(sm.store.SubjectState(k.subject()).Last, false); err != nil {
				return fmt.Errorf("forget stream %s: %w", k.Stream, err)
			}
			delete(sm.records, k)
			numExpired++
		}
	}
	sm.expiredAt = time.Now()
	return nil
}

// DrainChangesAsLogEntry returns the changes made since the last call, encoded as the Raft log entry for index, or nil
// if there are none. It is called from the group's Propose.
func (sm *StateMachine) DrainChangesAsLogEntry(index uint64) ([]byte, error) {
	entry, err := sm.store.Changes(index)
	if err != nil || entry == nil {
		return nil, err
	}
	sm.uncommitted = append(sm.uncommitted, proposal{index, sm.staged})
	sm.staged = nil
	return entry, nil
}
