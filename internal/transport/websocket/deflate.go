package websocket

import (
	"bytes"
	"errors"
	"io"
	"sync"

	"github.com/gobwas/ws/wsflate"
	"github.com/klauspost/compress/flate"
)

// Each message is compressed independently, in both directions, because keeping a compression window per connection
// would take more memory than the rest of the connection. Compressors and decompressors are therefore pooled, and
// borrowed for one message at a time.
var (
	inflaters = sync.Pool{New: func() any { return &inflater{flate: flate.NewReader(nil)} }}
	deflaters = sync.Pool{New: func() any { return newDeflater() }}
)

// deflateParams holds the only permessage-deflate parameters that this package offers and accepts: neither side keeps
// its compression window from one message to the next.
var deflateParams = wsflate.DefaultParameters

// deflateTail is appended to a compressed message before the message is decompressed. Its first four bytes are the ones
// that senders strip from the end of every compressed message. The rest is a final DEFLATE block, which makes the
// decompressor return io.EOF. [RFC 7692 7.2.2]
const deflateTail = "\x00\x00\xff\xff\x01\x00\x00\xff\xff"

// inflater decompresses one message. It is used instead of wsflate.Reader, whose ReadByte wrongly returns a byte at
// the end of its source.
type inflater struct {
	flate   io.ReadCloser
	src     *payloadReader
	tail    string // the bytes that end the DEFLATE stream and are not read yet
	srcDone bool   // src has returned io.EOF
}

func getInflater(src *payloadReader) *inflater {
	f := inflaters.Get().(*inflater)
	f.src = src
	f.tail = deflateTail
	f.srcDone = false
	if z, ok := f.flate.(flate.Resetter); ok {
		// Reset fails only for a bad dictionary, and none is passed.
		_ = z.Reset((*compressedReader)(f), nil)
	}
	return f
}

func (f *inflater) release() {
	f.src = nil
	inflaters.Put(f)
}

// Read returns decompressed bytes of the message.
func (f *inflater) Read(p []byte) (int, error) { return f.flate.Read(p) }

// compressedReader is the input of an inflater: the compressed message, followed by the bytes that end a DEFLATE
// stream.
type compressedReader inflater

// Read reads the compressed bytes of the message, and then the bytes that end the DEFLATE stream.
func (m *compressedReader) Read(p []byte) (int, error) {
	if !m.srcDone {
		n, err := m.src.Read(p)
		if err != io.EOF {
			return n, err
		}
		m.srcDone = true
	}
	if m.tail == "" {
		return 0, io.EOF
	}
	n := copy(p, m.tail)
	m.tail = m.tail[n:]
	return n, nil
}

// ReadByte implements io.ByteReader, so that the flate reader does not need a buffer of its own.
func (m *compressedReader) ReadByte() (byte, error) {
	if !m.srcDone {
		b, err := m.src.ReadByte()
		if err != io.EOF {
			return b, err
		}
		m.srcDone = true
	}
	if m.tail == "" {
		return 0, io.EOF
	}
	b := m.tail[0]
	m.tail = m.tail[1:]
	return b, nil
}

// isCorruptInput reports whether an error from an inflater means that the compressed data is invalid, as opposed to a
// failed read.
func isCorruptInput(err error) bool {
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
			panic(err) // unreachable: BestSpeed is a valid level
		}
		return z
	})
	return d
}

// compressMessage compresses a message into the buf of a pooled deflater. The compressed bytes are valid until the
// caller releases the deflater.
func compressMessage(message []byte) (*deflater, error) {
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
