package jetstream

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
	"github.com/midge-nats/midge/protocol"
)

// For any header block, the parsed header values equal those that package protocol parses, and they are slices of the
// block rather than copies.
func FuzzPublishHeaders(f *testing.F) {
	f.Add([]byte(headerBlock("Nats-Msg-Id", "1", "Nats-Expected-Last-Sequence", "7", "Nats-TTL", "1h")))
	f.Add([]byte(headerBlock("Nats-Rollup", "sub", "Nats-Batch-Id", "b", "Nats-Batch-Sequence", "1", "Nats-Batch-Commit", "eob")))
	f.Add([]byte("NATS/1.0 503\r\nNats-Msg-Id:\r\n\r\n"))
	f.Add([]byte("NATS/1.0\r\nNats-:\r\nNats-Incr\r\nNats-Schedule: @every 1s\r\n"))
	f.Fuzz(func(t *testing.T, block []byte) {
		before := slices.Clone(block)
		var h headers.Publish
		h.Parse(block)
		for name, got := range map[string][]byte{
			"Nats-Msg-Id": h.MsgID, "Nats-TTL": h.TTL, "Nats-Rollup": h.Rollup, "Nats-Expected-Stream": h.ExpectedStream, "Nats-Batch-Id": h.BatchID,
		} {
			if got != nil && !bytes.Contains(block, got) {
				t.Errorf("%s is %q, which is not in the block", name, got)
			}
			if strings.HasPrefix(string(block), "NATS/1.0\r\n") && strings.HasSuffix(string(block), "\r\n\r\n") && bytes.Count(block, []byte(name)) == 1 {
				if want := protocol.HeaderValue(block, name); want != nil && !bytes.Equal(bytes.TrimSpace(want), bytes.TrimSpace(got)) {
					t.Errorf("%s is %q here and %q there, in %q", name, got, want, block)
				}
			}
		}
		if ttl, ok := headers.ParseTTL(h.TTL); ok && ttl != 0 && ttl != store.TTLNever && ttl < time.Second {
			t.Errorf("a life of %v from %q", ttl, h.TTL)
		}
		if out := headers.StripStatus(block); h.HasStatus && !bytes.HasPrefix(out, []byte("NATS/1.0\r\n")) {
			t.Errorf("without status: %q", out)
		}
		if !bytes.Equal(block, before) {
			t.Error("reading changes the block")
		}
	})
}

// A valid schedule always fires strictly later than before: a pattern that fired endlessly at one instant
// would block the stream.
func FuzzSchedule(f *testing.F) {
	for _, s := range []string{
		"@at 2030-01-01T00:00:00Z", "@every 1s", "@every 1ns", "0 0 0 1 1 *", "@daily", "*/5 * * * * *", "0 0 30 2 *", "TZ=UTC 0 0 * * * *",
	} {
		f.Add(s, []byte(nil))
		f.Add(s, []byte("Europe/Paris"))
	}
	f.Fuzz(func(t *testing.T, text string, zone []byte) {
		p, err := headers.ParseSchedule(text, zone)
		if err != nil {
			return
		}
		now := time.Unix(1_900_000_000, 0)
		for range 3 {
			next := p.Next(now)
			if next.IsZero() {
				return
			}
			if !next.After(now) {
				t.Fatalf("%q fires at %v after %v", text, next, now)
			}
			now = next
		}
	})
}

// archiveMagic begins an archive.
const archiveMagic = "NATSARC1"

// archiveEntry is an entry of an archive, written as [jetstream-api.md 11] says.
type archiveEntry struct {
	name    string
	time    int64
	seq     uint64
	payload []byte
}

func (e *archiveEntry) append(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(e.name)))
	b = binary.AppendVarint(b, e.time)
	b = binary.AppendUvarint(b, e.seq)
	b = binary.AppendUvarint(b, 0) // header
	b = binary.AppendUvarint(b, uint64(len(e.payload)))
	return append(append(b, e.name...), e.payload...)
}

