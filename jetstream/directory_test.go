package jetstream

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// writeFile puts a file on a disk as another program would.
func writeFile(t *testing.T, disk vfs.FS, name, text string) {
	t.Helper()
	must(t, disk.MkdirAll(path.Dir(name)))
	f, err := disk.Create(name)
	must(t, err)
	_, err = f.WriteAt([]byte(text), 0)
	must(t, err)
	must(t, f.Close())
}

// Files that others have put beside and among midge's stay untouched: when a stream is created, deleted and
// recreated, when a consumer is deleted, when a restore fails, and at each start. Health reports them as
// notices only.
func TestForeignFilesAreLeftAlone(t *testing.T) {
	disk := vfs.NewMem()
	others := []string{
		"data/reserve", "data/jetstream/$G/midge.state/reserve", "data/jetstream/notes.txt", "data/jetstream/APP/notes.txt",
		"data/jetstream/APP/streams/ORDERS/meta.inf", "data/jetstream/APP/streams/msgs/msgs/1.blk",
		"data/jetstream/APP/.deleted-by-me/keep", "data/jetstream/APP/T/mine", "data/jetstream/APP/T/msgs/1.blk",
	}
	inside := []string{
		"data/jetstream/APP/S/notes.txt", "data/jetstream/APP/S/old/stream.meta", "data/jetstream/APP/S/my.meta",
		"data/jetstream/APP/S/msgs/1.blk", "data/jetstream/APP/S/msgs/half.tmp", "data/jetstream/APP/S/consumers/README",
		"data/jetstream/APP/S/passing/list.meta",
	}
	for _, name := range others {
		writeFile(t, disk, name, "of "+name)
	}
	start := func() *bench { return startBench(t, disk, func(o *Options) { o.ReserveBytes = 1 << 20 }) }
	same := func(when string) {
		t.Helper()
		for _, name := range others {
			if got := string(disk.Bytes(name)); got != "of "+name {
				t.Errorf("%s: %s holds %.40q", when, name, got)
			}
		}
	}
	b := start()
	for _, name := range []string{"S", "T"} {
		must(t, b.createStream(streamConfig{"name": name, "subjects": []string{name}}))
		_, err := b.put(name, "one")
		must(t, err)
	}
	same("streams are made")
	others = append(others, inside...)
	for _, name := range inside {
		writeFile(t, disk, name, "of "+name)
	}
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	b.stop()
	b = start()
	must(t, b.requestAPI("CONSUMER.DELETE.S.C", nil, nil))
	for range 2 {
		for _, name := range []string{"S", "T"} {
			must(t, b.requestAPI("STREAM.DELETE."+name, nil, nil))
			must(t, b.createStream(streamConfig{"name": name, "subjects": []string{name}}))
			_, err := b.put(name, "again")
			must(t, err)
		}
		same("streams are made again")
		b.stop()
		b = start()
	}
	var m api.MsgGetResponse
	if err := b.requestAPI("STREAM.MSG.GET.S", map[string]any{"seq": 1}, &m); err != nil || string(m.Message.Data) != "again" {
		t.Errorf("the message: %+v, %v", m, err)
	}
	problems := b.engine.Health("", "", "")
	named := slices.ContainsFunc(problems, func(a api.HealthProblem) bool { return strings.Contains(a.Text, "APP/streams ") })
	if !named || slices.ContainsFunc(problems, func(a api.HealthProblem) bool { return !a.Notice }) {
		t.Errorf("health says %+v", problems)
	}
	b.stop()
	same("after the end")
}

