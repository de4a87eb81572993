package meta

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// server is one replica of the meta group, with the changes reported to it.
type server struct {
	*StateMachine
	disk        *vfs.Mem
	reportedIDs map[Key]string // IDs of the live streams
}

func (s *server) open(t *testing.T) {
	t.Helper()
	var err error
	s.StateMachine, err = Open(Options{
		Store: file.Options{FS: s.disk, Dir: "list"},
		OnCommitted: func(k Key, x *Record) {
			delete(s.reportedIDs, k)
			if x.Deleted.IsZero() {
				s.reportedIDs[k] = x.ID
			}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
}

// liveIDs returns the IDs of the live streams.
func (s *server) liveIDs() map[Key]string {
	all := make(map[Key]string)
	s.Each(func(k Key, x *Record) { all[k] = x.ID })
	return all
}

// testGroup holds the replicas of a meta group and their committed log.
type testGroup struct {
	t       *testing.T
	servers []*server
	log     [][]byte
}

func newTestGroup(t *testing.T, n int) *testGroup {
	y := &testGroup{t: t}
	for range n {
		s := &server{disk: vfs.NewMem(), reportedIDs: map[Key]string{}}
		s.open(t)
		y.servers = append(y.servers, s)
	}
	return y
}

func (y *testGroup) must(err error) {
	y.t.Helper()
	if err != nil {
		y.t.Fatal(err)
	}
}

// commit commits the leader's changes, and applies them on the other servers.
func (y *testGroup) commit(leader *server) {
	y.t.Helper()
	index := uint64(len(y.log) + 1)
	entry, err := leader.DrainChangesAsLogEntry(index)
	y.must(err)
	if entry == nil {
		return
	}
	y.log = append(y.log, entry)
	y.must(leader.Committed(index))
	for _, s := range y.servers {
		if s != leader {
			y.catchUp(s)
		}
	}
}

func (y *testGroup) catchUp(s *server) {
	y.t.Helper()
	for i := s.Applied(); i < uint64(len(y.log)); i++ {
		y.must(s.Apply(i+1, y.log[i]))
	}
}

// Streams are created and deleted under changing leaders, which may lose uncommitted changes. All servers end with the
// same state, and each has reported that whole state through OnCommitted.
func TestMetaReplicasConverge(t *testing.T) {
	from, to := testutil.SeedRange(20)
	for seed := from; seed < to; seed++ {
		rng := rand.New(rand.NewPCG(seed, 2))
		y := newTestGroup(t, 3)
		leader := y.servers[0]
		leader.Lead(1)
		for n := range 200 {
			k := Key{fmt.Sprintf("A.%d", rng.IntN(2)), fmt.Sprint("S", rng.IntN(8))}
			switch r := rng.IntN(20); {
			case r < 9:
				y.must(leader.Put(k,
					&Record{ID: fmt.Sprint(n), Config: json.RawMessage(`{"name":"S"}`), Members: []string{"N1"}, Created: time.Unix(1, 0).UTC()}))
			case r < 12:
				y.must(leader.Delete(k))
			case r < 18:
				y.commit(leader)
			case r == 18: // change the leader
				leader.Follow("")
				leader = y.servers[rng.IntN(3)]
				leader.Lead(uint64(n))
			default: // crash and restart a follower, which may lose unsynced data
				s := y.servers[rng.IntN(3)]
				if s != leader {
					s.disk = s.disk.Crash(rng)
					s.open(t)
					y.catchUp(s)
				}
			}
		}
		y.commit(leader)
		want := leader.liveIDs()
		for i, s := range y.servers {
			if got := s.liveIDs(); !maps.Equal(got, want) || !maps.Equal(s.reportedIDs, want) {
				t.Fatalf("seed %d: server %d has %v and reported %v, want %v (MIDGE_SEED=%d runs it alone)", seed, i, got, s.reportedIDs, want, seed)
			}
		}
	}
}

// A server that was offline for a long time gets a snapshot. It recognizes deleted streams by their IDs, so it does not
// mistake a later stream of the same name for the deleted one. [JC-97]
func TestSnapshotForOfflineServer(t *testing.T) {
	y := newTestGroup(t, 2)
	leader, offline := y.servers[0], y.servers[1]
	leader.Lead(1)
	orders := Key{"A", "ORDERS"}
	jobs := Key{"A", "JOBS"}
	kept := Key{"A", "KEPT"}
	for _, k := range []Key{orders, jobs, kept} {
		y.must(leader.Put(k, &Record{ID: "first"}))
	}
	y.commit(leader)

	y.servers = y.servers[:1]
	y.must(leader.Delete(orders))
	y.must(leader.Delete(jobs))
	y.commit(leader)
	y.must(leader.Put(jobs, &Record{ID: "second"}))
	y.commit(leader)
	index := uint64(len(y.log))
	var ask []byte
	for first := true; first || ask != nil; first = false {
		part, err := leader.Snapshot(index, ask)
		y.must(err)
		ask, err = offline.InstallSnapshot(index, part, first)
		y.must(err)
	}
	if offline.Applied() != index || offline.Get(orders) != nil || offline.Get(jobs).ID != "second" || offline.Get(kept).ID != "first" {
		t.Errorf("after %d of %d entries it has %v", offline.Applied(), index, offline.liveIDs())
	}
	if !offline.IsDeleted(orders, "first") || offline.IsDeleted(orders, "other") || offline.IsDeleted(jobs, "second") {
		t.Error("what was deleted is not known by its id")
	}
	if want := map[Key]string{jobs: "second", kept: "first"}; !maps.Equal(offline.reportedIDs, want) {
		t.Errorf("it reported %v, want %v", offline.reportedIDs, want)
	}
}

// A tombstone that is more than a month old is removed when the next stream is deleted.
func TestDeletedStreamsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		y := newTestGroup(t, 2)
		leader := y.servers[0]
		leader.Lead(1)
		old, late := Key{"A", "OLD"}, Key{"A", "LATE"}
		for _, k := range []Key{old, late} {
			y.must(leader.Put(k, &Record{ID: "1"}))
			y.must(leader.Delete(k))
			y.commit(leader)
			<-time.After(tombstoneLifetime + time.Hour)
		}
		y.must(leader.Put(old, &Record{ID: "2"}))
		y.must(leader.Delete(old))
		y.commit(leader)
		for _, s := range y.servers {
			if s.IsDeleted(late, "1") || !s.IsDeleted(old, "2") || s.store.State().Messages != 1 {
				t.Errorf("there are %d streams, want the one deleted last", s.store.State().Messages)
			}
		}
	})
}

