package migrate

import (
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/source"
	"github.com/midge-nats/midge/jetstream/natsstore/samples"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// history builds the files that a clustered nats-server has written for the stream ORDERS: its Raft log and its message
// block.
type history struct {
	flags           string // appended to each message entry in the log; empty before nats-server 2.11
	extraConfigJSON string
	snapshot        string
	log             []string
	block           []byte
	numLogged       uint64 // counts the messages in the log, including refused ones
	seq             uint64
	time            int64
}

// logMessage returns the log entry and the header block of the next message. line holds the message's header lines, or
// is "" if it has none.
func (h *history) logMessage(subject, line, payload string) (entry, header string) {
	if line != "" {
		header = "NATS/1.0\r\n" + line + "\r\n\r\n"
	}
	h.numLogged++
	return samples.MessageEntry(h.numLogged-1, h.time, subject, header, payload) + h.flags, header
}

func (h *history) appendToBlock(subject, header, payload string) {
	h.seq++
	h.block = samples.AppendRecord(h.block, "ORDERS-1", h.seq, h.time, subject, header, payload)
}

func (h *history) logAndStore(subject, line, payload string) {
	h.time++
	entry, header := h.logMessage(subject, line, payload)
	h.log = append(h.log, entry)
	h.appendToBlock(subject, header, payload)
}

func (h *history) logRefusedMessage(subject, line string) {
	h.time++
	entry, _ := h.logMessage(subject, line, "refused")
	h.log = append(h.log, entry)
}

// storeBatch logs the same message count times as an atomic batch. If committed is true, it also writes the messages to
// the block.
func (h *history) storeBatch(count byte, committed bool, payload string) {
	h.time++
	for place := byte(1); place <= count; place++ {
		entry, _ := h.logMessage("batch", "", payload)
		h.log = append(h.log, samples.BatchMessageEntry(place, committed && place == count, entry))
		if committed {
			h.appendToBlock("batch", "", payload)
		}
	}
}

// remove appends entry to the log, unless it is empty, and writes a tombstone to the block for each of seqs.
func (h *history) remove(entry string, seqs ...uint64) {
	if entry != "" {
		h.log = append(h.log, entry)
	}
	for _, seq := range seqs {
		h.block = samples.AppendRecord(h.block, "ORDERS-1", seq|samples.Tombstone, 0, "", "", "")
	}
}

func (h *history) skipSequences(count uint64) {
	for range count {
		h.numLogged++
		if h.flags == "" {
			h.log = append(h.log, samples.MessageEntry(h.seq, 0, "", "", ""))
		}
		h.seq++
	}
	if h.flags != "" {
		h.log = append(h.log, fmt.Sprintf("\x0f"+`{"First":%d,"Num":%d}`, h.seq-count+1, count))
	}
	h.block = samples.AppendRecord(h.block, "ORDERS-1", h.seq|samples.Erased, 0, "", "", "")
}

// originals returns the nats-server's files. It uses the given block instead of h.block, so that tests can truncate or
// damage the block.
func (h *history) originals(block []byte) fstest.MapFS {
	root := fstest.MapFS{}
	samples.AddStream(root, "A", "ORDERS", `{"name":"ORDERS","storage":"file","num_replicas":3,"duplicate_window":120000000000`+h.extraConfigJSON+`}`, block)
	samples.AddRaftFiles(root, "A", "ORDERS", h.snapshot, h.log...)
	return root
}

// importAndDescribe imports a directory, and describes the copy.
func importAndDescribe(t *testing.T, disk vfs.FS, root fstest.MapFS) string {
	t.Helper()
	if r := importFrom(t, disk, root, Options{}); r.Err != nil {
		t.Fatal(r.Err)
	}
	meta, _, err := layout.ReadStreamFile(disk, ordersDir)
	testutil.Check(t, err)
	s, err := file.Open(file.Options{FS: disk, Dir: path.Join(ordersDir, layout.MsgsDir), Mirror: true})
	testutil.Check(t, err)
	defer func() { testutil.Check(t, s.Close()) }()
	var text strings.Builder
	for seq := uint64(1); seq <= s.State().LastSeq; seq++ {
		if rec := new(store.Record); s.Load(seq, rec) == nil {
			fmt.Fprintf(&text, "%d:%s ", seq, rec.Payload)
		}
	}
	fmt.Fprint(&text, "last ", meta.Migrated.Last)
	if meta.Migrated.Missing > 0 {
		fmt.Fprint(&text, " missing ", meta.Migrated.Missing)
	}
	for _, cfg := range meta.Config.Sources {
		cursor, err := s.Consumer(source.CursorName(&api.StreamSource{Name: cfg.Name}))
		testutil.Check(t, err)
		fmt.Fprint(&text, " sourced ", cursor.State().Delivered.Stream)
	}
	return text.String()
}

const (
	flagsBefore211 = ""
	flagsSince211  = "\x00"
)

var histories = []struct {
	name, flags, settings string
	play                  func(h *history)
	want                  string
}{
	{"messages", flagsSince211, "", func(h *history) {
		h.logAndStore("a", "", "one")
		h.logAndStore("b", "Nats-Expected-Last-Subject-Sequence: 1\r\nNats-Expected-Last-Subject-Sequence-Subject: a", "two")
		h.logAndStore("b", "Nats-Expected-Last-Sequence: 2", "three")
		h.logAndStore("b", "Nats-Expected-Last-Subject-Sequence: 0", "after the others have expired")
	}, "1:one 2:two 3:three 4:after the others have expired last 4"},
	{"batches", flagsSince211, "", func(h *history) {
		h.storeBatch(3, true, "first")
		h.storeBatch(2, false, "given up")
		h.numLogged -= 2
		h.logAndStore("a", "", "single")
		h.storeBatch(2, true, "second")
		h.storeBatch(2, false, "open")
	}, "1:first 2:first 3:first 4:single 5:second 6:second last 6"},
	{"removals", flagsSince211, `,"allow_rollup_hdrs":true`, func(h *history) {
		h.logAndStore("a", "", "purged")
		h.remove("\x05"+`{"last_seq":1}`, 1)
		h.remove("\x06" + `{"seq":4}`) // message 4 does not exist yet
		h.logAndStore("a", "", "deleted")
		h.logAndStore("b", "", "purged")
		h.logAndStore("b", "", "kept")
		h.remove("\x06"+`{"seq":2}`, 2)
		h.remove("\x05"+`{"last_seq":4,"request":{"filter":"b","keep":1}}`, 3)
		h.logAndStore("c", "", "replaced")
		h.logAndStore("c", "Nats-Rollup: sub", "sum")
		h.remove("", 5)
	}, "4:kept 6:sum last 6"},
	{"a schedule", flagsSince211, `,"allow_msg_schedules":true,"allow_rollup_hdrs":true`, func(h *history) {
		h.logAndStore("later", "Nats-Schedule: @at 2020-01-01T00:00:00Z\r\nNats-Schedule-Target: now", "job")
		h.logAndStore("now", "Nats-Scheduler: later\r\nNats-Schedule-Next: purge", "job")
		h.remove("", 1)
	}, "2:job last 2"},
	{"refusals", flagsBefore211, "", func(h *history) {
		h.logAndStore("a", "Nats-Msg-Id: x", "one")
		h.logRefusedMessage("a", "Nats-Msg-Id: x")
		h.logRefusedMessage("a", "Nats-Expected-Last-Sequence: 7")
		h.logAndStore("a", "Nats-Expected-Last-Subject-Sequence: 1", "two")
		h.logRefusedMessage("a", "Nats-Expected-Last-Subject-Sequence: 1")
		h.logAndStore("b", "Nats-Expected-Last-Subject-Sequence-Subject: a\r\nNats-Expected-Last-Subject-Sequence: 2", "three")
		h.logRefusedMessage("a", "Nats-Msg-Id: x")
	}, "1:one 2:two 3:three last 3"},
	{"a full stream", flagsBefore211, `,"max_msgs":2,"discard":"new"`, func(h *history) {
		h.logAndStore("a", "", "one")
		h.logAndStore("a", "", "two")
		h.remove("\x06"+`{"seq":1}`, 1)
		h.logAndStore("a", "", "three")
		h.logRefusedMessage("a", "")
		h.logRefusedMessage("a", "")
	}, "2:two 3:three last 3"},
	{"a mirror", flagsSince211, `,"mirror":{"name":"O"}`, buildMirrorHistory, "3:three 7:seven last 8"},
	{"an old mirror", flagsBefore211, `,"mirror":{"name":"O"}`, buildMirrorHistory, "3:three 7:seven last 8"},
	{"a source", flagsSince211, `,"sources":[{"name":"O"}]`, func(h *history) {
		h.logAndStore("a", "Nats-Stream-Source: O 11 > > a", "one")
		h.logAndStore("a", "Nats-Stream-Source: O 15 > > a", "two")
	}, "1:one 2:two last 2 sourced 15"},
}

func buildMirrorHistory(h *history) {
	h.skipSequences(2)
	h.logAndStore("a", "Nats-Msg-Id: x", "three")
	h.skipSequences(3)
	h.logAndStore("a", "Nats-Msg-Id: x\r\nNats-Expected-Last-Sequence: 1", "seven")
	h.skipSequences(1)
}

// No matter where the message block of a killed server ends, the missing messages are restored from the stream's Raft
// log. Each message has the sequence that was acknowledged to its publisher.
func TestTruncatedBlockIsCompletedFromLog(t *testing.T) {
	for _, c := range histories {
		t.Run(c.name, func(t *testing.T) {
			h := &history{flags: c.flags, extraConfigJSON: c.settings}
			c.play(h)
			for end := range len(h.block) + 1 {
				if got := importAndDescribe(t, vfs.NewMem(), h.originals(h.block[:end])); got != c.want {
					t.Fatalf("with %d of %d bytes the copy has %q, want %q", end, len(h.block), got, c.want)
				}
			}
		})
	}
}

// After a crash while the log is applied, no entry is applied twice.
func TestLogIsAppliedOnce(t *testing.T) {
	for _, c := range histories {
		h := &history{flags: c.flags, extraConfigJSON: c.settings}
		c.play(h)
		root := h.originals(h.block[:len(h.block)/3])
		counted := &vfs.Faults{FS: vfs.NewMem()}
		importAndDescribe(t, counted, root)
		for call := range counted.Calls() {
			disk := vfs.NewMem()
			importFrom(t, &vfs.Faults{FS: disk, Hook: powerCut(call + 1)}, root, Options{})
			for _, after := range []*vfs.Mem{disk.Kill(), disk.Crash(rand.New(rand.NewPCG(uint64(call), 1)))} {
				if got := importAndDescribe(t, after, root); got != c.want {
					t.Fatalf("%s: after a crash at call %d the copy has %q, want %q", c.name, call+1, got, c.want)
				}
			}
		}
	}
}

// Messages that are neither in the block nor in the log are counted, so that another replica can be chosen.
// The others keep their sequences.
func TestMissingMessagesAreCounted(t *testing.T) {
	h := &history{flags: flagsSince211}
	for _, text := range []string{"a", "b", "c", "d", "e"} {
		h.logAndStore("s", "", text)
	}
	size, log := len(h.block)/5, h.log
	rotten := []byte(string(h.block))
	rotten[2*size-1]++
	for name, c := range map[string]struct {
		snapshot string
		log      []string
		block    []byte
		want     string
	}{
		"a block that ends before the snapshot": {"*\x01\x03\x60\x01\x03\x00\x00", log[3:], h.block[:size], "1:a 4:d 5:e last 5 missing 2"},
		"the same of 2.9, with refusals":        {`{"messages":2,"last_seq":2,"clfs":1}`, log[3:], h.block[:size], "1:a 3:d 4:e last 4 missing 1"},
		"a snapshot without messages":           {`{"messages":0,"last_seq":3}`, log[3:], nil, "4:d 5:e last 5"},
		"a gap in the log":                      {"", []string{log[1], log[4]}, h.block[:size], "1:a 2:b 5:e last 5 missing 2"},
		"a malformed entry":                     {"", []string{log[1], "\x04", log[3]}, h.block[:size], "1:a 2:b last 2 missing 1"},
		"a damaged message":                     {"", nil, rotten, "1:a 3:c 4:d 5:e last 5 missing 1"},
		"half a message":                        {"", nil, h.block[:2*size-1], "1:a last 2 missing 1"},
	} {
		h.snapshot, h.log = c.snapshot, c.log
		if got := importAndDescribe(t, vfs.NewMem(), h.originals(c.block)); got != c.want {
			t.Errorf("%s: the copy has %q, want %q", name, got, c.want)
		}
	}
}

// Refused messages are logged but get no sequence, so the message numbers in the log run ahead of the sequences. Purged
// messages still do not come back, even if only a tombstone shows the stream's last sequence.
func TestPurgedMessagesDoNotReappear(t *testing.T) {
	h := new(history)
	h.logRefusedMessage("a", "Nats-Expected-Last-Sequence: 7")
	h.logAndStore("a", "", "one")
	h.logAndStore("a", "", "two")
	h.remove("\x05" + `{"last_seq":2}`)
	purged := samples.AppendRecord(nil, "ORDERS-1", 2|samples.Tombstone, h.time, "", "", "")
	h.logAndStore("a", "", "three")
	if got, want := importAndDescribe(t, vfs.NewMem(), h.originals(purged)), "3:three last 3"; got != want {
		t.Errorf("the copy has %q, want %q", got, want)
	}
}

// After a power cut an index can list messages that the block has lost. They are restored from the log.
func TestMessagesMissingFromIndexedBlockAreRestoredFromLog(t *testing.T) {
	h := new(history)
	for _, text := range []string{"a", "b", "c"} {
		h.logAndStore("s", "", text)
	}
	for entries, want := range map[int]string{3: "1:a 2:b 3:c last 3", 2: "1:a 2:b last 3 missing 1"} {
		short := *h
		short.log = h.log[:entries]
		root := short.originals(h.block[:len(h.block)/3])
		// 3 messages, from 1 at time 1 to 3 at time 3
		root["A/streams/ORDERS/msgs/1.idx"] = &fstest.MapFile{Data: []byte("\x16\x01\x03\x60\x01\x02\x03\x06\x0012345678")}
		if got := importAndDescribe(t, vfs.NewMem(), root); got != want {
			t.Errorf("with %d entries in the log the copy has %q, want %q", entries, got, want)
		}
	}
}