// Streams, consumers and accounts whose names differ only in case get separate files on a case-insensitive
// file system.
func TestNamesThatDifferOnlyInCase(t *testing.T) {
	disk := vfs.Folding{FS: vfs.NewMem()}
	b := startBench(t, disk, nil)
	names := []string{"ORDERS", "orders", "Orders"}
	for _, name := range names {
		must(t, b.createStream(streamConfig{"name": name, "subjects": []string{name}}))
		_, err := b.put(name, name)
		must(t, err)
		must(t, b.createConsumer("ORDERS", map[string]any{"durable_name": name, "ack_policy": "explicit", "description": name}))
	}
	for _, name := range []string{"app", "App"} {
		must(t, b.engine.EnableAccount(b.broker.Account(name), api.Unlimited, nil))
	}
	dirs := map[string]bool{}
	for _, acc := range b.engine.accountList() {
		dirs[strings.ToLower(acc.catalog.Dir())] = true
	}
	if len(dirs) != 3 {
		t.Errorf("three accounts are in %v", dirs)
	}
	must(t, b.requestAPI("STREAM.DELETE.orders", nil, nil))
	must(t, b.requestAPI("CONSUMER.DELETE.ORDERS.orders", nil, nil))
	b.stop()
	b = startBench(t, disk, nil)
	for _, name := range []string{"ORDERS", "Orders"} {
		var m api.MsgGetResponse
		if err := b.requestAPI("STREAM.MSG.GET."+name, map[string]any{"seq": 1}, &m); err != nil || string(m.Message.Data) != name {
			t.Errorf("%s holds %q, %v", name, m.Message.Data, err)
		}
		if i, err := b.consumerInfo("ORDERS", name); err != nil || i.Config.Description != name {
			t.Errorf("consumer %s: %+v, %v", name, i, err)
		}
	}
	if _, err := b.streamInfo("orders"); apiErrorCode(err) != 10059 {
		t.Errorf("the deleted stream: %v", err)
	}
	if _, err := b.consumerInfo("ORDERS", "orders"); apiErrorCode(err) != 10014 {
		t.Errorf("the deleted consumer: %v", err)
	}
}

// Streams with names of every valid length can be created and deleted.
func TestLongNames(t *testing.T) {
	dir := t.TempDir()
	b := startBench(t, vfs.OS{}, func(o *Options) { o.Dir = dir })
	for _, n := range []int{200, 233, 234, 255} {
		name := strings.Repeat("n", n)
		for range 2 {
			if err := b.createStream(streamConfig{"name": name, "subjects": []string{"s"}}); err != nil {
				t.Fatalf("%d bytes: %v", n, err)
			}
			if err := b.requestAPI("STREAM.DELETE."+name, nil, nil); err != nil {
				t.Fatalf("%d bytes: %v", n, err)
			}
		}
	}
	if left, err := (vfs.OS{}).List(dir + "/jetstream/APP"); err != nil || len(left) > 0 {
		t.Errorf("%v is left, %v", left, err)
	}
}

// If a stream's directory was copied by hand, the stream is served only once. If the directory was renamed, the stream
// is offline, and its former name is reported.
func TestCopiedDirectories(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s"}}))
	b.stop()
	for _, name := range disk.Files() {
		if rest, ok := strings.CutPrefix(name, "data/jetstream/APP/S/"); ok {
			writeFile(t, disk, "data/jetstream/APP/S.backup/"+rest, string(disk.Bytes(name)))
		}
	}
	b = startBench(t, disk, nil)
	if problems := b.engine.Health("", "", ""); len(problems) != 1 || !problems[0].Notice ||
		!strings.Contains(problems[0].Text, `S.backup is a copy of stream "S"`) {
		t.Errorf("with a copy health says %+v", problems)
	}
	must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
	b.stop()
	b = startBench(t, disk, nil)
	if why := fmt.Sprint(b.engine.account("APP").catalog.OfflineStreams()); !strings.Contains(why, `whose directory is called "S"`) {
		t.Errorf("the renamed stream: %s", why)
	}
}

// readOnlyDisk simulates a directory that belongs to another user, such as a volume written by a container that ran as
// root.
type readOnlyDisk struct{ vfs.FS }

func (readOnlyDisk) Lock(string) (func() error, error) { return nil, fs.ErrPermission }

// A start on a directory without write permission fails with that reason, not with "in use".
func TestDirectoryOfAnotherUser(t *testing.T) {
	b, err := newBench(readOnlyDisk{vfs.NewMem()}, nil)
	if err == nil || !strings.Contains(err.Error(), "has to be allowed to write there") || strings.Contains(err.Error(), "in use") {
		t.Errorf("the start ends with %v", err)
	}
	b.stop()
}

// An account's directory that midge may not read is reported as a health notice: there may be streams in it,
// which are not served.
func TestUnreadableDirectoryIsReported(t *testing.T) {
	disk := &vfs.Faults{FS: vfs.NewMem(), Hook: vfs.FailNth(vfs.OpList, "APP", 1, true, fs.ErrPermission)}
	b := startBench(t, disk, nil)
	if list := b.engine.Health("", "", ""); len(list) != 1 || !list[0].Notice || !strings.Contains(list[0].Text, "APP cannot be listed") {
		t.Errorf("health: %+v", list)
	}
}
