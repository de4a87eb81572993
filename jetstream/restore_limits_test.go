package jetstream

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/klauspost/compress/s2"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/natsstore/samples"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// backupContents describes a stream's backup, which its methods entries and tar encode in the two archive formats.
type backupContents struct {
	messages, size  int
	subject, header string
	consumers       []map[string]any
}

// entriesArchive returns the backup as nats-server 2.15 and midge write it.
func (c backupContents) entriesArchive(t *testing.T) []byte {
	text := []byte(archiveMagic)
	for _, cfg := range c.consumers {
		body, err := json.Marshal(map[string]any{"config": cfg})
		must(t, err)
		text = (&archiveEntry{name: fmt.Sprint("consumers/", cfg["durable_name"]), payload: body}).append(text)
	}
	for i := range c.messages {
		text = binary.AppendVarint(binary.AppendUvarint(text, uint64(len(c.subject))), 1)
		for _, n := range []int{i + 1, len(c.header), c.size} {
			text = binary.AppendUvarint(text, uint64(n))
		}
		text = append(append(text, c.subject+c.header...), make([]byte, c.size)...)
	}
	return archive(string(text), archiveEntry{})
}

// tar returns the backup as nats-server wrote it before 2.15.
func (c backupContents) tar(t *testing.T) []byte {
	var block []byte
	for i := range c.messages {
		block = samples.AppendRecord(block, "S-1", uint64(i+1), 1, c.subject, c.header, string(make([]byte, c.size)))
	}
	files := []tarFile{{name: "msgs/1.blk", data: block}}
	for _, cfg := range c.consumers {
		body, err := json.Marshal(cfg)
		must(t, err)
		files = append(files, tarFile{name: fmt.Sprint("obs/", cfg["durable_name"], "/meta.inf"), data: body})
	}
	return tarOf(t, files...)
}

// tarFile is a file in a tar archive. It contains data, followed by the given number of megabytes of a repeated
// pattern.
type tarFile struct {
	name      string
	data      []byte
	megabytes int
	pattern   string
}

// tarOf packs the files of a stream S, whose own configuration has no limits.
func tarOf(t *testing.T, files ...tarFile) []byte {
	var out bytes.Buffer
	packer := s2.NewWriter(&out, s2.WriterConcurrency(1))
	w := tar.NewWriter(packer)
	for _, f := range append([]tarFile{{name: "meta.inf", data: []byte(`{"name":"S","subjects":["$JS.API.>"]}`)}}, files...) {
		filler := bytes.Repeat([]byte(f.pattern), 1<<20/max(len(f.pattern), 1))
		must(t, w.WriteHeader(&tar.Header{Name: f.name, Size: int64(len(f.data) + f.megabytes*len(filler))}))
		_, err := w.Write(f.data)
		for i := 0; i < f.megabytes && err == nil; i++ {
			_, err = w.Write(filler)
		}
		must(t, err)
	}
	must(t, errors.Join(w.Close(), packer.Close()))
	return out.Bytes()
}

// beginRestore sends a STREAM.RESTORE request, and returns the subject to which the chunks are to be sent.
func (b *bench) beginRestore(cfg streamConfig) (string, error) {
	var resp api.RestoreResponse
	err := b.requestAPI(fmt.Sprint("STREAM.RESTORE.", cfg["name"]), map[string]any{"config": cfg, "state": map[string]any{}}, &resp)
	return resp.DeliverSubject, err
}

// upload sends an archive, followed by the empty message that ends the upload.
func (b *bench) upload(to string, data []byte) error {
	for {
		n := min(len(data), 64<<10)
		if _, err := b.request(to, "", data[:n]).ack(); err != nil || n == 0 {
			return err
		}
		data = data[n:]
	}
}

func (b *bench) restore(cfg streamConfig, data []byte) error {
	to, err := b.beginRestore(cfg)
	if err != nil {
		return err
	}
	return b.upload(to, data)
}

// expectNoRestoreLeftovers checks that a refused restore has left no stream, file or usage.
func expectNoRestoreLeftovers(t *testing.T, b *bench, disk *vfs.Mem) {
	t.Helper()
	if _, err := b.streamInfo("S"); apiErrorCode(err) != 10059 {
		t.Errorf("the stream is there: %v", err)
	}
	for _, file := range disk.Files() {
		if strings.Contains(file, "/S/") {
			t.Errorf("%s is left", file)
		}
	}
	if u := b.engine.account("APP").localUsage(0); u.Storage+u.Memory != 0 || u.Consumers != 0 || b.engine.diskBytes.Load()+b.engine.memoryBytes.Load() != 0 {
		t.Errorf("the account still uses %+v", u)
	}
}

