package file

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Check reports a flipped bit anywhere in a segment, and changes no file. Repair then leaves a store that Check finds
// healthy. It records the lost sequences, and keeps the damaged file. [J-66]
func TestCheckAndRepair(t *testing.T) {
	for _, clean := range []bool{true, false} {
		cryptotest.SetGlobalRandom(t, 2)
		disk, m := smallStore(t, Options{}, clean)
		opt := Options{FS: disk, Dir: "x", SegmentBytes: 4096}
		report, err := Check(opt, nil)
		if err != nil || !report.Healthy() || report.Messages == 0 {
			t.Fatalf("healthy store: %+v, %v", report, err)
		}
		name := "x/" + format.SegmentName(2)
		repairs := 0
		for at := format.DataStart; at < lenWithoutTrailingZeros(disk.Bytes(name)); at += 97 {
			d := disk.Clone()
			d.Bytes(name)[at] ^= 4
			opt.FS = d
			var steps int
			report, err := Check(opt, func(done, total int64) { steps++ })
			if err != nil || (report.Healthy() && report.Torn == nil) || steps != report.Segments {
				t.Fatalf("byte %d: %+v, %v, %d steps", at, report, err, steps)
			}
			if report.Healthy() {
				continue // damage in the last batch looks like a torn write
			}
			repairs++
			repaired, err := Repair(opt, nil)
			if err != nil || len(repaired.Kept) == 0 {
				t.Fatalf("byte %d: repair %+v, %v", at, repaired, err)
			}
			if report, err := Check(opt, nil); err != nil || !report.Healthy() {
				t.Fatalf("byte %d: after repair %+v, %v", at, report, err)
			}
			s, err := Open(opt)
			if err != nil {
				t.Fatal(err)
			}
			var r store.Record
			lost := 0
			for _, x := range m.Msgs {
				if err := s.Load(x.Seq, &r); err == store.ErrLost {
					lost++
				} else if err != nil || string(r.Payload) != x.Payload {
					t.Fatalf("byte %d: message %d after repair: %v", at, x.Seq, err)
				}
			}
			if n := s.State().Lost.Count; n < uint64(lost) || lost > 1 {
				t.Errorf("byte %d: %d lost messages, on record %d", at, lost, n)
			}
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if repairs < 10 {
			t.Errorf("only %d repairs in %d bytes", repairs, lenWithoutTrailingZeros(disk.Bytes(name)))
		}
	}
}

// checkUnchanged fails the test if disk does not have the same files with the same contents as before.
func checkUnchanged(t *testing.T, disk, before *vfs.Mem) {
	t.Helper()
	if got, want := disk.Files(), before.Files(); !slices.Equal(got, want) {
		t.Fatalf("the files are %q, want %q", got, want)
	}
	for _, name := range before.Files() {
		if !bytes.Equal(disk.Bytes(name), before.Bytes(name)) {
			t.Errorf("%s has changed", name)
		}
	}
}

// Check names the file that is missing or damaged, and changes nothing. A file that Open rebuilds gets only a note.
// [J-64] [J-66]
func TestCheckNamesTheFile(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 2)
	healthy, _ := smallStore(t, Options{}, true)
	flip := func(d *vfs.Mem, name string) error { d.Bytes(name)[40] ^= 1; return nil }
	cut := func(d *vfs.Mem, name string) error { d.Cut(name, format.DataStart+100); return nil }
	for _, c := range []struct {
		name, file      string
		damage          func(d *vfs.Mem, name string) error
		problems, notes int
	}{
		{"missing segment", format.SegmentName(2), (*vfs.Mem).Remove, 1, 0},
		{"missing first segment", format.SegmentName(1), (*vfs.Mem).Remove, 1, 0},
		{"missing last segment", format.SegmentName(4), (*vfs.Mem).Remove, 1, 0},
		{"truncated segment", format.SegmentName(2), cut, 1, 0},
		{"damaged index", format.IndexName(2), flip, 0, 1},
		{"damaged checkpoint", format.CheckpointName, flip, 0, 1},
		{"missing checkpoint", format.CheckpointName, (*vfs.Mem).Remove, 0, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			disk := healthy.Clone()
			if err := c.damage(disk, "x/"+c.file); err != nil {
				t.Fatal(err)
			}
			before := disk.Clone()
			report, err := Check(Options{FS: disk, Dir: "x"}, nil)
			if err != nil || report.Healthy() != (c.problems == 0) || len(report.Notes) != c.notes {
				t.Fatalf("%+v, %v; %q", report, err, disk.Files())
			}
			for _, d := range report.Problems {
				if d.File != c.file {
					t.Errorf("the problem %+v is not in %s", d, c.file)
				}
			}
			for _, note := range report.Notes {
				if !strings.HasPrefix(note, c.file) {
					t.Errorf("the note %q is not about %s", note, c.file)
				}
			}
			checkUnchanged(t, disk, before)
		})
	}
}

