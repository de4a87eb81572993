package stream

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/msgid"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

func listMsgIDs(s *Stream) []msgid.Record {
	all, _ := s.dedupe.Page(0, s.dedupe.Ends(), math.MaxInt)
	return all
}

// publishJobs publishes messages with the ids job-1 to job-n.
func publishJobs(t *testing.T, b *bench, n int, payload string) {
	for i := 1; i <= n; i++ {
		publishOne("s.1", fmt.Sprintf("NATS/1.0\r\nNats-Msg-Id: job-%d\r\n\r\n", i), payload)(t, b)
	}
}

func expectJobs(t *testing.T, s *Stream, n uint64) {
	t.Helper()
	for i := uint64(1); i <= n; i++ {
		if seq, _ := s.dedupe.Find(fmt.Append(nil, "job-", i), s.clock.Now()); seq != i {
			t.Fatalf("job-%d has the sequence %d", i, seq)
		}
	}
	if got := string(s.dedupe.Last()); got != fmt.Sprint("job-", n) {
		t.Errorf("the last id is %q", got)
	}
}

// A kill forgets no id, whether the segments of the removed messages are still there or not. [J-23]
func TestIDsOutliveTheirSegments(t *testing.T) {
	const n = 40
	for name, free := range map[string]func(*Stream){
		"obsolete":  func(*Stream) {},
		"freed":     func(s *Stream) { testutil.Must(s.Messages.Maintain(0)) },
		"reclaimed": func(s *Stream) { s.Reclaim(1 << 30) },
	} {
		t.Run(name, func(t *testing.T) {
			b := newRemovalBench(t, api.StreamConfig{MaxMsgs: 1})
			publishJobs(t, b, n, strings.Repeat("x", 512<<10))
			b.callAndFinish(func() { testutil.Must(b.stream.Purge(store.Purge{})) })
			free(b.stream)
			expectJobs(t, b.killAndOpen(t, b.stream.Config()).stream, n)
		})
	}
}

// The ids of messages that are still there are read again if their files are lost. [J-23]
func TestLostIDFilesAreRebuilt(t *testing.T) {
	b := newRemovalBench(t, api.StreamConfig{})
	publishJobs(t, b, 3, "x")
	b.stream.saveMsgIDsAtStop()
	testutil.Check(t, b.disk.Remove(path.Join("data", layout.MsgsDir, "dedupe-0000000000000001.meta")))
	expectJobs(t, b.killAndOpen(t, b.stream.Config()).stream, 3)
}

// The ids that 0.6.0 has saved are kept, also through the next restart, and leave its file. [J-23]
func TestIDsOfAnEarlierReleaseAreKept(t *testing.T) {
	b := newRemovalBench(t, api.StreamConfig{})
	b.fill(2, "", func(int) string { return "s.1" })
	text := fmt.Appendf(nil, `{"seq":2,"last":"job-2","ids":[{"id":"job-1","seq":1,"at":%d},{"id":"job-2","seq":2,"at":%[1]d}]}`, time.Now().UnixNano())
	testutil.Check(t, metafile.Write(b.disk, "data", layout.DedupeFile, text))
	for range 2 {
		b = b.killAndOpen(t, b.stream.Config())
		expectJobs(t, b.stream, 2)
	}
	if meta := testutil.Must(metafile.Read(b.disk, "data", layout.DedupeFile)); bytes.Contains(meta.Data, []byte(`"seq"`)) {
		t.Errorf("the ids are still in the file: %s", meta.Data)
	}
}

// An id is saved only once its message is synced. Otherwise a power loss would leave a duplicate of nothing. [J-23]
func TestSavedIDsHaveTheirMessages(t *testing.T) {
	b := newRemovalBench(t, api.StreamConfig{})
	publishJobs(t, b, 3, "x")
	b.stream.saveMsgIDsAtStop()
	after := newBenchOn(t, b.disk.FS.(*vfs.Mem).Crash(rand.New(rand.NewPCG(1, 2))), b.stream.Config())
	defer after.stop()
	if ids, n := listMsgIDs(after.stream), after.stream.Messages.State().Messages; len(ids) != 3 || n != 3 {
		t.Errorf("there are %d messages, and the ids %v", n, ids)
	}
}

// A stream frees its expired ids although nothing is published.
func TestIdleStreamFreesItsIDs(t *testing.T) {
	b := newRemovalBench(t, api.StreamConfig{})
	publishJobs(t, b, 3, "x")
	b.stream.saveMsgIDsAtStop()
	b.stream.dedupe.Window = time.Nanosecond
	b.stream.busy.Unlock()
	b.stream.maintainMsgIDs()
	b.stream.maintainMsgIDs()
	b.stream.busy.Lock()
	b.stream.awaitSavedMsgIDs()
	names := testutil.Must(b.disk.List(path.Join("data", layout.MsgsDir)))
	if ids := listMsgIDs(b.stream); len(ids) > 0 || strings.Contains(fmt.Sprint(names), "dedupe") {
		t.Errorf("there are the ids %v, and the files %v", ids, names)
	}
}

// The ids in the entries that a follower has missed keep their ages.
func TestMissedMsgIDsKeepTheirAges(t *testing.T) {
	const now = int64(time.Hour)
	s, leader := new(Stream), new(leaderClock)
	s.dedupe.Window = time.Minute
	s.addLoggedMsgIDs([]msgid.Record{{ID: "old", Seq: 1, At: now - int64(time.Minute)}}, now, leader)
	s.addLoggedMsgIDs([]msgid.Record{{ID: "recent", Seq: 2, At: now - int64(time.Second)}}, now, leader)
	for id, want := range map[string]uint64{"old": 0, "recent": 2} {
		if seq, _ := s.dedupe.Find([]byte(id), now); seq != want {
			t.Errorf("%s has the sequence %d", id, seq)
		}
	}
}

// Text that is no number, or too large a one, is 0.
func TestParseBase36(t *testing.T) {
	for digits, want := range map[string]uint64{
		"1": 1, "z": 35, "10": 36, "3w5e11264sgsf": math.MaxUint64,
		"": 0, "Z": 0, "+1": 0, "1 ": 0, "3w5e11264sgsg": 0, "3w5e11264sgsh": 0, "zzzzzzzzzzzzzz": 0,
	} {
		if got := parseBase36([]byte(digits)); got != want {
			t.Errorf("%q is the number %d, want %d", digits, got, want)
		}
	}
}
