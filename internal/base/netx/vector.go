package netx

// This file is on the hot path of message handling.

import "net"

// MaxBuffers is the most buffers that TryWriteBuffers takes.
const MaxBuffers = 96

// AsVectorWriter returns w if it can write several buffers with one system call, and otherwise nil.
func AsVectorWriter(w TryWriter) *NonBlockingWriter {
	if v, ok := w.(*NonBlockingWriter); ok && canWriteBuffers {
		return v
	}
	return nil
}

// TryWriteBuffers is like TryWrite for the concatenation of bufs, of which none is empty. w must come from
// AsVectorWriter.
func (w *NonBlockingWriter) TryWriteBuffers(bufs [][]byte) (n int, err error) {
	w.bufs = bufs
	n, err = w.control()
	w.bufs = nil
	return n, err
}

// WriteBuffers is like bufs.WriteTo, but also uses one system call for a socket below a wrapper that affects only
// reads.
func WriteBuffers(nc net.Conn, bufs *net.Buffers) (int, error) {
	n, err := bufs.WriteTo(writeTarget(nc))
	return int(n), err
}
