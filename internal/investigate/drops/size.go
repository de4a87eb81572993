package drops

import (
	"fmt"

	"github.com/midge-nats/midge/trace"
)

// tooLargeDetail begins the detail of a message that exceeds its stream's max_msg_size. Its first words are the
// stream's error.
const tooLargeDetail = "message size exceeds maximum allowed: max_msg_size is "

// DescribeTooLarge returns the detail for a message whose header and payload have more bytes than its stream's
// max_msg_size.
func DescribeTooLarge(size, limit int) string {
	return fmt.Sprintf("%s%d, and it has %d bytes with its headers", tooLargeDetail, limit, size)
}

// IsTooLarge reports whether a stream has refused the message because of its max_msg_size.
func (x *Record) IsTooLarge() bool {
	return Classify(trace.JetStreamType, x.Detail).Setting == maxMsgSize
}
