package core

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// randomBytes returns n bytes from a random offset in a buffer of random data.
func randomBytes(r *rand.Rand, n int) []byte {
	at := r.IntN(len(randomData) - n)
	return randomData[at : at+n]
}

var randomData = func() []byte {
	b := make([]byte, 0, 1<<20)
	r := rand.NewPCG(1, 2)
	for len(b) < cap(b) {
		b = binary.LittleEndian.AppendUint64(b, r.Uint64())
	}
	return b
}()

// randomSize returns a random size. It favors sizes near buffer boundaries, and sizes of several blocks.
func randomSize(r *rand.Rand) int {
	switch r.IntN(8) {
	case 0:
		return 512 - 3 + r.IntN(6)
	case 1:
		return 4096 - 3 + r.IntN(6)
	case 2:
		return blockBytes - 3 + r.IntN(6)
	case 3:
		return 3*blockBytes + r.IntN(5)
	case 4:
		return r.IntN(20_000)
	}
	return r.IntN(200)
}

// However the data is divided when it is queued, the same bytes come out in the same order. No block is larger than one
// write, and the pending count equals the bytes that remain.
func TestOutboundModel(t *testing.T) {
	t.Run("socket", func(t *testing.T) { checkOutboundModel(t, true) })
	t.Run("other transport", func(t *testing.T) { checkOutboundModel(t, false) })
}

func checkOutboundModel(t *testing.T, takesVectors bool) {
	seed := testutil.Seed(t)
	r := rand.New(rand.NewPCG(seed, 1))
	var o Outbound
	o.setLimit(1<<40, false)
	limitMemory(t)
	defer o.discardLocked()
	var model []byte
	for step := range 1000 {
		switch op := r.IntN(16); {
		case op < 2:
			b := randomBytes(r, randomSize(r))
			o.appendLocked(b)
			model = append(model, b...)
		case op < 4: // append a control line directly to the block, then its payload
			line, wire := randomBytes(r, 1+r.IntN(300)), randomBytes(r, randomSize(r))
			b := o.reserveLocked(len(line) + len(wire))
			before := len(b)
			o.finishMsgLocked(append(b, line...), before, wire)
			model = append(append(model, line...), wire...)
		case op < 7: // likewise, with a shared payload
			line, wire := randomBytes(r, 1+r.IntN(300)), randomBytes(r, 1+randomSize(r))
			end := wire[r.IntN(min(len(wire), 100)):]
			m := &Msg{Wire: wire, msgSharing: msgSharing{shared: newSharedPayload(len(end), end)}}
			b := o.reserveMsgLocked(len(line), m)
			o.finishSharedMsgLocked(append(b, line...), len(b), wire, m.shared)
			m.endSharing()
			model = append(append(model, line...), wire...)
		case op < 15: // the socket takes a block, or a part of it
			b := o.popBlockLocked()
			if (b.bytes == nil) != (len(model) == 0) {
				t.Fatalf("seed %d, step %d: block of %d bytes, %d are queued", seed, step, len(b.bytes), len(model))
			}
			if b.bytes == nil {
				continue
			}
			var offered []byte
			if takesVectors && b.shared != nil {
				vector, _ := b.nextVector()
				offered = bytes.Join(vector, nil)
			} else {
				offered = b.nextChunk()
			}
			if len(offered) > blockBytes {
				t.Fatalf("seed %d, step %d: a write of %d bytes", seed, step, len(offered))
			}
			n := len(offered)
			if r.IntN(2) == 0 {
				n = r.IntN(n)
			}
			if !bytes.HasPrefix(model, offered) {
				t.Fatalf("seed %d, step %d: other bytes than were queued", seed, step)
			}
			isComplete := b.advance(n)
			o.endWriteLocked(&b, n, isComplete)
			model = model[n:]
		case r.IntN(20) == 0:
			o.discardLocked()
			model = nil
		}
		if o.pendingBytes != int64(len(model)) {
			t.Fatalf("seed %d, step %d: %d bytes pending, %d are queued", seed, step, o.pendingBytes, len(model))
		}
	}
}

// A busy connection starts its next block as large as the last one was, and a
// quiet one does not.
func TestOutboundGrowth(t *testing.T) {
	var o Outbound
	steps := []struct{ queue, space int }{
		{10, 512}, {500, 512}, {3, 4096}, {4000, 64 << 10}, {62_000, blockBytes},
	}
	for _, s := range steps {
		o.appendLocked(make([]byte, s.queue))
		if cap(o.tail) != s.space {
			t.Errorf("%d more bytes: the tail has space for %d, want %d", s.queue, cap(o.tail), s.space)
		}
	}
	for b := o.popBlockLocked().bytes; b != nil; b = o.popBlockLocked().bytes {
		o.recordWriteLocked(len(b))
	}
	if o.pendingBytes != 0 || o.tail != nil {
		t.Fatalf("%d bytes pending after everything was written", o.pendingBytes)
	}
	o.appendLocked([]byte("x"))
	if cap(o.tail) != blockBytes {
		t.Errorf("after a large block the tail starts with %d bytes", cap(o.tail))
	}
	o.recordWriteLocked(len(o.popBlockLocked().bytes))
	o.appendLocked([]byte("x"))
	if cap(o.tail) != 512 {
		t.Errorf("after a small block the tail starts with %d bytes", cap(o.tail))
	}
}

// A control line longer than a block, as a large max_control_line allows, is
// queued whole.
func TestOutboundLongControlLine(t *testing.T) {
	var o Outbound
	line := bytes.Repeat([]byte("s"), blockBytes+1000)
	o.appendLocked([]byte("before"))
	b := o.reserveLocked(len(line) + 5)
	before := len(b)
	o.finishMsgLocked(append(b, line...), before, []byte("x\r\n"))
	var got []byte
	for b := o.popBlockLocked().bytes; b != nil; b = o.popBlockLocked().bytes {
		got = append(got, b...)
		o.recordWriteLocked(len(b))
	}
	if want := "before" + string(line) + "x\r\n"; string(got) != want || o.pendingBytes != 0 {
		t.Errorf("%d bytes came out of %d, %d still count as pending", len(got), len(want), o.pendingBytes)
	}
}

// A write that completes after the queue was discarded does not make the pending count negative.
func TestOutboundWriteAfterDiscard(t *testing.T) {
	b := newBench(t)
	m := b.join(KindClient, "")
	m.outbound.mu.Lock()
	m.outbound.appendLocked(make([]byte, 1000))
	block := m.outbound.popBlockLocked().bytes
	m.outbound.discardLocked()
	m.outbound.recordWriteLocked(len(block))
	m.outbound.mu.Unlock()
	if p := m.Stats().Pending; p != 0 {
		t.Errorf("%d bytes pending", p)
	}
}
