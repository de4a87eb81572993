package file

import (
	"bytes"
	"io"
	"testing"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Decoding arbitrary bytes as a checkpoint or as a consumer's frames does not panic, and does not allocate out of
// proportion to the input.
func FuzzState(f *testing.F) {
	f.Add(bytes.Repeat([]byte{10, 0, 0, 0, 1, 0}, 20))
	f.Fuzz(func(t *testing.T, b []byte) {
		v := newCheckpointReader(io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b))))
		s := &Store{}
		s.decodeTotals(v)
		decodeSegments(v)
		s.decodeSubjects(v)
		s.decodeTables(v.readRest())
		s.replayConsumer(format.KindConsumer, b)
		s.replayConsumer(format.KindSnapshot, b)
	})
}

// A stream directory with arbitrary file contents is either refused or opened. If it opens, it can be read and written.
func FuzzOpen(f *testing.F) {
	f.Add([]byte("x"), []byte("y"), []byte("z"))
	f.Fuzz(func(t *testing.T, seg, idx, cp []byte) {
		disk := vfs.NewMem()
		if err := disk.MkdirAll("x"); err != nil {
			t.Fatal(err)
		}
		for name, data := range map[string][]byte{format.SegmentName(1): seg, format.IndexName(1): idx, format.CheckpointName: cp} {
			if err := metafile.CreateFile(disk, "x/"+name, data, true); err != nil {
				t.Fatal(err)
			}
		}
		s, err := Open(Options{FS: disk, Dir: "x", SegmentBytes: 4096})
		if err != nil {
			return
		}
		recs := []store.Record{{Time: 1, Subject: []byte("a"), Payload: []byte("b")}}
		if n, err := s.Append(recs, false); n != 1 || err != nil {
			t.Fatalf("append: %v", err)
		}
		var r store.Record
		if err := s.Load(recs[0].Seq, &r); err != nil {
			t.Fatalf("load: %v", err)
		}
		if err := s.Close(); err != nil {
			t.Fatalf("close: %v", err)
		}
	})
}