func durableConsumerConfig(name string, more ...any) map[string]any {
	cfg := map[string]any{"durable_name": name, "ack_policy": "explicit"}
	for i := 0; i < len(more); i += 2 {
		cfg[more[i].(string)] = more[i+1]
	}
	return cfg
}

// refusedRestore is a test case for a restore that must be refused. The account may store 1 MB, and already has a
// stream that has the subject "other" and reserves 100 KB.
type refusedRestore struct {
	name, want string
	account    func(*api.AccountLimits)
	server     func(*Options)
	config     streamConfig
	backup     backupContents
}

func refusedRestores() []refusedRestore {
	unlimited := func(l *api.AccountLimits) { l.MaxStore, l.MaxMemory = -1, -1 }
	small := func(o *Options) { o.MaxStore, o.MaxMemory = 1<<20, 1<<20 }
	with := func(c ...map[string]any) backupContents { return backupContents{consumers: c} }
	large, one := backupContents{messages: 200, size: 10_000, subject: "a.1"}, backupContents{messages: 1, size: 10_000, subject: "a.1"}
	two := with(durableConsumerConfig("A"), durableConsumerConfig("B"))
	return []refusedRestore{
		{name: "account storage", want: "resource limits exceeded for account", backup: large},
		{name: "server storage", want: "insufficient resources", account: unlimited, server: small, backup: large},
		{name: "account reservation", want: "resources available", config: streamConfig{"max_bytes": 1_000_000}},
		{name: "server reservation", want: "resources available", account: unlimited, server: small, config: streamConfig{"max_bytes": 1_000_000}},
		{name: "overflowing reservation", want: "resources available", config: streamConfig{"max_bytes": int64(math.MaxInt64)}},
		{name: "max_streams", want: "maximum number of streams", account: func(l *api.AccountLimits) { l.MaxStreams = 1 }},
		{name: "max_bytes_required", want: "max bytes set", account: func(l *api.AccountLimits) { l.MaxBytesRequired = true }},
		{name: "subject overlap", want: "subjects overlap", config: streamConfig{"subjects": []string{"other"}}},
		{name: "replicas", want: "cannot be negative", config: streamConfig{"num_replicas": -1}},
		{name: "max_msg_size", want: "raise max_msg_size", config: streamConfig{"max_msg_size": 9999}, backup: one},
		{name: "max_bytes with discard new", want: "raise max_bytes to 100", config: streamConfig{"discard": "new", "max_bytes": 9999}, backup: one},
		{
			name: "max_msgs with discard new", want: "raise max_msgs to 2", config: streamConfig{"discard": "new", "max_msgs": 1},
			backup: backupContents{messages: 2, subject: "a.1"},
		},
		{name: "max_payload", want: "raise max_payload", server: func(o *Options) { o.MaxPayload = 9999 }, backup: one},
		{
			name: "header size", want: "header size exceeds",
			backup: backupContents{messages: 1, subject: "a.1", header: headerBlock("A", strings.Repeat("x", 80_000))},
		},
		{name: "long subject", want: "too long", backup: backupContents{messages: 1, subject: "a." + strings.Repeat("x", 60_000)}},
		{name: "long deliver subject", want: "too long", backup: with(durableConsumerConfig("A", "deliver_subject", strings.Repeat("x", 70_000)))},
		{name: "bad subject", want: "malformed", backup: backupContents{messages: 1, subject: "a.1 b\r\n"}},
		{name: "account max_consumers", want: "maximum consumers", account: func(l *api.AccountLimits) { l.MaxConsumers = 1 }, backup: two},
		{name: "stream max_consumers", want: "maximum consumers", config: streamConfig{"max_consumers": 1}, backup: two},
		{name: "server max_consumers", want: "maximum consumers", server: func(o *Options) { o.Limits.DefaultMaxConsumers = 1 }, backup: two},
		{
			name: "max_ack_pending", want: "exceeds system limit", account: func(l *api.AccountLimits) { l.MaxAckPending = 5 },
			backup: with(durableConsumerConfig("A", "max_ack_pending", 6)),
		},
		{name: "delivery cycle", want: "forms a cycle", backup: with(durableConsumerConfig("A", "deliver_subject", "a.1"))},
		{name: "heartbeat", want: ">= 100ms", backup: with(durableConsumerConfig("A", "deliver_subject", "d", "idle_heartbeat", 1))},
		{name: "filter", want: "filter subject is not valid", backup: with(durableConsumerConfig("A", "filter_subject", "a..b"))},
		{name: "consumer name", want: "too long", backup: with(durableConsumerConfig(strings.Repeat("n", 256)))},
		{name: "work queue", want: "must be deliver all", config: streamConfig{"retention": "workqueue"},
			backup: with(durableConsumerConfig("A", "deliver_policy", "new"))},
	}
}

