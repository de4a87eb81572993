package trace

import (
	"bytes"
	"io"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
)

// The header block of a trace message says how its payload is compressed.
var (
	snappyHeader   = []byte("NATS/1.0\r\nContent-Encoding: snappy\r\n\r\n")
	gzipHeader     = []byte("NATS/1.0\r\nContent-Encoding: gzip\r\n\r\n")
	identityHeader = []byte("NATS/1.0\r\nContent-Encoding: identity\r\n\r\n")
)

// Encode compresses a trace message according to the traced message's Accept-Encoding header. If that header is
// absent, the returned header block is nil. The caller must not modify the returned header block. The body is either
// payload itself or a new slice. [T-35] [T-36]
func (r *Recorder) Encode(payload []byte) (header, body []byte) {
	return Compress(r.headers.AcceptEncoding, payload)
}

// Compress compresses payload according to accept, the requester's Accept-Encoding value. It returns a header block
// that names the chosen encoding, and the encoded body. If accept is empty, the header block is nil. [T-36] [M-15]
func Compress(accept string, payload []byte) (header, body []byte) {
	if accept == "" {
		return nil, payload
	}
	accept = strings.ToLower(accept)
	switch {
	case strings.Contains(accept, "snappy"), strings.Contains(accept, "s2"):
		return snappyHeader, compressSnappy(payload)
	case strings.Contains(accept, "gzip"):
		return gzipHeader, compressGzip(payload)
	}
	return identityHeader, payload
}

// Compressors are pooled, because each holds buffers far larger than a trace message. The snappy writers run without
// concurrency, since extra goroutines would be wasted on payloads of a single block.
var (
	snappyWriters = sync.Pool{New: func() any {
		return s2.NewWriter(nil, s2.WriterSnappyCompat(), s2.WriterConcurrency(1), s2.WriterBlockSize(64<<10))
	}}
	gzipWriters = sync.Pool{New: func() any {
		return gzip.NewWriter(nil)
	}}
)

// compressSnappy compresses payload in the Snappy framing format, which both snappy and s2 readers accept.
func compressSnappy(payload []byte) []byte { return compressWithPool(&snappyWriters, payload) }

func compressGzip(payload []byte) []byte { return compressWithPool(&gzipWriters, payload) }

// compressor is a compressing writer that can be reset for reuse.
type compressor interface {
	io.WriteCloser
	Reset(w io.Writer)
}

// compressWithPool compresses payload with a writer from the given pool. Write and Close cannot fail here, because the
// output goes to a bytes.Buffer.
func compressWithPool(writers *sync.Pool, payload []byte) []byte {
	w := writers.Get().(compressor)
	defer writers.Put(w)
	out := bytes.NewBuffer(make([]byte, 0, len(payload)/2+64))
	w.Reset(out)
	if _, err := w.Write(payload); err != nil {
		return nil
	}
	if err := w.Close(); err != nil {
		return nil
	}
	return out.Bytes()
}
