// Package pullmsg has the encodings of JetStream's pull requests, of the statuses that end them, and of what is left of them.
package pullmsg

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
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
	// MaxNumber limits the counts and durations of a pull, so that sums cannot overflow.
	MaxNumber = math.MaxInt64 / 16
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

// Encode returns the body. It shortens a heartbeat that is too long for the time that is left, which a consumer would refuse.
func (r Request) Encode() []byte {
	r.Heartbeat = min(r.Heartbeat, r.Expires/2)
	body, _ := json.Marshal(r) // it has only numbers and strings
	return body
}

// Size is what pull requests ask for. Bytes is 0 if there is no limit.
type Size struct {
	Msgs  int64 `json:"msgs"`
	Bytes int64 `json:"bytes,omitempty"`
}

// Covers reports whether s asks for at least as much as other.
func (s Size) Covers(other Size) bool { return s.Msgs >= other.Msgs && s.Bytes >= other.Bytes }

// ParseSize returns what the body of a pull request asks for. It is much cheaper than decoding the JSON.
func ParseSize(body []byte) Size {
	if bytes.IndexByte(body, '{') < 0 {
		return Size{Msgs: max(parseNumber(body), 1)}
	}
	return Size{max(FindNumber(body, `"batch"`), 1), FindNumber(body, `"max_bytes"`)}
}

// ParsePendingCounts returns what was left of the pull that a status with the given header ends, if the status tells.
func ParsePendingCounts(header []byte) (left Size, ok bool) {
	msgs := protocol.HeaderValue(header, pendingMessagesHeader)
	return Size{parseNumber(msgs), parseNumber(protocol.HeaderValue(header, pendingBytesHeader))}, msgs != nil
}

// EncodeEnd returns the header of a status that ends a pull, and tells how much of it was left.
func EncodeEnd(status string, msgs, bytes int) []byte {
	return fmt.Appendf(nil, "%s%s\r\n%s: %d\r\n%s: %d\r\n\r\n", StatusPrefix, status, pendingMessagesHeader, msgs, pendingBytesHeader, bytes)
}

// FindNumber returns the number that follows a quoted key in JSON, or 0.
func FindNumber(body []byte, key string) int64 {
	for len(body) > 0 {
		_, body, _ = bytes.Cut(body, []byte(key))
		// Without a colon it is a value, such as a priority group named "batch".
		if rest := bytes.TrimLeft(body, space); subject.HasPrefix(rest, ":") {
			return parseNumber(rest[1:])
		}
	}
	return 0
}

// space has the characters that JSON allows between tokens.
const space = " \t\r\n"

func parseNumber(b []byte) (n int64) {
	for _, c := range bytes.TrimLeft(b, space) {
		if c < '0' || c > '9' {
			break
		}
		n = min(n*10+int64(c-'0'), MaxNumber)
	}
	return n
}

// Rest is what is left of the pulls with one reply subject. It travels to the client's inbox in a status. If the client has
// changed servers, its new server takes the status and continues the pull. Any other version passes the status on. [JC-161]
type Rest struct {
	Subject string  `json:"subject"`
	Inbox   string  `json:"inbox,omitempty"` // the subject of the client's subscription, if it is known
	Reply   []byte  `json:"reply"`
	Request Request `json:"request"`         // with the messages, bytes and time that are left
	Window  Size    `json:"window,omitzero"` // the most that one request has asked for
}

// Join returns the sum of two rests with one reply subject.
func (a Rest) Join(b Rest) Rest {
	if b.Subject == "" {
		a.Reply = b.Reply
		return a
	}
	b.Request.Batch += min(a.Request.Batch, math.MaxInt-b.Request.Batch)
	b.Request.MaxBytes += min(a.Request.MaxBytes, math.MaxInt-b.Request.MaxBytes)
	b.Request.Expires = max(a.Request.Expires, b.Request.Expires)
	b.Window = Size{max(a.Window.Msgs, b.Window.Msgs), max(a.Window.Bytes, b.Window.Bytes)}
	return b
}

// AddTo returns the header of a status with the rest in it.
func (a Rest) AddTo(header []byte) []byte {
	text, _ := json.Marshal(a) // it has only numbers and strings
	return fmt.Appendf(nil, "%s%s: %s\r\n\r\n", bytes.TrimSuffix(header, []byte("\r\n")), restHeader, text)
}

// DecodeRest returns the rest in the header of a status for the given reply subject, or nil if it has no valid one.
func DecodeRest(reply, header []byte) *Rest {
	r := new(Rest)
	err := json.Unmarshal(protocol.HeaderValue(header, restHeader), r)
	if err != nil || r.Window.Msgs < 1 || r.Request.Batch < 1 || !bytes.Equal(r.Reply, reply) {
		return nil
	}
	if !bytes.Contains([]byte(r.Subject), []byte(Infix)) || !subject.ValidLiteral(r.Subject) {
		return nil
	}
	return r
}

// IsLoss reports whether the status with this header says that no consumer has the pull any more.
func IsLoss(header []byte) bool {
	return subject.HasPrefix(header, StatusPrefix+LostStatus) || protocol.HeaderValue(header, restHeader) != nil
}

// DecodeOptions returns the request with the given body. A body that is no JSON object has no options.
func DecodeOptions(body []byte) (r Request) {
	_ = json.Unmarshal(body, &r) // the consumer has refused an invalid one
	return r
}