// What a create or a publish would refuse is refused in a backup too, and leaves nothing behind. The
// configuration of the request counts, not the one inside a tar archive. [J-121]
func TestRestoreIsCheckedLikeCreatesAndPublishes(t *testing.T) {
	for _, c := range refusedRestores() {
		for _, storage := range []string{"file", "memory"} {
			for format, data := range map[string][]byte{"entries": c.backup.entriesArchive(t), "tar": c.backup.tar(t)} {
				t.Run(c.name+"/"+storage+"/"+format, func(t *testing.T) {
					disk := vfs.NewDurableMem()
					b := startBench(t, disk, c.server)
					must(t, b.createStream(streamConfig{"name": "other", "storage": storage, "max_bytes": 100_000}))
					limits := api.Unlimited
					limits.MaxStore, limits.MaxMemory = 1<<20, 1<<20
					if c.account != nil {
						c.account(&limits)
					}
					must(t, b.engine.EnableAccount(b.account, limits, nil))
					cfg := streamConfig{"name": "S", "subjects": []string{"a.*"}, "storage": storage}
					maps.Copy(cfg, c.config)
					if err := b.restore(cfg, data); !strings.Contains(fmt.Sprint(err), c.want) {
						t.Errorf("got %v, want %q", err, c.want)
					}
					expectNoRestoreLeftovers(t, b, disk)

					must(t, b.requestAPI("STREAM.DELETE.other", nil, nil))
					good := backupContents{messages: 100, size: 9000, subject: "a.1", consumers: []map[string]any{durableConsumerConfig("A")}}
					must(t, b.restore(streamConfig{"name": "S", "subjects": []string{"a.*"}, "storage": storage, "max_bytes": 1_000_000}, good.tar(t)))
					if s, err := b.streamInfo("S"); err != nil || s.State.Messages != 100 || s.State.Consumers != 1 || s.Config.Subjects[0] != "a.*" {
						t.Errorf("a good backup afterwards: %+v, %v", s, err)
					}
				})
			}
		}
	}
}

// Of five restores that have all begun, as many succeed as the account has space for. [J-121]
func TestFiveRestoresAtOnce(t *testing.T) {
	for name, c := range map[string]struct{ maxStreams, maxBytes, messages int }{
		"max_streams": {maxStreams: 2}, "reservations": {maxBytes: 400_000}, "storage": {messages: 40},
	} {
		t.Run(name, func(t *testing.T) {
			b := startBench(t, vfs.NewDurableMem(), nil)
			limits := api.Unlimited
			limits.MaxStore, limits.MaxStreams = 1<<20, c.maxStreams
			must(t, b.engine.EnableAccount(b.account, limits, nil))
			data := backupContents{messages: c.messages, size: 10_000, subject: "a"}.entriesArchive(t)
			var subjects []string
			for i := range 5 {
				to, err := b.beginRestore(streamConfig{"name": fmt.Sprint("S", i), "max_bytes": c.maxBytes})
				must(t, err)
				subjects = append(subjects, to)
			}
			var ends []*inbox
			for _, to := range subjects {
				b.request(to, "", data)
				ends = append(ends, b.request(to, "", nil))
			}
			restored := 0
			for _, end := range ends {
				if _, err := end.ack(); err == nil {
					restored++
				} else if apiErrorCode(err) != 10062 {
					t.Error(err)
				}
			}
			u := b.engine.account("APP").localUsage(0)
			// Restores that give up at the same moment may leave space unused.
			if restored > 2 || (restored < 2 && c.messages == 0) || u.Streams != restored || int(u.Storage)/400_000 != restored*c.messages/40 {
				t.Errorf("%d were restored, and the account has %+v", restored, u)
			}
		})
	}
}

