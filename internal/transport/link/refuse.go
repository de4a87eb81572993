package link

import (
	"fmt"

	"github.com/midge-nats/midge/protocol"
)

// Refuse returns the error that ends a connection and sends the reason to the other server.
func Refuse(reason protocol.CloseReason, format string, v ...any) error {
	return &protocol.Error{Text: fmt.Sprintf(format, v...), Close: true, Reason: reason}
}

// CloseSilently returns the error that closes a connection without an error message.
func CloseSilently(reason protocol.CloseReason) error {
	return &protocol.Error{Close: true, Reason: reason}
}
