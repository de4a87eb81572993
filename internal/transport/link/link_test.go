package link

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
)

// Negotiate chooses the compression mode according to the table in route.md 8.
func TestNegotiateCompression(t *testing.T) {
	for _, c := range []struct{ own, theirs, want string }{
		{Accept, "", NotSupported}, {Fast, "", NotSupported}, {Fast, NotSupported, NotSupported},
		{Fast, Off, Off}, {Off, Fast, Off}, {NotSupported, Fast, Off}, {Accept, Accept, Off},
		{Fast, Accept, Fast}, {Auto, Accept, Auto}, {Accept, Better, Better}, {Accept, Auto, Fast},
		{Best, Fast, Best}, {Fast, Auto, Fast}, {Accept, Uncompressed, Uncompressed}, {Fast, "zip", ""},
	} {
		got, err := Compression{Mode: c.own}.Negotiate(c.theirs)
		if got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%q with %q gives %q, %v, want %q", c.own, c.theirs, got, err, c.want)
		}
	}
}

func TestAutoCompressionLevelForRTT(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		limits []time.Duration
		rtt    time.Duration
		want   string
	}{
		{nil, 0, Uncompressed}, {nil, 10 * ms, Uncompressed}, {nil, 11 * ms, Fast}, {nil, 100 * ms, Better}, {nil, time.Second, Best},
		{[]time.Duration{0, 5 * ms}, ms, Fast}, {[]time.Duration{0, 5 * ms}, 6 * ms, Better}, {[]time.Duration{ms}, 2 * ms, Fast},
	} {
		if got := (Compression{Mode: Auto, RTTThresholds: c.limits}).levelForRTT(c.rtt); got != c.want {
			t.Errorf("%v at %v gives %q, want %q", c.limits, c.rtt, got, c.want)
		}
	}
}

// bufferConn is a net.Conn that writes to and reads from a memory buffer.
type bufferConn struct {
	net.Conn
	bytes.Buffer
}

func (w *bufferConn) Read(p []byte) (int, error)  { return w.Buffer.Read(p) }
func (w *bufferConn) Write(p []byte) (int, error) { return w.Buffer.Write(p) }

// Each write starts a new S2 stream, at every compression level. A stream that was recorded from another server can be
// read too.
func TestEachWriteStartsS2Stream(t *testing.T) {
	w := new(bufferConn)
	out := NewConn(w, Auto, Compression{Mode: Auto})
	var want []byte
	for _, c := range []struct {
		rtt   time.Duration
		level string
	}{{time.Second, Best}, {70 * time.Millisecond, Better}, {20 * time.Millisecond, Fast}, {time.Second, Fast}, {1, Uncompressed}} {
		out.RecordRTT(c.rtt)
		if out.Level() != c.level {
			t.Errorf("after a round trip of %v it is %q, want %q", c.rtt, out.Level(), c.level)
		}
		for _, size := range []int{1, 100, 200_000} {
			p := bytes.Repeat([]byte("abcde"), size)
			want = append(want, p...)
			before := w.Len()
			if n, err := out.Write(p); n != len(p) || err != nil {
				t.Fatal(n, err)
			}
			if !bytes.HasPrefix(w.Bytes()[before:], []byte("\xff\x06\x00\x00S2sTwO")) {
				t.Errorf("a write begins %q", w.Bytes()[before:][:10])
			}
		}
	}
	recorded := "\xff\x06\x00\x00S2sTwO\x01\x0a\x00\x00\xab\x90\xcc\x24PING\r\n"
	w.WriteString(recorded)
	want = append(want, "PING\r\n"...)
	got, err := io.ReadAll(NewConn(w, Fast, Compression{}))
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes were read, want %d; %v", len(got), len(want), err)
	}
}

// shortWriteConn is a connection whose TryWrite accepts only a limited number of bytes, like a socket with a nearly
// full buffer.
type shortWriteConn struct {
	bufferConn
	freeBytes int
}

func (n *shortWriteConn) TryWrite(p []byte) (int, error) {
	taken := min(len(p), n.freeBytes)
	n.freeBytes -= taken
	return n.bufferConn.Write(p[:taken])
}

// If the socket accepts only part of a frame, later writes complete the frame, so the reader gets the data intact. The
// test splits the frame at every possible offset.
func TestPartlyWrittenFrameIsCompleted(t *testing.T) {
	block := bytes.Repeat([]byte("0123456789"), 20)
	for space := range len(block) + 2*frameHeaderBytes {
		w := &shortWriteConn{freeBytes: space}
		out := NewConn(w, Auto, Compression{Mode: Auto})
		n, err := out.TryWrite(block)
		if err != nil || n != min(max(space-frameHeaderBytes, 0), len(block)) {
			t.Fatalf("with space for %d: %d, %v", space, n, err)
		}
		if space%2 == 0 {
			w.freeBytes = 30
			more, err := out.TryWrite(block[n:])
			if err != nil {
				t.Fatal(err)
			}
			n += more
		}
		out.RecordRTT(time.Minute) // later data is compressed, but not the partly sent frame
		for _, rest := range [][]byte{block[n:], block} {
			if n, err := out.Write(rest); n != len(rest) || err != nil {
				t.Fatal(n, err)
			}
		}
		got, err := io.ReadAll(NewConn(&w.bufferConn, Fast, Compression{}))
		if err != nil || !bytes.Equal(got, append(block[:len(block):len(block)], block...)) {
			t.Fatalf("with space for %d: read %q, %v", space, got, err)
		}
	}
}

