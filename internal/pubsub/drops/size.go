package drops

import (
	"fmt"
	"strings"
)

// tooLargeDetail begins the detail of a message that exceeds its stream's max_msg_size. Its first words are the stream's error.
const tooLargeDetail = "message size exceeds maximum allowed: max_msg_size is "

// DescribeTooLarge returns the detail for a message whose header and payload have more bytes than its stream's max_msg_size.
func DescribeTooLarge(size, limit int) string {
	return fmt.Sprintf("%s%d, and it has %d bytes with its headers", tooLargeDetail, limit, size)
}

// IsTooLarge reports whether a stream has refused the message because of its max_msg_size.
func (x *Record) IsTooLarge() bool { return strings.HasPrefix(x.Detail, tooLargeDetail) }

// exceedsSharedLimit reports whether a stream has refused the message for lack of the space that it shares with others. The detail
// then begins with one of these errors of the JetStream API.
func (x *Record) exceedsSharedLimit() bool {
	return strings.HasPrefix(x.Detail, "resource limits exceeded for account") || strings.HasPrefix(x.Detail, "insufficient resources: the server's max_")
}
