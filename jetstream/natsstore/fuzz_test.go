package natsstore

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"testing"
	"testing/fstest"

	"github.com/klauspost/compress/s2"

	"github.com/midge-nats/midge/jetstream/natsstore/samples"
	"github.com/midge-nats/midge/jetstream/store"
)

// compress compresses a block in the format that nats-server uses for finished blocks.
func compress(t testing.TB, block []byte) []byte {
	var packed bytes.Buffer
	w := s2.NewWriter(&packed, s2.WriterBlockSize(4<<10))
	end := len(block) - checksumBytes
	if _, err := w.Write(block[:end]); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	b := binary.AppendUvarint([]byte("cmp\x01"), uint64(len(block)))
	return append(append(b, packed.Bytes()...), block[end:]...)
}

// sequences reads a stream of one block, and returns its sequences.
func sequences(t testing.TB, block []byte) (list []uint64, notes []string) {
	root := fstest.MapFS{}
	samples.AddStream(root, "A", "S", `{"name":"S","Created":"2024-01-02T03:04:05Z"}`, block)
	s, err := OpenStream(root, Ref{"A", "S"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	err = s.Visit(0, &Visitor{
		Message: func(m *store.Record) error { list = append(list, m.Seq); return nil },
		Deleted: func(uint64) error { return nil },
		Block:   func(int, uint64, int64) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	return list, s.Notes
}

// After damage the next intact message is found, in compressed blocks as well.
func TestReaderContinuesAfterDamage(t *testing.T) {
	var block []byte
	for seq := range uint64(2000) {
		block = samples.AppendRecord(block, "S-1", seq+1, int64(seq), "orders.new", "", string(bytes.Repeat([]byte{byte(seq)}, 40)))
	}
	size := len(block) / 2000
	for name, b := range map[string][]byte{"plain": block, "compressed": compress(t, block)} {
		if list, notes := sequences(t, b); len(list) != 2000 || len(notes) != 0 {
			t.Errorf("%s: %d messages, notes %q", name, len(list), notes)
		}
		damaged := bytes.Clone(b)
		copy(damaged[len(b)/2:], "damage that covers a few bytes")
		list, notes := sequences(t, damaged)
		if lost := 2000 - len(list); lost < 1 || lost > 4+2*4096/size || list[len(list)-1] != 2000 || len(notes) == 0 {
			t.Errorf("%s, damaged: %d messages are lost, notes %q", name, lost, notes)
		}
	}
}

// Reading any block ends without a crash and in bounded time.
func FuzzBlock(f *testing.F) {
	block := samples.AppendRecord(nil, "S-1", 1, 5, "a.b", "NATS/1.0\r\nA: b\r\n\r\n", "payload")
	block = samples.AppendRecord(block, "S-1", 2|samples.Erased, 5, "", "", "random")
	block = samples.AppendRecord(block, "S-1", 1|samples.Tombstone, 5, "", "", "")
	f.Add(block)
	f.Add(compress(f, block))
	f.Add([]byte("cmp\x01\x05\xff\x06\x00\x00S2sTwO12345678"))
	f.Fuzz(func(t *testing.T, b []byte) { sequences(t, b) })
}

// Parsing any index, consumer state or source positions ends without a crash.
func FuzzIndexes(f *testing.F) {
	index := append([]byte{indexMagic, 4, 1, 40, 1, 2, 1, 2, 1, 3}, "a.b\x01\x01\x01\x01\x01\x28\x01\x00\x01\x00\x00\x00\x00\x0112345678"...)
	if _, err := parseIndex(bufio.NewReader(bytes.NewReader(index)), reserveMemoryUpTo(maxIndexOrStateBytes)); err != nil {
		f.Fatal(err)
	}
	f.Add(index)
	f.Add([]byte("\x16\x01\x01\x28\x01\x00\x03\x00\x0112345678\x01"))
	f.Add([]byte("\x16\x02\x01\x01\x03\x03\x01\x02\x01\x01\x00\x01\x01\x01"))
	f.Add([]byte("\x01\x01\x00\x00\x00\x00\x00\x00\x00\x08\x00\x00\x00\x00\x00\x00\x00\x03S > >\x03\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if x, err := parseIndex(bufio.NewReader(bytes.NewReader(b)), reserveMemoryUpTo(maxIndexOrStateBytes)); err == nil {
			x.isLive(x.last)
		}
		if x, err := parseBlockIndex(bytes.NewReader(b), reserveMemoryUpTo(maxIndexOrStateBytes)); err == nil {
			x.isLive(x.last)
		}
		if s, err := parseConsumerState(b, reserveMemoryUpTo(maxIndexOrStateBytes)); err == nil {
			s.Clone()
		}
		if list, _, err := parseSources(b); err == nil && len(list) > len(b) {
			t.Errorf("%d sources in %d bytes", len(list), len(b))
		}
	})
}