// timingOutConn is a shortWriteConn whose Write times out when there is no more room.
type timingOutConn struct{ shortWriteConn }

func (c *timingOutConn) Write(p []byte) (int, error) {
	n, _ := c.TryWrite(p)
	if n < len(p) {
		return n, os.ErrDeadlineExceeded
	}
	return n, nil
}

// A write that has timed out can be continued at each level. It reports nothing as written while the socket is full.
func TestWriteContinuesAfterTimeout(t *testing.T) {
	block := bytes.Repeat([]byte("0123456789"), 20_000)
	for _, level := range []string{Uncompressed, Fast, Better, Best} {
		w := new(timingOutConn)
		out := NewConn(w, level, Compression{})
		for rest := block; len(rest) > 0; {
			w.freeBytes = 0
			if n, err := out.Write(rest); n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatalf("%s: a full socket takes %d bytes: %v", level, n, err)
			}
			w.freeBytes = 50
			n, err := out.TryWrite(rest)
			if n == 0 || err != nil {
				t.Fatalf("%s: a socket with room takes %d bytes: %v", level, n, err)
			}
			rest = rest[n:]
		}
		got, err := io.ReadAll(NewConn(&w.bufferConn, Fast, Compression{}))
		if err != nil || !bytes.Equal(got, block) {
			t.Errorf("%s: %d of %d bytes are read: %v", level, len(got), len(block), err)
		}
	}
}

// A decompression bomb from a peer is decompressed block by block, not all at once.
func TestBombIsReadInBlocks(t *testing.T) {
	w := new(bufferConn)
	bomb := s2.NewWriter(&w.Buffer, s2.WriterBlockSize(maxBlockBytes))
	zeros := make([]byte, 1<<20)
	for range 64 {
		if _, err := bomb.Write(zeros); err != nil {
			t.Fatal(err)
		}
	}
	if err := bomb.Close(); err != nil {
		t.Fatal(err)
	}
	c := NewConn(w, Fast, Compression{})
	total, buf := 0, make([]byte, 128<<10)
	allocated := testing.AllocsPerRun(1, func() {
		for {
			n, err := c.Read(buf)
			total += n
			if err != nil {
				return
			}
		}
	})
	if total != 64<<20 || allocated > 100 {
		t.Errorf("%d bytes were read with %v allocations", total, allocated)
	}
}

func FuzzReader(f *testing.F) {
	f.Add([]byte("\xff\x06\x00\x00S2sTwO\x01\x0a\x00\x00\xab\x90\xcc\x24PING\r\n"))
	f.Add([]byte("\xff\x06\x00\x00S2sTwO\x00\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, data []byte) {
		w := new(bufferConn)
		w.Write(data)
		if n, err := io.Copy(io.Discard, NewConn(w, Fast, Compression{})); err == nil && n > int64(len(data))*maxBlockBytes {
			t.Error("more was read than can be", n)
		}
	})
}

// BenchmarkWrite shows what a level costs and saves: the ratio is of bytes on
// the wire to bytes written.
func BenchmarkWrite(b *testing.B) {
	var block []byte
	random := rand.New(rand.NewPCG(1, 2))
	for range 400 {
		block = fmt.Appendf(block,
			"RMSG $G orders.europe.germany.%d 96\r\n{\"order\":%08x,\"customer\":\"%06x\",\"state\":\"paid\","+
				"\"items\":[{\"sku\":\"A-%d\",\"n\":%d}],\"total\":%d.90}\r\n",
			random.IntN(1000), random.Uint32(), random.IntN(1<<24), random.IntN(500), random.IntN(9), random.IntN(1000))
	}
	for _, mode := range []string{Uncompressed, Fast, Better, Best} {
		b.Run(mode, func(b *testing.B) {
			w := new(bufferConn)
			c := NewConn(w, mode, Compression{})
			sent := 0
			b.SetBytes(int64(len(block)))
			for b.Loop() {
				w.Reset()
				if _, err := c.Write(block); err != nil {
					b.Fatal(err)
				}
				sent = w.Len()
			}
			b.ReportMetric(float64(sent)/float64(len(block)), "wire/byte")
		})
	}
}
