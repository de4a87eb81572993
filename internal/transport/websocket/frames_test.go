package websocket

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/gobwas/ws"

	"github.com/midge-nats/midge/protocol"
)

func itoa(n int) string { return strconv.Itoa(n) }

// compressedPayload returns a compressed message's payload.
func compressedPayload(t testing.TB, text string) string {
	t.Helper()
	d, err := compressMessage([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	defer d.release()
	return d.buf.String()
}

func TestReadDecodesFrames(t *testing.T) {
	long := strings.Repeat("0123456789", 7000)
	zeros := strings.Repeat("\x00", 1<<20+1)
	deflate := connParams{masked: true, deflate: true}
	for _, tc := range []struct {
		name      string
		a         connParams
		in        [][]byte
		want      string // the bytes that Read returns
		err       string // the error that ends reading; "EOF" for a normal end
		responses []string
	}{
		{"one message", connParams{masked: true}, [][]byte{frame(ws.OpBinary, "PING\r\n")}, "PING\r\n", "EOF", nil},
		{"text is as good", connParams{masked: true}, [][]byte{frame(ws.OpText, "PING\r\n")}, "PING\r\n", "EOF", nil},
		{"an empty message is nothing", connParams{masked: true}, [][]byte{frame(ws.OpBinary, ""), frame(ws.OpBinary, "a")}, "a", "EOF", nil},
		{"a long one", connParams{masked: true}, [][]byte{frame(ws.OpBinary, long)}, long, "EOF", nil},
		{"fragments, with a ping between", connParams{masked: true},
			[][]byte{frame(ws.OpBinary, "PI", notFinal), frame(ws.OpPing, "hi"), frame(ws.OpContinuation, "", notFinal), frame(ws.OpContinuation, "NG")},
			"PING", "EOF", []string{"PONG hi"}},
		{"a pong is ignored", connParams{masked: true}, [][]byte{frame(ws.OpPong, "x"), frame(ws.OpBinary, "a")}, "a", "EOF", nil},
		{"no masking where that was negotiated", connParams{}, [][]byte{frame(ws.OpBinary, "a", unmasked)}, "a", "EOF", nil},
		{"masked all the same", connParams{}, [][]byte{frame(ws.OpBinary, "a")}, "a", "EOF", nil},
		{"compressed", deflate, [][]byte{frame(ws.OpBinary, compressedPayload(t, long), rsv(4))}, long, "EOF", nil},
		{"compressed, in fragments", deflate,
			[][]byte{
				frame(ws.OpBinary, compressedPayload(t, "hello")[:3], rsv(4), notFinal), frame(ws.OpPing, ""),
				frame(ws.OpContinuation, compressedPayload(t, "hello")[3:]),
			},
			"hello", "EOF", []string{"PONG "}},
		{"compressed and not", deflate, [][]byte{frame(ws.OpBinary, compressedPayload(t, "a"), rsv(4)), frame(ws.OpBinary, "b")}, "ab", "EOF", nil},
		{"a last block before the end [RFC 7692 7.2.3.4]", deflate,
			[][]byte{frame(ws.OpBinary, "\xf3\x48\xcd\xc9\xc9\x07\x00\x00", rsv(4)), frame(ws.OpBinary, "b")}, "Hellob", "EOF", nil},

		{
			"closed", connParams{masked: true}, [][]byte{frame(ws.OpClose, closePayload(1000, "bye")), frame(ws.OpBinary, "late")},
			"", "EOF", []string{"CLOSE 1000 bye"},
		},
		{"closed without a code", connParams{masked: true}, [][]byte{frame(ws.OpClose, "")}, "", "EOF", []string{"CLOSE"}},
		{
			"closed within a message", connParams{masked: true}, [][]byte{frame(ws.OpBinary, "a", notFinal), frame(ws.OpClose, "")},
			"a", io.ErrUnexpectedEOF.Error(), []string{"CLOSE"},
		},
		{"closed with a code that nobody sends", connParams{masked: true}, [][]byte{frame(ws.OpClose, closePayload(1005, ""))}, "",
			ws.ErrProtocolStatusCodeApplicationLevel.Error(), []string{"CLOSE 1002 " + ws.ErrProtocolStatusCodeApplicationLevel.Error()}},
		{"closed with bytes that are no text", connParams{masked: true}, [][]byte{frame(ws.OpClose, closePayload(1000, "\xff"))}, "",
			ws.ErrProtocolInvalidUTF8.Error(), []string{"CLOSE 1002 " + ws.ErrProtocolInvalidUTF8.Error()}},
		{"not masked", connParams{masked: true}, [][]byte{frame(ws.OpBinary, "a", unmasked)}, "",
			ws.ErrProtocolMaskRequired.Error(), []string{"CLOSE 1002 " + ws.ErrProtocolMaskRequired.Error()}},
		{"a ping that is not masked", connParams{masked: true}, [][]byte{frame(ws.OpPing, "a", unmasked)}, "",
			ws.ErrProtocolMaskRequired.Error(), []string{"CLOSE 1002 " + ws.ErrProtocolMaskRequired.Error()}},
		{"compressed without agreement", connParams{masked: true}, [][]byte{frame(ws.OpBinary, compressedPayload(t, "a"), rsv(4))}, "",
			ws.ErrProtocolNonZeroRsv.Error(), []string{"CLOSE 1002 " + ws.ErrProtocolNonZeroRsv.Error()}},
		{"other reserved bits", deflate, [][]byte{frame(ws.OpBinary, "a", rsv(2))}, "",
			ws.ErrProtocolNonZeroRsv.Error(), []string{"CLOSE 1002 " + ws.ErrProtocolNonZeroRsv.Error()}},
		{"compression marked on a fragment", deflate, [][]byte{frame(ws.OpBinary, "", notFinal), frame(ws.OpContinuation, "a", rsv(4))}, "",
			"control frame or non-first fragment of data contains compression bit set",
			[]string{"CLOSE 1002 control frame or non-first fragment of data contains compression bit set"}},
		{"a reserved opcode", connParams{masked: true}, [][]byte{frame(3, "a")}, "",
			ws.ErrProtocolOpCodeReserved.Error(), []string{"CLOSE 1002 " + ws.ErrProtocolOpCodeReserved.Error()}},
		{"a continuation of nothing", connParams{masked: true}, [][]byte{frame(ws.OpContinuation, "a")}, "",
			ws.ErrProtocolContinuationUnexpected.Error(), []string{"CLOSE 1002 " + ws.ErrProtocolContinuationUnexpected.Error()}},
		{"a message within a message", connParams{masked: true}, [][]byte{frame(ws.OpBinary, "a", notFinal), frame(ws.OpBinary, "b")}, "a",
			ws.ErrProtocolContinuationExpected.Error(), []string{"CLOSE 1002 " + ws.ErrProtocolContinuationExpected.Error()}},
		{"a long ping", connParams{masked: true}, [][]byte{frame(ws.OpPing, strings.Repeat("x", 126))}, "",
			ws.ErrProtocolControlPayloadOverflow.Error(), []string{"CLOSE 1002 " + ws.ErrProtocolControlPayloadOverflow.Error()}},
		{"a ping in fragments", connParams{masked: true}, [][]byte{frame(ws.OpPing, "x", notFinal)}, "",
			ws.ErrProtocolControlNotFinal.Error(), []string{"CLOSE 1002 " + ws.ErrProtocolControlNotFinal.Error()}},
		{"what was not compressed", deflate, [][]byte{frame(ws.OpBinary, "\xff\xff\xff", rsv(4))}, "",
			"flate: corrupt input before offset 1", []string{"CLOSE 1007 flate: corrupt input before offset 1"}},
		{
			"a frame that announces too much", connParams{masked: true, maxMessage: 10},
			[][]byte{frame(ws.OpBinary, "", func(h *ws.Header) { h.Length = 1 << 62 })}, "",
			"message too big", []string{"CLOSE 1009 message too big"},
		},
		{"a length beyond 63 bits", connParams{masked: true}, [][]byte{{0x82, 0xff, 0xff, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}}, "",
			ws.ErrHeaderLengthMSB.Error(), []string{"CLOSE 1002 " + ws.ErrHeaderLengthMSB.Error()}},
		{"fragments that are too much together", connParams{masked: true, maxMessage: 10},
			[][]byte{frame(ws.OpBinary, "12345", notFinal), frame(ws.OpContinuation, "67890", notFinal), frame(ws.OpContinuation, "1")}, "1234567890",
			"message too big", []string{"CLOSE 1009 message too big"}},
		{"a bomb", deflate, [][]byte{frame(ws.OpBinary, compressedPayload(t, zeros), rsv(4))}, zeros[:1<<20],
			"message too big", []string{"CLOSE 1009 message too big"}},
		{"cut off in a header", connParams{masked: true}, [][]byte{{0x82}}, "", io.ErrUnexpectedEOF.Error(), nil},
		{"cut off in a payload", connParams{masked: true}, [][]byte{frame(ws.OpBinary, "abc")[:8]}, "ab", io.ErrUnexpectedEOF.Error(), nil},
		{"cut off in a ping", connParams{masked: true}, [][]byte{frame(ws.OpPing, "abc")[:7]}, "", io.ErrUnexpectedEOF.Error(), nil},
		{"cut off between fragments", connParams{masked: true}, [][]byte{frame(ws.OpBinary, "abc", notFinal)}, "abc", io.ErrUnexpectedEOF.Error(), nil},
		{"cut off in compression", deflate, [][]byte{frame(ws.OpBinary, compressedPayload(t, long), rsv(4))[:9]}, "", io.ErrUnexpectedEOF.Error(), nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			for way, in := range map[string]io.Reader{
				"at once": bytes.NewReader(slices.Concat(tc.in...)), "byte by byte": iotest.OneByteReader(bytes.NewReader(slices.Concat(tc.in...))),
			} {
				c, f := newServerConnReading(in, tc.a)
				got, err := readAll(c)
				if got != tc.want {
					t.Errorf("%s: read %d bytes %.40q, want %d", way, len(got), got, len(tc.want))
				}
				if err.Error() != tc.err {
					t.Errorf("%s: error %q, want %q", way, err, tc.err)
				}
				if list := describeServerFrames(t, f.out.Bytes()); !slices.Equal(list, tc.responses) {
					t.Errorf("%s: responses %q, want %q", way, list, tc.responses)
				}
			}
		})
	}
}

// readAll reads from c until an error occurs. If a message is too big, the result may or may not include a part of it.
func readAll(c *Conn) (string, error) {
	var b strings.Builder
	p := make([]byte, 512)
	for {
		n, err := c.Read(p)
		b.Write(p[:n])
		if err != nil {
			return b.String(), err
		}
	}
}

// A server must not mask its frames, so a client rejects a masked frame. The client's own close frame is masked.
func TestClientTakesUnmaskedFramesOnly(t *testing.T) {
	f := &fakeConn{in: bytes.NewReader(frame(ws.OpBinary, "a"))}
	c := newConn(f, connParams{side: ws.StateClientSide, masked: true, maxMessage: 100})
	if _, err := c.Read(make([]byte, 10)); err == nil || err.Error() != ws.ErrProtocolMaskUnexpected.Error() {
		t.Errorf("error %v", err)
	}
	response, err := ws.ReadFrame(&f.out)
	if err != nil || !response.Header.Masked || response.Header.OpCode != ws.OpClose {
		t.Errorf("response %+v, %v", response.Header, err)
	}
}

// CloseWithReason sends one close frame with the reason, even if it is called twice. After a read or write error it
// sends none.
func TestCloseSendsReason(t *testing.T) {
	for reason, want := range map[protocol.CloseReason][]string{
		protocol.ClientClosed:             {"CLOSE 1000 Client Closed"},
		protocol.ServerShutdown:           {"CLOSE 1001 Server Shutdown"},
		protocol.ProtocolViolation:        {"CLOSE 1002 Protocol Violation"},
		protocol.AuthenticationFailure:    {"CLOSE 1008 Authentication Failure"},
		protocol.MaxPayloadExceeded:       {"CLOSE 1009 Maximum Message Payload Exceeded"},
		protocol.SlowConsumerPendingBytes: {"CLOSE 1008 " + protocol.SlowConsumerPendingBytes.String()},
		protocol.WriteError:               nil,
		protocol.ReadError:                nil,
	} {
		c, f := newServerConnReading(strings.NewReader(""), connParams{masked: true})
		for range 2 {
			if err := c.CloseWithReason(reason); err != nil {
				t.Fatal(err)
			}
		}
		if got := describeServerFrames(t, f.out.Bytes()); !slices.Equal(got, want) {
			t.Errorf("%v: %q, want %q", reason, got, want)
		}
		if _, err := c.Write([]byte("late")); want != nil && err == nil {
			t.Errorf("%v: a write succeeded after the last frame", reason)
		}
	}
}

// Reading and writing uncompressed frames does not allocate.
func TestFramesAllocateNothing(t *testing.T) {
	message := bytes.Repeat([]byte("x"), 1000)
	f := &repeatingConn{repeatedFrame: frame(ws.OpBinary, string(message))}
	c := newConn(&fakeConn{in: f}, connParams{side: ws.StateServerSide, masked: true, maxMessage: 1 << 20})
	c.Conn = f
	p := make([]byte, 4096)
	read := func() {
		if _, err := c.Read(p); err != nil {
			t.Fatal(err)
		}
	}
	if n := testing.AllocsPerRun(100, read); n != 0 {
		t.Errorf("a read allocated %v times, want 0", n)
	}
	write := func() {
		if _, err := c.Write(message); err != nil {
			t.Fatal(err)
		}
	}
	if n := testing.AllocsPerRun(100, write); n != 0 {
		t.Errorf("a write allocated %v times, want 0", n)
	}
}

// repeatingConn is a fake socket whose Read returns the same frame over and over, and whose Write discards the data.
type repeatingConn struct {
	fakeConn
	repeatedFrame []byte
	pos           int
}

func (e *repeatingConn) Read(p []byte) (int, error) {
	n := copy(p, e.repeatedFrame[e.pos:])
	e.pos = (e.pos + n) % len(e.repeatedFrame)
	return n, nil
}

func (e *repeatingConn) Write(p []byte) (int, error) { return len(p), nil }

// One side reads what the other writes, with any negotiated extensions.
func TestConnectionsCarryBytes(t *testing.T) {
	text := strings.Repeat("some text that can be compressed, ", 10_000) // several frames
	for _, tc := range []struct {
		name string
		wish DialOptions
	}{
		{"plain", DialOptions{}}, {"compressed", DialOptions{Compression: true}}, {"not masked", DialOptions{NoMasking: true}},
		{"both", DialOptions{Compression: true, NoMasking: true}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := permissiveOptions()
			r.Compression = true
			server, client := pair(t, r, tc.wish)
			if server.Path != "/up/leafnode" {
				t.Errorf("path %q", server.Path)
			}
			if server.UsesDeflate() != tc.wish.Compression || client.UsesDeflate() != tc.wish.Compression {
				t.Errorf("compression: server %v, client %v", server.UsesDeflate(), client.UsesDeflate())
			}
			for _, way := range [][2]*Conn{{server, client}, {client, server}} {
				sent := make(chan error, 1)
				go func() {
					_, err := io.WriteString(way[0], text)
					sent <- err
				}()
				got := make([]byte, len(text))
				if _, err := io.ReadFull(way[1], got); err != nil || string(got) != text {
					t.Fatalf("read: %v, same %v", err, string(got) == text)
				}
				if err := <-sent; err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// FuzzFrames feeds arbitrary bytes to a connection. The result must be the same whether they arrive all at once or byte
// by byte. Without compression, the output must not be longer than the input.
func FuzzFrames(f *testing.F) {
	f.Add(slices.Concat(frame(ws.OpBinary, "PI", notFinal), frame(ws.OpPing, "hi"), frame(ws.OpContinuation, "NG\r\n")), true)
	f.Add(frame(ws.OpBinary, compressedPayload(f, strings.Repeat("abc", 100)), rsv(4)), true)
	f.Add(frame(ws.OpClose, closePayload(1000, "bye")), false)
	f.Add([]byte{0x82, 0xff, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff}, false)
	f.Fuzz(func(t *testing.T, in []byte, deflate bool) {
		a := connParams{masked: true, deflate: deflate, maxMessage: 1 << 16}
		whole, all := newServerConnReading(bytes.NewReader(in), a)
		cut, pieces := newServerConnReading(iotest.OneByteReader(bytes.NewReader(in)), a)
		got, err := readAll(whole)
		same, err2 := readAll(cut)
		if got != same || err.Error() != err2.Error() || !bytes.Equal(all.out.Bytes(), pieces.out.Bytes()) {
			t.Errorf("at once %q, %v, %q; byte by byte %q, %v, %q", got, err, all.out.Bytes(), same, err2, pieces.out.Bytes())
		}
		if !deflate && len(got) > len(in) {
			t.Errorf("%d bytes out of %d", len(got), len(in))
		}
		if errors.Is(err, io.ErrNoProgress) {
			t.Error("no progress")
		}
	})
}
