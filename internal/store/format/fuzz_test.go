package format

import (
	"bytes"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
)

// FuzzMessageFrame checks that a message survives encoding and decoding unchanged, and that its frame fails
// verification if any byte is changed.
func FuzzMessageFrame(f *testing.F) {
	f.Add("a.b", []byte("NATS/1.0\r\n\r\n"), []byte("payload"), uint64(1), int64(2), int64(0), 0)
	f.Add("", []byte{}, []byte{}, uint64(1)<<63, int64(-1), int64(-1), 40)
	f.Fuzz(func(t *testing.T, subject string, header, payload []byte, seq uint64, at, ttl int64, flip int) {
		if seq == 0 || len(subject) > 1000 || len(header)+len(payload) > 10000 {
			return
		}
		const off = 500
		c := Codec{seed: 77}
		in := store.Record{Seq: seq, Time: at, TTL: time.Duration(ttl), Subject: []byte(subject), Header: header, Payload: payload}
		frame := c.VerifyFrame(c.AppendMessage(nil, off, &in, CompressRecord(&in, new([]byte))), off)
		if frame == nil {
			t.Fatal("a frame just encoded does not verify")
		}
		var out store.Record
		b := out.Bytes(len(frame))
		copy(b, frame)
		if err := c.DecodeMessage(b, off, &out); err != nil || !out.Equal(&in) {
			t.Fatalf("%+v came back as %+v, %v", in, out, err)
		}
		flipped := bytes.Clone(frame)
		flipped[uint(flip)%uint(len(flipped))] ^= 1 << (uint(flip) % 8)
		if c.VerifyFrame(flipped, off) != nil {
			t.Error("a flipped bit was not noticed")
		}
		if c.VerifyFrame(frame, off+1) != nil {
			t.Error("a frame verifies at another offset")
		}
	})
}

// FuzzDecode feeds arbitrary bytes to the decoders. No decoder may panic, or allocate more memory than the size of its
// input justifies.
func FuzzDecode(f *testing.F) {
	h := Header{ID: 1, Last: 1, Base: 1}
	f.Add(h.Encode())
	f.Add(bytes.Repeat([]byte{10, 0, 0, 0, 1, 0}, 20))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _, _ = DecodeHeader(b)
		_, _ = DecodeIndexHeader(b)
		_, _ = OpenCheckpoint(bytes.NewReader(b), int64(len(b)), nil)
		_ = EachRange(b, func(_, _ uint64) bool { return true })
		_, _, _ = ParsePurge(b)
		_, _ = ParseCommit(b)
		_ = EachMessage(b, func(*store.Record) {})
		var c Codec
		for _, fr := range c.Scan(b, 0).Frames {
			var r store.Record
			_ = c.DecodeMessage(bytes.Clone(b[fr.Off:fr.End()]), fr.Off, &r)
		}
	})
}

// FuzzHeader checks that a segment header survives encoding and decoding unchanged.
func FuzzHeader(f *testing.F) {
	f.Add(uint64(1), uint64(2), uint64(3), uint32(4), int64(5))
	f.Fuzz(func(t *testing.T, id, base, stream uint64, generation uint32, end int64) {
		in := Header{
			ID: max(id, 1), Last: max(id, 1), Base: max(base, 1), Stream: stream, Generation: generation,
			End: max(end, 0), Cipher: ChaCha, key: keyHint{1, 2}, SegmentBytes: 9,
		}
		out, healthy, err := DecodeHeader(in.Encode())
		if err != nil || !healthy || out != in {
			t.Fatalf("%+v came back as %+v, %v, %v", in, out, healthy, err)
		}
	})
}
