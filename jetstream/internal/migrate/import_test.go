package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/natsstore/samples"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/store/file"
	"github.com/midge-nats/midge/jetstream/vfs"
)

const ordersConfig = `{"name":"ORDERS","subjects":["orders"],"retention":"limits","discard":"old","storage":"file",` +
	`"num_replicas":3,"Created":"2024-01-02T03:04:05Z"}`

// ordersOriginals returns the nats-server files of a stream with 600 messages in 20 blocks. Each block deletes a
// message of the previous block.
func ordersOriginals() fstest.MapFS {
	var blocks [][]byte
	for n := range uint64(20) {
		var b []byte
		name := fmt.Sprintf("ORDERS-%d", n+1)
		for i := range uint64(30) {
			seq := 30*n + i + 1
			b = samples.AppendRecord(b, name, seq, int64(seq), "orders", "", strings.Repeat(fmt.Sprint(seq), 20))
		}
		if n > 0 {
			b = samples.AppendRecord(b, name, (30*n-5)|samples.Tombstone, 1, "", "", "")
		}
		blocks = append(blocks, b)
	}
	root := fstest.MapFS{}
	samples.AddStream(root, "A", "ORDERS", ordersConfig, blocks...)
	return root
}

const ordersDir = "/data/jetstream/A/ORDERS"

// importFrom migrates the nats-server files in root to disk, and returns the result. root must contain exactly one
// stream.
func importFrom(t *testing.T, disk vfs.FS, root fs.FS, o Options) Result {
	t.Helper()
	if err := disk.MkdirAll("/data"); err != nil {
		return Result{Err: err}
	}
	o.FS = disk
	o.Dir = "/data"
	o.Originals = root
	list, err := Import(o)
	if err != nil {
		return Result{Err: err}
	}
	if len(list) != 1 {
		t.Fatalf("%d streams are found, want 1", len(list))
	}
	return list[0]
}

// The number of disk operations per stream does not grow with the number of streams, because a server may have
// thousands of streams.
func TestImportOfManyStreams(t *testing.T) {
	calls := func(streams int) int {
		root, disk := fstest.MapFS{}, &vfs.Faults{FS: vfs.NewMem()}
		for i := range streams {
			name := fmt.Sprintf("S%03d", i)
			samples.AddStream(root, "A", name, fmt.Sprintf(`{"name":%q,"subjects":[%q],"storage":"file"}`, name, name),
				samples.AppendRecord(nil, name+"-1", 1, 1, name, "", "hat"))
		}
		if err := disk.MkdirAll("/data"); err != nil {
			t.Fatal(err)
		}
		list, err := Import(Options{FS: disk, Dir: "/data", Originals: root})
		if err != nil || len(list) != streams {
			t.Fatalf("%d of %d streams, %v", len(list), streams, err)
		}
		for _, r := range list {
			if !r.Done || r.Messages != 1 {
				t.Errorf("%+v", r)
			}
		}
		return disk.Calls()
	}
	first, more := calls(10), calls(100)
	if more > 11*first {
		t.Errorf("the disk is called %d times for 10 streams and %d times for 100", first, more)
	}
}

// An undetected nats-server writes to a stream that is already copied, while another one is still being
// copied. The copy is refused.
func TestImportNoticesLaterWrites(t *testing.T) {
	root, disk := ordersOriginals(), vfs.NewMem()
	samples.AddStream(root, "A", "REST", `{"name":"REST","subjects":["rest"],"storage":"file"}`, samples.AppendRecord(nil, "REST-1", 1, 1, "rest", "", "hat"))
	if err := disk.MkdirAll("/data"); err != nil {
		t.Fatal(err)
	}
	list, err := Import(Options{FS: disk, Dir: "/data", Originals: root, Progress: func(text string) {
		if strings.Contains(text, "REST") {
			samples.AddStream(root, "A", "ORDERS", ordersConfig, samples.AppendRecord(nil, "ORDERS-1", 601, 1, "orders", "", "late"))
		}
	}})
	if err != nil || len(list) != 2 || !errors.Is(list[0].Err, errCopyOutdated) || !list[1].Done {
		t.Fatalf("%+v, %v", list, err)
	}
	if len(list[1].Notes) > 0 {
		t.Errorf("the outcome of REST has the notes %q", list[1].Notes)
	}
}

