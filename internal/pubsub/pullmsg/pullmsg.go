// Package pullmsg has the encodings of JetStream's pull requests, of the statuses that end them, and of what is left of
// them.
package pullmsg

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
)

// The names of the stream and the consumer follow these in the subject of a pull request.
const (
	// Operation follows the prefix of the JetStream API.
	Operation = "CONSUMER.MSG.NEXT."
	// Prefix begins the subject in the consumer's own account and domain.
	Prefix = protocol.StreamPrefix + "API." + Operation
	// Infix is in the subject everywhere. An import or a domain may give it any prefix.
	Infix = "." + Operation
)

const (
	// LostStatus tells a client's server that no consumer has the client's pulls any more.
	LostStatus = "409 Leadership Change"
	// ExpiredStatus ends a pull whose time is up.
	ExpiredStatus = "408 Request Timeout"

	// StatusPrefix precedes the code in the header of a status.
	StatusPrefix = "NATS/1.0 "

	pendingMessagesHeader = "Nats-Pending-Messages"
	pendingBytesHeader    = "Nats-Pending-Bytes"
	restHeader            = "Midge-Pull"
)

// Request is the body of a pull request. Durations are in nanoseconds. [jetstream-consumers.md 9]
type Request struct {
	Batch         int           `json:"batch"`
	Expires       time.Duration `json:"expires,omitempty"`
	NoWait        bool          `json:"no_wait,omitempty"`
	MaxBytes      int           `json:"max_bytes,omitempty"`
	Heartbeat     time.Duration `json:"idle_heartbeat,omitempty"`
	Group         string        `json:"group,omitempty"`
	PinID         string        `json:"id,omitempty"`
	Priority      int           `json:"priority,omitempty"`
	MinPending    uint64        `json:"min_pending,omitempty"`
	MinAckPending uint64        `json:"min_ack_pending,omitempty"`
}

// Encode returns the body. It shortens a heartbeat that is too long for the time that is left, which a consumer would
// refuse.
func (r Request) Encode() []byte {
	r.Heartbeat = min(r.Heartbeat, r.Expires/2)
	body, _ := json.Marshal(r) // it has only numbers and strings
	return body
}

// Shorten subtracts time that has passed from the time that the request has left, if that is limited.
func (r *Request) Shorten(passed time.Duration) {
	if r.Expires > 0 {
		r.Expires = max(r.Expires-passed, 1)
	}
}

// Size returns what the request asks for.
func (r Request) Size() Size { return Size{max(r.Batch, 1), max(r.MaxBytes, 0)} }

// Size is what pull requests ask for. Bytes is 0 if there is no limit.
type Size struct {
	Msgs  int `json:"msgs"`
	Bytes int `json:"bytes,omitempty"`
}

// Add returns the sum of two sizes. A count that would overflow is the largest int.
func (s Size) Add(other Size) Size {
	return Size{s.Msgs + min(other.Msgs, math.MaxInt-s.Msgs), s.Bytes + min(other.Bytes, math.MaxInt-s.Bytes)}
}

// Max returns the larger of each count.
func (s Size) Max(other Size) Size { return Size{max(s.Msgs, other.Msgs), max(s.Bytes, other.Bytes)} }

// Covers reports whether s asks for at least as much as other.
func (s Size) Covers(other Size) bool { return s.Msgs >= other.Msgs && s.Bytes >= other.Bytes }

// ParsePendingCounts returns what was left of the pull that a status with the given header ends, if the status tells.
func ParsePendingCounts(header []byte) (left Size, ok bool) {
	msgs := protocol.HeaderValue(header, pendingMessagesHeader)
	return Size{parseCount(msgs), parseCount(protocol.HeaderValue(header, pendingBytesHeader))}, msgs != nil
}

// EncodeEnd returns the header of a status that ends a pull, and tells how much of it was left.
func EncodeEnd(status string, msgs, bytes int) []byte {
	return fmt.Appendf(nil, "%s%s\r\n%s: %d\r\n%s: %d\r\n\r\n", StatusPrefix, status, pendingMessagesHeader, msgs, pendingBytesHeader, bytes)
}

func parseCount(text []byte) int {
	if len(text) == 0 {
		return 0 // Atoi would allocate an error
	}
	n, _ := strconv.Atoi(string(text)) // 0 if it is no number
	return max(n, 0)
}

// Rest is what is left of the pulls with one reply subject. It travels to the client's inbox in a status. The client's
// new server takes the status and continues the pull. A nats-server passes the status on to the
// client. [JC-161]
type Rest struct {
	Subject string  `json:"subject"`
	Inbox   string  `json:"inbox,omitempty"` // the subject of the client's subscription, if it is known
	Reply   []byte  `json:"reply"`
	Request Request `json:"request"`         // with the messages, bytes and time that are left
	Window  Size    `json:"window,omitzero"` // the most that one request has asked for
}

// WildcardInbox returns the subscription of a library that gives each pull a last token of its own, or "" if the reply
// subject is too short for one.
func WildcardInbox(reply []byte) string {
	if bytes.Count(reply, []byte(".")) < 2 {
		return ""
	}
	return string(reply[:bytes.LastIndexByte(reply, '.')+1]) + "*"
}

// Join returns the sum of two rests with one reply subject.
func (a Rest) Join(b Rest) Rest {
	if b.Subject == "" {
		a.Reply = b.Reply
		return a
	}
	sum := b.Request.Size().Add(Size{a.Request.Batch, a.Request.MaxBytes})
	b.Request.Batch, b.Request.MaxBytes = sum.Msgs, sum.Bytes
	b.Request.Expires = max(a.Request.Expires, b.Request.Expires)
	b.Window = a.Window.Max(b.Window)
	return b
}

// AddTo returns the header of a status with the rest in it.
func (a Rest) AddTo(header []byte) []byte {
	text, _ := json.Marshal(a) // it has only numbers and strings
	return fmt.Appendf(nil, "%s%s: %s\r\n\r\n", bytes.TrimSuffix(header, []byte("\r\n")), restHeader, text)
}

// DecodeRest returns the rest in the header of a status for the given reply subject, or nil if it has no valid one.
// Only the account's imports tell whether its subject is that of a pull, so the caller must check that.
func DecodeRest(reply, header []byte) *Rest {
	return unmarshalRest(reply, protocol.HeaderValue(header, restHeader))
}

func unmarshalRest(reply, text []byte) *Rest {
	r := new(Rest)
	err := json.Unmarshal(text, r)
	hasValidCounts := r.Window.Msgs > 0 && r.Window.Bytes >= 0 && r.Request.Batch > 0
	if err != nil || !hasValidCounts || !bytes.Equal(r.Reply, reply) {
		return nil
	}
	if !subject.ValidLiteral(r.Subject) {
		return nil
	}
	return r
}

// IsLoss reports whether the status with this header says that no consumer has the pull any more.
func IsLoss(header []byte) bool {
	return subject.HasPrefix(header, StatusPrefix+LostStatus) || protocol.HeaderValue(header, restHeader) != nil
}