// Open, Check and Repair refuse a stream that is in use, is encrypted with another key, or was written by a later
// release. They do not treat it as damaged, and leave its files unchanged. [J-127]
func TestRefusedStreamIsUnchanged(t *testing.T) {
	healthy, _ := smallStore(t, storeVariants["aes"], true)
	for name, prepare := range map[string]func(t *testing.T, disk *vfs.Mem, opt *Options) (want error){
		"in use": func(t *testing.T, disk *vfs.Mem, opt *Options) error {
			if _, err := disk.Lock(opt.Dir); err != nil {
				t.Fatal(err)
			}
			_, err := disk.Lock(opt.Dir)
			return err
		},
		"another key": func(_ *testing.T, _ *vfs.Mem, opt *Options) error {
			opt.Key = []byte("another key")
			return store.ErrKey
		},
		"no key": func(_ *testing.T, _ *vfs.Mem, opt *Options) error {
			opt.Cipher, opt.Key = NoCipher, nil
			return store.ErrKey
		},
		"later version": func(_ *testing.T, disk *vfs.Mem, _ *Options) error {
			for head := range slices.Chunk(disk.Bytes("x/" + format.SegmentName(2))[:format.DataStart], format.HeaderBytes) {
				const versionAt, checksumAt = 8, format.HeaderBytes - 4
				head[versionAt]++
				binary.LittleEndian.PutUint32(head[checksumAt:], crc32.Checksum(head[:checksumAt], crc32.MakeTable(crc32.Castagnoli)))
			}
			return format.ErrVersion
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk, opt := healthy.Clone(), storeVariants["aes"]
			opt.FS, opt.Dir = disk, "x"
			want := prepare(t, disk, &opt)
			before := disk.Clone()
			if _, err := Open(opt); err == nil || !errors.Is(err, want) {
				t.Errorf("open: %v, want %v", err, want)
			}
			if _, err := Check(opt, nil); err == nil || !errors.Is(err, want) {
				t.Errorf("check: %v, want %v", err, want)
			}
			if _, err := Repair(opt, nil); err == nil || !errors.Is(err, want) {
				t.Errorf("repair: %v, want %v", err, want)
			}
			checkUnchanged(t, disk, before)
		})
	}
}

// Repair records the messages of a missing segment as lost, and does not reuse their sequences. [J-66] [J-67]
func TestRepairOfMissingSegment(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 2)
	healthy, m := smallStore(t, Options{}, true)
	for _, id := range []uint64{1, 2, 3, 4} {
		disk := healthy.Clone()
		if err := disk.Remove("x/" + format.SegmentName(id)); err != nil {
			t.Fatal(err)
		}
		opt := Options{FS: disk, Dir: "x", SegmentBytes: 4096}
		for range 2 { // the second repair must not forget the loss
			if report, err := Repair(opt, nil); err != nil || report.Lost.Count == 0 {
				t.Errorf("segment %d: repair %+v, %v", id, report, err)
			}
		}
		if report, err := Check(opt, nil); err != nil || !report.Healthy() {
			t.Errorf("segment %d: after repair %+v, %v", id, report, err)
		}
		if _, err := checkDamagedStore(disk, opt, m); err != nil {
			t.Errorf("segment %d: %v", id, err)
		}
	}
}