// One deletion removes a limited number of old tombstones, and the next goes on at once. [JC-191]
func TestTombstonesExpireInSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		y := newTestGroup(t, 1)
		leader := y.servers[0]
		leader.Lead(1)
		deleteStream := func(name string) {
			y.must(leader.Put(Key{"A", name}, &Record{ID: "1"}))
			y.must(leader.Delete(Key{"A", name}))
		}
		for i := range maxExpiredTombstones + 10 {
			deleteStream(fmt.Sprint("S", i))
		}
		y.commit(leader)
		<-time.After(tombstoneLifetime + time.Hour)
		for _, want := range []int{11, 1} {
			deleteStream("NEW")
			y.commit(leader)
			if len(leader.records) != want {
				t.Errorf("%d records are left, want %d", len(leader.records), want)
			}
		}
	})
}

func TestLeaderWithoutUncommittedChangesStepsDownWithoutReadingRecords(t *testing.T) {
	const numStreams = 1000
	y := newTestGroup(t, 1)
	leader := y.servers[0]
	leader.Lead(1)
	for i := range numStreams {
		y.must(leader.Put(Key{"A", fmt.Sprint("S", i)}, &Record{ID: "1"}))
	}
	y.commit(leader)
	allocs := testing.AllocsPerRun(5, func() {
		leader.Lead(2)
		leader.Follow("other")
	})
	if n := len(leader.liveIDs()); allocs >= numStreams || n != numStreams {
		t.Errorf("a step-down makes %.0f allocations, and leaves %d of %d streams", allocs, n, numStreams)
	}
}

// Only the leader may change the state, and a malformed entry does not crash a follower.
func TestFollowerRefusesBadChanges(t *testing.T) {
	y := newTestGroup(t, 2)
	if err := y.servers[1].Put(Key{"A", "S"}, &Record{}); !errors.Is(err, ErrNotLeader) {
		t.Errorf("a follower accepts a stream: %v", err)
	}
	leader := y.servers[0]
	leader.Lead(1)
	y.must(leader.Put(Key{"A", "S"}, &Record{ID: strings.Repeat("x", 100)}))
	entry, err := leader.DrainChangesAsLogEntry(1)
	y.must(err)
	for i := range entry {
		for _, bad := range [][]byte{entry[:i], slices.Concat(entry[:i], []byte{entry[i] ^ 0x55}, entry[i+1:])} {
			s := newTestGroup(t, 1).servers[0]
			_ = s.Apply(1, bad) // may fail or change the state, but must not panic
		}
	}
}