// checkCopy reports whether the stream exists, and fails the test if it is incomplete.
func checkCopy(t *testing.T, disk vfs.FS) (there bool) {
	t.Helper()
	if _, err := metafile.Read(disk, ordersDir, layout.StreamFile); err != nil {
		if names, err := disk.List(ordersDir); err == nil && len(names) > 0 {
			t.Fatalf("there is half a stream: %q", names)
		}
		return false
	}
	s, err := file.Open(file.Options{FS: disk, Dir: path.Join(ordersDir, layout.MsgsDir)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	var rec store.Record
	if st := s.State(); st.Messages != 600-19 || st.LastSeq != 600 || s.Load(55, &rec) == nil || s.Load(600, &rec) != nil || rec.Time != 600 {
		t.Fatalf("the copy is %+v", st)
	}
	return true
}

// A power cut at any point leaves no partial stream, and the next start finishes the migration.
func TestImportSurvivesCrashes(t *testing.T) {
	root := ordersOriginals()
	counted := &vfs.Faults{FS: vfs.NewMem()}
	if r := importFrom(t, counted, root, Options{}); r.Err != nil || !checkCopy(t, counted.FS) {
		t.Fatal(r.Err)
	}
	from, to := testutil.SeedRange(60)
	for seed := from; seed < to; seed++ {
		rng := rand.New(rand.NewPCG(seed, 7))
		disk := vfs.NewMem()
		for range 2 {
			faults := &vfs.Faults{FS: disk, Hook: powerCut(1 + rng.IntN(counted.Calls()))}
			importFrom(t, faults, root, Options{})
			disk = disk.Crash(rng)
			checkCopy(t, disk)
		}
		if r := importFrom(t, disk, root, Options{}); r.Err != nil || !checkCopy(t, disk) {
			t.Fatalf("seed %d: %v (MIDGE_SEED=%d runs it alone)", seed, r.Err, seed)
		}
	}
}

// powerCut returns a vfs.Faults hook that makes every disk operation fail, starting with operation number from.
func powerCut(from int) func(int, vfs.Op, string) error {
	return func(n int, _ vfs.Op, _ string) error {
		if n >= from {
			return errors.New("power is off")
		}
		return nil
	}
}

// countingFS counts how often blocks are opened.
type countingFS struct {
	fs.FS
	blocksOpened atomic.Int64
	hook         func(opened int64)
}

func (c *countingFS) Open(name string) (fs.File, error) {
	if path.Ext(name) == ".blk" {
		n := c.blocksOpened.Add(1)
		if c.hook != nil {
			c.hook(n)
		}
	}
	return c.FS.Open(name)
}

// A migration that is stopped midway resumes where it was: health probes may kill a slow start again and
// again.
func TestImportResumesAfterAStop(t *testing.T) {
	disk := vfs.NewMem()
	attempts := 0
	for ; attempts < 50; attempts++ {
		stop := make(chan struct{})
		root := &countingFS{FS: ordersOriginals()}
		root.hook = func(n int64) { // each block is first opened to compute the fingerprint and the size
			if n == 50 {
				close(stop)
			}
		}
		r := importFrom(t, disk, root, Options{Stop: stop})
		if r.Err == nil {
			break
		}
		if !errors.Is(r.Err, errStopped) {
			t.Fatal(r.Err)
		}
		if checkCopy(t, disk) {
			t.Fatal("a stream is there before it was compared")
		}
	}
	if !checkCopy(t, disk) || attempts < 2 {
		t.Errorf("%d attempts were stopped", attempts)
	}
}

// A stream that is deleted in midge is not migrated again, until nats-server writes to it.
func TestImportHappensOnce(t *testing.T) {
	disk, root := vfs.NewMem(), ordersOriginals()
	if r := importFrom(t, disk, root, Options{}); r.Err != nil || r.Before || r.Messages != 581 || len(r.Notes) != 1 {
		t.Fatalf("%+v", r)
	}
	if r := importFrom(t, disk, root, Options{}); r.Err != nil || !r.Before || len(r.Notes) != 0 {
		t.Errorf("the second time: %+v", r)
	}
	if err := layout.ClearStreamDir(disk, ordersDir); err != nil {
		t.Fatal(err)
	}
	if r := importFrom(t, disk, root, Options{}); r.Err != nil || !r.Before || checkCopy(t, disk) {
		t.Errorf("after it was deleted: %+v", r)
	}
	written := root["A/streams/ORDERS/msgs/20.blk"]
	written.Data = samples.AppendRecord(written.Data, "ORDERS-20", 601, 601, "orders", "", "")
	if r := importFrom(t, disk, root, Options{}); r.Err != nil || r.Before || r.Messages != 582 {
		t.Errorf("after nats-server has written: %+v", r)
	}
}

// The migration keeps files that midge did not create, even if they are in the directory for the copy. Empty
// directories that a crash has left do not block the migration.
func TestImportKeepsForeignFiles(t *testing.T) {
	const half, target = ".importing-ORDERS", "ORDERS"
	for _, c := range []struct {
		files map[string]string // before the import, in the account's directory
		dirs  []string
		begun bool // a migration of an earlier state of the original has left a checkpoint
		taken bool
	}{
		{files: map[string]string{half: "a list"}},
		{files: map[string]string{half + "/notes.txt": "a list"}},
		{files: map[string]string{half + "/notes.txt": "a list", half + "/msgs/photo.jpg": "a photo"}, begun: true},
		{dirs: []string{target + "/msgs", target + "/consumers"}, taken: true},
		{dirs: []string{half + "/msgs"}, taken: true},
	} {
		dir, disk := t.TempDir(), vfs.OS{}
		account := path.Join(dir, "jetstream", "A")
		for _, subdir := range c.dirs {
			testutil.Check(t, disk.MkdirAll(path.Join(account, subdir)))
		}
		for name, text := range c.files {
			testutil.Check(t, disk.MkdirAll(path.Dir(path.Join(account, name))))
			testutil.Check(t, os.WriteFile(path.Join(account, name), []byte(text), 0o600))
		}
		if c.begun {
			testutil.Check(t, metafile.Write(disk, path.Join(account, half), checkpointFile, []byte(`{"original":"another"}`)))
		}
		list, err := Import(Options{FS: disk, Dir: dir, Originals: ordersOriginals()})
		if err != nil || len(list) != 1 || list[0].Done != c.taken {
			t.Errorf("%v, %q: %+v, %v", c.files, c.dirs, list, err)
		}
		for name, text := range c.files {
			if now, err := os.ReadFile(path.Join(account, name)); err != nil || string(now) != text {
				t.Errorf("%s is %q, %v", name, now, err)
			}
		}
	}
}

// A consumer whose position is lost starts over, as on nats-server. Skipping the consumer would lose the messages that
// an interest stream keeps for it. A position is lost, for example, if nats-server dies while it writes the state file
// and leaves the file empty.
func TestImportKeepsConsumersWithoutPosition(t *testing.T) {
	root := ordersOriginals()
	for name, c := range map[string]struct{ config, state string }{
		"cut":     {`"deliver_policy":"all"`, ""},
		"damaged": {`"deliver_policy":"by_start_sequence","opt_start_seq":100`, "damaged"},
		"new":     {`"deliver_policy":"new"`, ""},
		"last":    {`"deliver_policy":"last"`, ""},
		"time":    {`"deliver_policy":"by_start_time","opt_start_time":"1970-01-01T00:00:00.0000002Z"`, ""},
	} {
		config := fmt.Sprintf(`{"Created":"1970-01-01T00:00:00.0000003Z","Name":%q,"durable_name":%q,"ack_policy":"explicit",%s}`, name, name, c.config)
		samples.AddConsumer(root, "A", "ORDERS", name, config, []byte(c.state))
	}
	disk := vfs.NewMem()
	if r := importFrom(t, disk, root, Options{}); r.Err != nil || strings.Count(strings.Join(r.Notes, "\n"), "starts over") != 5 {
		t.Fatalf("notes %q, %v; want one for each consumer", r.Notes, r.Err)
	}
	s, err := file.Open(file.Options{FS: disk, Dir: path.Join(ordersDir, layout.MsgsDir)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	for name, want := range map[string]uint64{"cut": 0, "damaged": 99, "new": 299, "last": 599, "time": 199} { // "new" was made when message 300 was stored
		c, err := s.Consumer(name)
		if err != nil {
			t.Fatal(err)
		}
		if got := c.State().Delivered.Stream; got != want {
			t.Errorf("consumer %s continues after %d, want %d", name, got, want)
		}
	}
}

// The disk has space for only one of two streams. A dry run has the same result as the migration, and the stream that
// does not fit leaves no partial copy behind.
func TestImportNeedsSpaceForAllStreams(t *testing.T) {
	root := ordersOriginals()
	samples.AddStream(root, "A", "SECOND", `{"name":"SECOND","subjects":["second"],"storage":"file"}`,
		samples.AppendRecord(nil, "SECOND-1", 1, 1, "second", "", strings.Repeat("x", 20_000)))
	for _, dry := range []bool{true, false} {
		disk := vfs.NewMem()
		if err := disk.MkdirAll("/data"); err != nil {
			t.Fatal(err)
		}
		free := func(string) int64 {
			if checkCopy(t, disk) {
				return 10_000
			}
			return 70_000
		}
		list, err := Import(Options{FS: disk, Dir: "/data", Originals: root, Free: free, DryRun: dry})
		if err != nil || len(list) != 2 {
			t.Fatal(list, err)
		}
		if list[0].Err != nil || list[1].Err == nil || !strings.Contains(list[1].Err.Error(), "no space for a copy: it needs 0.0 MiB") {
			t.Errorf("dry run %v: %v and %v, want space for the first", dry, list[0].Err, list[1].Err)
		}
		if names, err := disk.List("/data/jetstream/A"); err == nil &&
			slices.ContainsFunc(names, func(n string) bool { return strings.HasPrefix(n, layout.ImportingPrefix) }) {
			t.Errorf("dry run %v: %q are left", dry, names)
		}
	}
}

// A stream that cannot be migrated safely stays where it is, and the result gives the reason.
func TestImportSkipsStreamsItCannotMigrateSafely(t *testing.T) {
	own := vfs.NewMem()
	if err := own.MkdirAll(ordersDir); err != nil {
		t.Fatal(err)
	}
	if err := metafile.Write(own, ordersDir, layout.StreamFile, []byte(`{"name":"ORDERS"}`)); err != nil {
		t.Fatal(err)
	}
	full := &vfs.Faults{FS: vfs.NewMem(), Hook: vfs.FailNth(vfs.OpWrite, "", 5, true, vfs.ErrNoSpace)}
	locked := &vfs.Faults{FS: vfs.NewMem(), Hook: func(_ int, op vfs.Op, name string) error {
		if op == vfs.OpCreate && strings.Contains(name, layout.ImportingPrefix) {
			return fs.ErrPermission
		}
		return nil
	}}
	config := func(text string) fstest.MapFS {
		root := fstest.MapFS{}
		samples.AddStream(root, "A", "ORDERS", text)
		return root
	}
	for name, c := range map[string]struct {
		disk vfs.FS
		root fs.FS
		why  string
	}{
		"a stream of midge's own":  {own, ordersOriginals(), "has a stream of that name already"},
		"a full disk":              {full, ordersOriginals(), "no space for a copy"},
		"another user's directory": {locked, ordersOriginals(), "user has to be allowed to read and write there"},
		"an unknown setting": {
			vfs.NewMem(), config(`{"name":"ORDERS","subjects":["a"],"storage":"file","keeps_secrets":true}`), `does not know the setting "keeps_secrets"`,
		},
		"another stream's name":   {vfs.NewMem(), config(`{"name":"OTHER","subjects":["a"],"storage":"file"}`), `that of stream "OTHER"`},
		"memory storage":          {vfs.NewMem(), config(`{"name":"ORDERS","subjects":["a"],"storage":"memory"}`), "a stream in memory"},
		"an invalid subject":      {vfs.NewMem(), config(`{"name":"ORDERS","subjects":["a..b"],"storage":"file"}`), "subject"},
		"a damaged configuration": {vfs.NewMem(), config(`{"name":"ORD`), "--config FILE"},
	} {
		r := importFrom(t, c.disk, c.root, Options{})
		if r.Err == nil || !strings.Contains(r.Err.Error(), c.why) {
			t.Errorf("%s: %v, want %q", name, r.Err, c.why)
		}
		if names, err := c.disk.List("/data/jetstream/A"); err == nil && len(names) > 0 && c.disk != vfs.FS(own) {
			t.Errorf("%s: %q are left", name, names)
		}
	}
	named := map[string][]byte{"ORDERS": []byte(`{"name":"ORDERS","subjects":["a"],"storage":"file"}`)}
	if r := importFrom(t, vfs.NewMem(), config(`{"name":"ORD`), Options{Configs: named}); r.Err != nil {
		t.Errorf("with a configuration: %v", r.Err)
	}
}

// An unknown setting that is empty or zero changes nothing, so it does not prevent the migration.
func TestImportIgnoresEmptyUnknownSettings(t *testing.T) {
	root, disk := ordersOriginals(), vfs.NewMem()
	samples.AddStream(root, "A", "ORDERS", `{"a":null,"b":false,"c":0,"d":"","e":[],"f":{},`+ordersConfig[1:])
	if r := importFrom(t, disk, root, Options{}); r.Err != nil || !checkCopy(t, disk) {
		t.Errorf("%+v", r)
	}
}

// A stream is not migrated if one of midge's streams already has one of its subjects.
func TestImportRefusesOverlappingSubjects(t *testing.T) {
	first, disk := fstest.MapFS{}, vfs.NewMem()
	samples.AddStream(first, "A", "WORDS", `{"name":"WORDS","subjects":["orders","words"],"storage":"file"}`)
	testutil.Check(t, importFrom(t, disk, first, Options{}).Err)
	r := importFrom(t, disk, ordersOriginals(), Options{})
	if r.Err == nil || !strings.Contains(r.Err.Error(), `"WORDS" has its subject "orders"`) || checkCopy(t, disk) {
		t.Errorf("%+v", r)
	}
}

// A consumer whose configuration cannot be used is left out with a note. The stream and its other consumers are
// migrated.
func TestImportLeavesOutUnusableConsumers(t *testing.T) {
	root, disk := ordersOriginals(), vfs.NewMem()
	for name, setting := range map[string]string{
		"good":     `"max_deliver":3`,
		"damaged":  `"max_deliver":3`,
		"unknown":  `"keeps_secrets":true`,
		"sampling": `"sample_freq":"often"`,
	} {
		config := fmt.Sprintf(`{"Created":"2024-01-02T03:04:05Z","durable_name":%q,"ack_policy":"explicit",%s}`, name, setting)
		samples.AddConsumer(root, "A", "ORDERS", name, config, nil)
	}
	root["A/streams/ORDERS/obs/damaged/meta.inf"].Data[0] ^= 1
	r := importFrom(t, disk, root, Options{})
	if r.Err != nil || !checkCopy(t, disk) {
		t.Fatalf("%+v", r)
	}
	for _, name := range []string{"damaged", "unknown", "sampling"} {
		if !strings.Contains(strings.Join(r.Notes, "\n"), fmt.Sprintf("consumer %q is left out", name)) {
			t.Errorf("no note says that %s is left out: %q", name, r.Notes)
		}
	}
	s, err := file.Open(file.Options{FS: disk, Dir: path.Join(ordersDir, layout.MsgsDir)})
	testutil.Check(t, err)
	if names := s.Consumers(); !slices.Equal(names, []string{"good"}) {
		t.Errorf("the consumers are %q", names)
	}
	testutil.Check(t, s.Close())
}