// Check reports a newest segment that was cut off after a clean stop, and a damaged copy of a header. Repair records
// the lost messages, and leaves a healthy store. [J-66] [J-67]
func TestRepairOfTruncatedSegmentAndDamagedHeader(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 2)
	healthy, m := smallStore(t, Options{}, true)
	name := "x/" + format.SegmentName(4)
	for what, c := range map[string]struct {
		damage func(d *vfs.Mem)
		lost   bool
	}{
		"cut":           {func(d *vfs.Mem) { d.Cut(name, format.DataStart+100) }, true},
		"zeroed":        {func(d *vfs.Mem) { clear(d.Bytes(name)[format.DataStart+100:]) }, true},
		"first header":  {func(d *vfs.Mem) { d.Bytes(name)[0] ^= 1 }, false},
		"second header": {func(d *vfs.Mem) { d.Bytes(name)[format.HeaderBytes] ^= 1 }, false},
	} {
		disk := healthy.Clone()
		c.damage(disk)
		opt := Options{FS: disk, Dir: "x", SegmentBytes: 4096}
		if report, err := Check(opt, nil); err != nil || report.Healthy() || report.Torn != nil {
			t.Errorf("%s: check %+v, %v", what, report, err)
		}
		for range 2 { // the second repair must not forget the loss
			if report, err := Repair(opt, nil); err != nil || report.Lost.Count > 0 != c.lost {
				t.Errorf("%s: repair %+v, %v", what, report, err)
			}
		}
		if report, err := Check(opt, nil); err != nil || !report.Healthy() {
			t.Errorf("%s: after repair %+v, %v", what, report, err)
		}
		if _, err := checkDamagedStore(disk, opt, m); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// Repair quarantines a segment without a header. It keeps the other messages, and no sequence is used again. [J-67]
func TestRepairOfHeaderlessSegment(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 2)
	healthy, m := smallStore(t, Options{}, true)
	for id := uint64(1); id <= 4; id++ {
		disk := healthy.Clone()
		disk.Cut("x/"+format.SegmentName(id), 0)
		opt := Options{FS: disk, Dir: "x", SegmentBytes: 4096}
		before := openState(t, Options{FS: disk.Clone(), Dir: "x", SegmentBytes: 4096})
		for range 2 {
			if report, err := Repair(opt, nil); err != nil || report.Lost.Count == 0 || len(report.Kept) != 1 {
				t.Errorf("segment %d: repair %+v, %v", id, report, err)
			}
			if report, err := Check(opt, nil); err != nil || !report.Healthy() {
				t.Errorf("segment %d: after repair %+v, %v", id, report, err)
			}
			if st := openState(t, opt); st.LastSeq < m.Next-1 || st.Messages < before.Messages {
				t.Errorf("segment %d: the state is %+v, and was %+v", id, st, before)
			}
		}
	}
}

// openState returns the state of a store that is not open.
func openState(t *testing.T, opt Options) store.State {
	t.Helper()
	s, err := Open(opt)
	if err != nil {
		t.Fatal(err)
	}
	st := s.State()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	return st
}

