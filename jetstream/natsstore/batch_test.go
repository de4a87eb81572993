package natsstore

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/midge-nats/midge/jetstream/natsstore/samples"
)

// batchHeader returns the header block of the message at the given position in a batch. The more argument holds
// additional header lines.
func batchHeader(id string, place int, more string) string {
	return fmt.Sprintf("NATS/1.0\r\nNats-Batch-Id: %s\r\nNats-Batch-Sequence: %d\r\n%s\r\n", id, place, more)
}

// streamWithPartialBatch returns the files of a stream whose server crashed after storing two of the five messages of a
// committed batch. Of the remaining messages, one increments a counter and one is a rollup of its subject. The files
// also contain a second batch, which was never committed. The last argument holds additional header lines for the last
// stored message.
func streamWithPartialBatch(last string) fstest.MapFS {
	const commit, config = "Nats-Batch-Commit: 1\r\n", `{"name":"S","subjects":["s.>"],"storage":"file"}`
	more := []string{"", "", "Nats-Incr: +5\r\n", "Nats-Rollup: sub\r\n", ""}
	subjects := []string{"s.a", "s.b", "s.count", "s.a", "s.c"}
	main := samples.AppendRecord(nil, "S-1", 1, 100, "s.count", "", `{"val":"7"}`)
	main = samples.AppendRecord(main, "S-1", 2, 100, "s.a", "", "old")
	main = samples.AppendRecord(main, "S-1", 3, 200, "s.a", batchHeader("B", 1, ""), "1")
	main = samples.AppendRecord(main, "S-1", 4, 200, "s.b", batchHeader("B", 2, last), "2")
	var blocks [][]byte
	for i, subj := range subjects {
		if i == 0 || i == 3 {
			blocks = append(blocks, nil)
		}
		n := len(blocks)
		payload := fmt.Sprint(i + 1)
		if subj == "s.count" {
			payload = ""
		}
		blocks[n-1] = samples.AppendRecord(blocks[n-1], fmt.Sprintf("staged-%d", n), uint64(i+1), int64(150+i), subj, batchHeader("B", i+1, more[i]), payload)
	}
	root, staged := fstest.MapFS{}, fstest.MapFS{}
	samples.AddStream(root, "A", "S", config, main)
	samples.AddStream(staged, "A", "open", `{"name":"open"}`, samples.AppendRecord(nil, "open-1", 1, 1, "s.a", batchHeader("other", 1, ""), "never"))
	samples.AddStream(staged, "A", "staged", `{"name":"staged"}`, blocks...)
	for name, file := range staged {
		root[strings.Replace(name, "A/streams/", "A/streams/S/batches/", 1)] = file
	}
	return root
}

// A committed batch that the server had stored only in part is completed, as if the server had not crashed. This holds
// wherever an interrupted read resumes. If no part was stored, the batch is ignored.
func TestPartialBatchIsCompleted(t *testing.T) {
	s, err := OpenStream(streamWithPartialBatch(""), Ref{"A", "S"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	all, last := readAll(t, s)
	want := map[uint64]message{
		1: {"s.count", "", `{"val":"7"}`, 100}, 4: {"s.b", batchHeader("B", 2, ""), "2", 200},
		5: {"s.count", batchHeader("B", 3, "Nats-Incr: +5\r\n"), `{"val":"12"}`, 200},
		6: {"s.a", batchHeader("B", 4, "Nats-Rollup: sub\r\n"), "4", 200},
		7: {"s.c", batchHeader("B", 5, "Nats-Batch-Commit: 1\r\n"), "5", 200},
	}
	if fmt.Sprint(all) != fmt.Sprint(want) || last != 7 {
		t.Errorf("up to %d there is %v\nwant %v", last, all, want)
	}
	if s.Blocks() != 3 || len(s.Notes) != 1 || !strings.Contains(s.Notes[0], "the last 3 ") {
		t.Errorf("%d blocks, notes %q", s.Blocks(), s.Notes)
	}
	for skip := range 3 {
		if later, _ := readFrom(t, s, skip); later[7] != want[7] || (skip < 2 && later[5] != want[5]) || (skip == 2 && len(later) != 2) {
			t.Errorf("from block %d on there is %v", skip, later)
		}
	}
	if totals, err := s.Count(func(int, int) error { return nil }); err != nil || totals.Messages != 5 {
		t.Errorf("counted are %d messages, %v", totals.Messages, err)
	}

	s, err = OpenStream(streamWithPartialBatch("Nats-Batch-Commit: 1\r\n"), Ref{"A", "S"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if all, last := readAll(t, s); len(all) != 4 || last != 4 {
		t.Errorf("after a complete batch there is %v", all)
	}
}

// The source positions that nats-server 2.15 saves in sources.db are read. Damage to that file is reported in
// Stream.Notes, and affects nothing else.
func TestSourcesAreRead(t *testing.T) {
	noted := "\x01\x02\x00\x00\x00\x00\x00\x00\x00\x08\x00\x00\x00\x00\x00\x00\x00" +
		"\x07SRC > >\x03\x08mpFkn91p" + "\x14SRC2 t.b\ft.c x.b\fx.c\x04\x08QQ7cmXth"
	for text, want := range map[string]string{
		noted:                  "[{SRC > > 3} {SRC2 t.b\ft.c x.b\fx.c 4}] 8 []",
		noted[:40]:             "[] 0 [sources.db: positions of sources are malformed]",
		"\x02" + noted[1:]:     "[] 0 [sources.db: positions of sources are malformed]",
		noted[:1] + "\xff\xff": "[] 0 [sources.db: positions of sources are malformed]",
	} {
		root := fstest.MapFS{"A/streams/S/sources.db": &fstest.MapFile{Data: []byte(text)}}
		samples.AddStream(root, "A", "S", `{"name":"S"}`)
		s, err := OpenStream(root, Ref{"A", "S"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(s.Sources, s.SourcesUntil, s.Notes); got != want {
			t.Errorf("%q gives %q, want %q", text, got, want)
		}
	}
}