func TestRestoresOfAnAccountAreLimited(t *testing.T) {
	b := startBench(t, vfs.NewDurableMem(), nil)
	var last string
	for i := range maxRestores {
		var err error
		last, err = b.beginRestore(streamConfig{"name": fmt.Sprint("S", i)})
		must(t, err)
	}
	if _, err := b.beginRestore(streamConfig{"name": "S"}); !strings.Contains(fmt.Sprint(err), "restores running") {
		t.Errorf("one too many: %v", err)
	}
	must(t, b.upload(last, backupContents{}.entriesArchive(t)))
	must(t, b.restore(streamConfig{"name": "S"}, backupContents{}.entriesArchive(t)))
}

// A backup of a few kilobytes cannot make the server allocate hundreds of megabytes, also in an
// account without limits. [J-121]
func TestRestoreBoundsWhatItUnpacks(t *testing.T) {
	if testing.Short() {
		t.Skip("with the race detector, scanning a block of 120 MB takes about as long as a request may")
	}
	pending := binary.AppendUvarint([]byte{22, 2, 0, 0, 1, 1}, 2<<20)
	fullSet := binary.LittleEndian.AppendUint32([]byte{11, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 1, 22, 2}, math.MaxUint32)
	consumer := tarFile{name: "obs/C/meta.inf", data: []byte(`{}`)}
	entry := func(name, text string) []byte {
		return archive(archiveMagic, archiveEntry{name: name, payload: []byte(text)}, archiveEntry{})
	}
	for name, data := range map[string][]byte{
		"index":            tarOf(t, tarFile{name: "msgs/index.db", megabytes: 200, pattern: "\x00"}),
		"deleted in index": tarOf(t, tarFile{name: "msgs/index.db", data: fullSet, megabytes: 200, pattern: "\x00"}),
		"index of a block": tarOf(t, tarFile{name: "msgs/1.idx", megabytes: 120, pattern: "\x00"}),
		"block":            tarOf(t, tarFile{name: "msgs/1.blk", megabytes: 120, pattern: "\x00"}),
		"compressed block": tarOf(t, tarFile{name: "msgs/1.blk", data: []byte("cmp\x01"), megabytes: 120, pattern: "\x00"}),
		"unknown file":     tarOf(t, tarFile{name: "other", megabytes: 200, pattern: "\x00"}),
		"configuration":    tarOf(t, tarFile{name: "meta.inf", megabytes: 60, pattern: " "}),
		"errors":           tarOf(t, tarFile{name: "errors.txt", megabytes: 60, pattern: "x"}),
		"consumer file":    tarOf(t, consumer, tarFile{name: "obs/C/o.dat", megabytes: 200, pattern: "\x00"}),
		"pending messages": tarOf(t, consumer, tarFile{name: "obs/C/o.dat", data: pending, megabytes: 7, pattern: "\x01"}),
		"state entry":      entry("state.json", `{"deleted":[`+strings.Repeat("1,", 17<<20)+`1]}`),
		"consumer entry":   entry("consumers/C", `{"config":{},"state":{"pending":{`+strings.Repeat(`"1":{},`, 1<<20)+`"2":{}}}}`),
		"filters":          entry("consumers/C", `{"config":{"filter_subjects":[`+strings.Repeat(`"",`, 4<<20)+`""]}}`),
	} {
		t.Run(name, func(t *testing.T) {
			disk := vfs.NewDurableMem()
			b := startBench(t, disk, nil)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			err := b.restore(streamConfig{"name": "S"}, data)
			runtime.ReadMemStats(&after)
			if allocated := (after.TotalAlloc - before.TotalAlloc) >> 20; apiErrorCode(err) != 10062 || allocated > 100 {
				t.Errorf("%d bytes made the server allocate %d MB: %v", len(data), allocated, err)
			}
			expectNoRestoreLeftovers(t, b, disk)
		})
	}
}

// Old backups have deleted messages, and blocks that are larger than what is read at once. Neither counts
// against the account. [J-121]
func TestRestoreOfLargeBlockWithDeletedMessages(t *testing.T) {
	b := startBench(t, vfs.NewDurableMem(), nil)
	limits := api.Unlimited
	limits.MaxStore = 4 << 20
	must(t, b.engine.EnableAccount(b.account, limits, nil))
	const written, deleted = 190, 160
	var block, tombstones []byte
	for seq := uint64(1); seq <= written; seq++ {
		block = samples.AppendRecord(block, "S-1", seq, 1, "S", "", strings.Repeat("x", 100_000))
		if seq <= deleted {
			tombstones = samples.AppendRecord(tombstones, "S-2", seq|samples.Tombstone, 1, "", "", "")
		}
	}
	must(t, b.restore(streamConfig{"name": "S"}, tarOf(t, tarFile{name: "msgs/1.blk", data: block}, tarFile{name: "msgs/2.blk", data: tombstones})))
	if s, err := b.streamInfo("S"); err != nil || s.State.Messages != written-deleted || s.State.LastSeq != written {
		t.Errorf("restored: %+v, %v", s.State, err)
	}
}