// Repair of a stream that has no messages left keeps its last sequence. [J-67]
func TestRepairOfEmptiedStream(t *testing.T) {
	disk, m := smallStore(t, Options{}, true)
	opt := Options{FS: disk, Dir: "x", SegmentBytes: 4096}
	s, err := Open(opt)
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.Purge(store.Purge{})
	err = errors.Join(err, s.Close())
	if err != nil {
		t.Fatal(err)
	}
	if report, err := Repair(opt, nil); err != nil || report.Lost.Count > 0 || len(report.Recovery.Damage) > 0 {
		t.Fatalf("repair: %+v, %v", report, err)
	}
	s, err = Open(opt)
	if err != nil {
		t.Fatal(err)
	}
	if st := s.State(); st.Messages != 0 || st.LastSeq != m.Next-1 {
		t.Errorf("after the repair: %+v, want no messages and the last sequence %d", st, m.Next-1)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// If only the checkpoint is left, the encryption key is verified against the checkpoint. Without the right key, Repair
// must not delete the checkpoint, because it is the only record of the stream's sequences. [J-67]
func TestRepairNeedsTheKeyOfTheCheckpoint(t *testing.T) {
	disk, m := smallStore(t, storeVariants["aes"], true)
	for _, name := range disk.Files() {
		if strings.HasSuffix(name, format.SegmentSuffix) {
			disk.Cut(name, 0)
		}
	}
	before := disk.Clone()
	for _, opt := range []Options{{}, {Cipher: AESGCM, Key: []byte("another key")}} {
		opt.FS, opt.Dir = disk, "x"
		if _, err := Check(opt, nil); !errors.Is(err, store.ErrKey) {
			t.Errorf("check with key %q: %v", opt.Key, err)
		}
		if _, err := Repair(opt, nil); !errors.Is(err, store.ErrKey) {
			t.Errorf("repair with key %q: %v", opt.Key, err)
		}
		checkUnchanged(t, disk, before)
	}
	opt := storeVariants["aes"]
	opt.FS, opt.Dir = disk, "x"
	if report, err := Repair(opt, nil); err != nil || report.Lost.Count == 0 {
		t.Fatalf("repair with the right key: %+v, %v", report, err)
	}
	if st := openState(t, opt); st.LastSeq < m.Next-1 {
		t.Errorf("the last sequence is %d, and was %d", st.LastSeq, m.Next-1)
	}
}

// Repair does not encrypt a stream with a key that none of the stream's files is encrypted with, because the server may
// not have that key.
func TestRepairUsesNoUnverifiedKey(t *testing.T) {
	disk, _ := smallStore(t, Options{}, true)
	disk.Cut("x/"+format.SegmentName(2), format.DataStart+100)
	report, err := Repair(Options{FS: disk, Dir: "x", Cipher: ChaCha, Key: []byte("another server's key")}, nil)
	if err != nil {
		t.Fatal(err)
	}
	if st := openState(t, Options{FS: disk, Dir: "x"}); st.Lost.Count == 0 || st.Lost.Count != report.Lost.Count {
		t.Errorf("the store has lost %+v, and repair reported %+v", st.Lost, report.Lost)
	}
}

// A replica quarantines a segment that has no header and is not covered by a checkpoint, so that its store passes Check
// afterwards.
func TestReplicaQuarantinesHeaderlessSegment(t *testing.T) {
	healthy, _ := smallStore(t, Options{}, true)
	for id := uint64(1); id <= 4; id++ {
		disk := healthy.Clone()
		disk.Cut("x/"+format.SegmentName(id), 0)
		if err := disk.Remove("x/" + format.CheckpointName); err != nil {
			t.Fatal(err)
		}
		opt := Options{FS: disk, Dir: "x", Replicated: true}
		first := openState(t, opt)
		if report, err := Check(opt, nil); err != nil || !report.Healthy() {
			t.Errorf("segment %d: %+v, %v", id, report, err)
		}
		if !slices.Contains(disk.Files(), "x/"+quarantineName(id, 1)) {
			t.Errorf("segment %d is not kept: %q", id, disk.Files())
		}
		if again := openState(t, opt); again.LastSeq != first.LastSeq || again.Messages != first.Messages {
			t.Errorf("segment %d: the state is %+v, and was %+v", id, again, first)
		}
	}
}