// archive returns a backup archive with the given entries.
func archive(magic string, entries ...archiveEntry) []byte {
	var b bytes.Buffer
	w := s2.NewWriter(&b)
	text := []byte(magic)
	for i := range entries {
		text = entries[i].append(text)
	}
	_, err := w.Write(text)
	err = errors.Join(err, w.Close())
	if err != nil {
		panic(err) // unreachable: writing to a buffer cannot fail
	}
	return b.Bytes()
}

// restoreFrom restores a stream from an archive.
func (b *bench) restoreFrom(name string, data []byte) error {
	var resp api.RestoreResponse
	err := b.requestAPI("STREAM.RESTORE."+name,
		map[string]any{"config": streamConfig{"name": name, "subjects": []string{"a.>"}}, "state": map[string]any{}}, &resp)
	if err != nil {
		return err
	}
	for len(data) > 0 {
		n := min(len(data), 64<<10)
		in := b.request(resp.DeliverSubject, "", data[:n])
		if a, err := in.ack(); err != nil || a.Stream != "" {
			return err // the server has ended the restore
		}
		data = data[n:]
	}
	_, err = b.request(resp.DeliverSubject, "", nil).ack()
	return err
}

// An untrusted archive cannot write outside its stream, exhaust the memory, or leave half a stream behind.
// [J-121]
func TestHostileArchives(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	good := archiveEntry{name: "a.1", seq: 1, time: 1, payload: []byte("x")}
	first := archiveEntry{name: "stream"} // an entry in the archive format of midge's first releases
	end := archiveEntry{}
	consumer := func(name string) archiveEntry {
		text, err := json.Marshal(map[string]any{
			"name": name, "state": new(store.ConsumerState).AppendState(nil),
			"config": &api.ConsumerConfig{
				Durable: name, Name: name, DeliverPolicy: api.DeliverAll, AckPolicy: api.AckExplicit, ReplayPolicy: api.ReplayInstant,
			},
		})
		must(t, err)
		return archiveEntry{name: "consumers/" + name, payload: text}
	}
	huge := good.append(nil)
	huge[4] = 0x7f // claim a longer payload than the entry has
	for what, data := range map[string][]byte{
		"no archive":           []byte("this is not an archive at all"),
		"another magic":        archive("NATSARC9", good),
		"empty":                archive(""),
		"cut":                  archive(archiveMagic, good, good)[:20],
		"no end":               archive(archiveMagic, good),
		"path in a consumer":   archive(archiveMagic, first, good, consumer("../../../evil")),
		"dots for a consumer":  archive(archiveMagic, first, good, consumer("..")),
		"path in an entry":     archive(archiveMagic, archiveEntry{name: "../../evil", payload: []byte("x")}),
		"sequences going back": archive(archiveMagic, archiveEntry{name: "a.1", seq: 5}, good, end),
		"an invalid subject":   archive(archiveMagic, archiveEntry{name: "a b\r\n", seq: 1}, end),
		"a short payload":      archive(archiveMagic + string(huge)),
		"the last sequence":    archive(archiveMagic, archiveEntry{name: "a.1", seq: ^uint64(0)}, end),
		"a state beyond":       archive(archiveMagic, first, good, archiveEntry{name: "state", payload: []byte(`{"last_seq":18446744073709551615}`)}),
		"a bomb":               archive(archiveMagic, archiveEntry{name: "a.1", seq: 1, payload: make([]byte, 80<<20)}, end),
	} {
		if err := b.restoreFrom("S", data); err == nil {
			t.Errorf("%s: restored", what)
		} else if errors.Is(err, errResponseTimeout) {
			t.Errorf("%s: no response", what)
		}
		if _, err := b.streamInfo("S"); apiErrorCode(err) != 10059 {
			t.Errorf("%s: the stream is there: %v", what, err)
			must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
		}
		for _, file := range disk.Files() {
			if strings.Contains(file, "evil") || strings.Contains(file, "/S/") {
				t.Errorf("%s: left %s", what, file)
			}
		}
	}
	if err := b.restoreFrom("S", archive(archiveMagic, first, good, consumer("C"))); err != nil {
		t.Errorf("a good one: %v", err)
	}
	if got, err := b.fetch("S", "C", 1); err != nil || len(got) != 1 {
		t.Errorf("of a good one: %v, %v", got, err)
	}
}
