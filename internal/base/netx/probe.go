package netx

import (
	"errors"
	"io"
	"net"
)

// probeError is the error of a connection whose peer closed or reset it before it began a handshake.
type probeError struct{ error }

// Unwrap returns the underlying error.
func (e probeError) Unwrap() error { return e.error }

// MarkProbe marks err for [IsProbe] if it says that the peer has closed or reset the connection. It returns any other
// error unchanged, a timeout included. Call it only while the peer has not begun its handshake.
func MarkProbe(err error) error {
	// The text of a reset differs between operating systems. TLS alerts are OpErrors too, with other operations.
	op, ok := errors.AsType[*net.OpError](err)
	isReset := ok && (op.Op == "read" || op.Op == "write") && !op.Timeout()
	if isReset || errors.Is(err, io.EOF) {
		return probeError{err}
	}
	return err
}

// IsProbe reports whether an accepted connection ended before its peer began a handshake. That is how load balancers
// check that a port is open, so listeners do not log it as an error. [V-22]
func IsProbe(err error) bool {
	_, ok := errors.AsType[probeError](err)
	return ok
}
