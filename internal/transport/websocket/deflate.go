package websocket

import (
	"bytes"
	"errors"
	"io"
	"sync"

	"github.com/gobwas/ws/wsflate"
	"github.com/klauspost/compress/flate"
)

// Each message is compressed by itself, in both directions: a window per connection would take
// more memory than the rest of the connection. Compressors come from a pool, for one message
// at a time.
var (
	inflaters = sync.Pool{New: func() any { return &inflater{flate: flate.NewReader(nil)} }}
	deflaters = sync.Pool{New: func() any { return newDeflater() }}
)

// agreed are the only parameters of permessage-deflate that this package offers and accepts:
// no window is kept from one message to the next.
var agreed = wsflate.DefaultParameters

// tail ends a message: the empty block that senders leave out, and a last one,
// so that the inflater comes to an end. [RFC 7692 7.2.2]
const tail = "\x00\x00\xff\xff\x01\x00\x00\xff\xff"

// inflater decompresses one message. (It replaces wsflate.Reader, whose ReadByte returns a byte
// at the end of its source.)
type inflater struct {
	flate io.ReadCloser
	src   *payload
	tail  string // what is left of it
	past  bool   // the source has ended
}

func lendInflater(src *payload) *inflater {
	f := inflaters.Get().(*inflater)
	f.src, f.tail, f.past = src, tail, false
	if z, ok := f.flate.(flate.Resetter); ok {
		_ = z.Reset((*packedMessage)(f), nil) // fails only for a bad dictionary
	}
	return f
}

func (f *inflater) release() {
	f.src = nil
	inflaters.Put(f)
}

// Read returns decompressed bytes of the message.
func (f *inflater) Read(p []byte) (int, error) { return f.flate.Read(p) }

// packedMessage is what an inflater reads.
type packedMessage inflater

// Read returns the message as it came, and the tail.
func (m *packedMessage) Read(p []byte) (int, error) {
	if !m.past {
		n, err := m.src.Read(p)
		if err != io.EOF {
			return n, err
		}
		m.past = true
	}
	if m.tail == "" {
		return 0, io.EOF
	}
	n := copy(p, m.tail)
	m.tail = m.tail[n:]
	return n, nil
}

// ReadByte saves the inflater from needing its own buffer.
func (m *packedMessage) ReadByte() (byte, error) {
	if !m.past {
		b, err := m.src.ReadByte()
		if err != io.EOF {
			return b, err
		}
		m.past = true
	}
	if m.tail == "" {
		return 0, io.EOF
	}
	b := m.tail[0]
	m.tail = m.tail[1:]
	return b, nil
}

// corrupt reports whether an error of an inflater means invalid compressed data, and not a
// failed read.
func corrupt(err error) bool {
	_, bad := errors.AsType[flate.CorruptInputError](err)
	return bad
}

// deflater compresses messages.
type deflater struct {
	w   *wsflate.Writer
	buf bytes.Buffer
}

func newDeflater() *deflater {
	d := new(deflater)
	d.w = wsflate.NewWriter(&d.buf, func(w io.Writer) wsflate.Compressor {
		z, err := flate.NewWriter(w, flate.BestSpeed)
		if err != nil {
			panic(err) // the level is valid
		}
		return z
	})
	return d
}

// pack compresses a message. The result is valid until release.
func pack(message []byte) (*deflater, error) {
	d := deflaters.Get().(*deflater)
	d.buf.Reset()
	d.w.Reset(&d.buf)
	_, err := d.w.Write(message)
	if err == nil {
		err = d.w.Flush()
	}
	if err != nil {
		return nil, err
	}
	return d, nil
}

func (d *deflater) release() { deflaters.Put(d) }
