package link

import (
	"fmt"

	"github.com/midge-nats/midge/protocol"
)

// RefusalError returns an error that, when returned from a protocol handler, sends the formatted text to the other
// server and closes the connection.
func RefusalError(reason protocol.CloseReason, format string, v ...any) error {
	return &protocol.Error{Text: fmt.Sprintf(format, v...), Close: true, Reason: reason}
}

// SilentCloseError returns an error that, when returned from a protocol handler, closes the connection without sending
// an error message.
func SilentCloseError(reason protocol.CloseReason) error {
	return &protocol.Error{Close: true, Reason: reason}
}