// A schedule in a backup cannot store messages under a subject that no publisher could use.
func TestRestoredScheduleNeedsAValidTarget(t *testing.T) {
	for target, want := range map[string]int{"a.2": 1, "a.2 b": 0, "": 0} {
		b := startBench(t, vfs.NewDurableMem(), nil)
		header := headerBlock("Nats-Schedule", "@every 1h", "Nats-Schedule-Target", target)
		must(t, b.restore(streamConfig{"name": "S", "subjects": []string{"a.*"}, "allow_msg_schedules": true},
			backupContents{messages: 1, subject: "a.1", header: header}.entriesArchive(t)))
		s, got := b.engine.account("APP").stream("S"), 0
		must(t, s.Inspect(func() { got = len(s.Messages.Consumers()) })) // one for each schedule's next time
		if got != want {
			t.Errorf("target %q: %d schedules, want %d", target, got, want)
		}
	}
}

// Gaps between sequences take no memory, however large they are.
func TestRestoreOfHugeGaps(t *testing.T) {
	const last = 1<<61 + 1<<40
	entries := []archiveEntry{{name: "state.json", payload: fmt.Appendf(nil, `{"last_seq":%d}`, uint64(last))}}
	for _, seq := range []uint64{1, 2, 1 << 29, 1<<29 + 1, 1 << 40, 1 << 61} {
		entries = append(entries, archiveEntry{name: "S", seq: seq, time: 1})
	}
	for _, storage := range []string{"file", "memory"} {
		disk := vfs.NewDurableMem()
		b := startBench(t, disk, nil)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		must(t, b.restore(streamConfig{"name": "S", "storage": storage}, archive(archiveMagic, append(entries, archiveEntry{})...)))
		must(t, b.requestAPI("STREAM.MSG.DELETE.S", map[string]any{"seq": 1 << 29, "no_erase": true}, nil))
		for more := true; more; {
			var err error
			more, err = b.engine.account("APP").stream("S").Messages.Maintain(0)
			must(t, err)
		}
		s, err := b.streamInfo("S")
		runtime.ReadMemStats(&after)
		if allocated := (after.TotalAlloc - before.TotalAlloc) >> 20; err != nil || s.State.Messages != 5 || allocated > 20 {
			t.Errorf("%s: %d MB allocated for %+v, %v", storage, allocated, s.State, err)
		}
		if storage == "file" {
			b.stop()
			b = startBench(t, disk, nil)
		}
		if ack, err := b.put("S", "next"); err != nil || ack.Seq != last+1 {
			t.Errorf("%s: the next message: %+v, %v", storage, ack, err)
		}
	}
}

// Messages that a backup contains but also marks as deleted do not count against any limit, so they must not stay on
// disk after the restore.
func TestRestoreFreesTheDiskOfDeletedMessages(t *testing.T) {
	const blocks, each, size = 24, 8, 500_000
	var files []tarFile
	for n := range uint64(blocks) {
		var block []byte
		name := fmt.Sprint("S-", n+1)
		for seq := n*each + 1; seq <= (n+1)*each; seq++ {
			if seq%each == 1 { // one live message keeps the segment from being removed
				block = samples.AppendRecord(block, name, seq, 1, "S", "", "")
				continue
			}
			block = samples.AppendRecord(block, name, seq, 1, "S", "", string(make([]byte, size)))
			block = samples.AppendRecord(block, name, seq|samples.Tombstone, 1, "", "", "")
		}
		files = append(files, tarFile{name: fmt.Sprint("msgs/", n+1, ".blk"), data: block})
	}
	synctest.Test(t, func(t *testing.T) { // the fake clock stands still while the restore runs, so no timeout fires
		disk := vfs.NewDurableMem()
		b := startBench(t, disk, nil)
		must(t, b.restore(streamConfig{"name": "S"}, tarOf(t, files...)))
		used := 0
		for _, file := range disk.Files() {
			if strings.Contains(file, "/S/") {
				used += len(disk.Bytes(file))
			}
		}
		if s, err := b.streamInfo("S"); err != nil || s.State.Messages != blocks || used > 48<<20 {
			t.Errorf("%d MB on disk for %+v, %v", used>>20, s.State, err)
		}
	})
}
