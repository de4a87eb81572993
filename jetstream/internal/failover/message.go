package failover

// This file tells what a message is, and where it goes. It is on the hot path of message handling.

import (
	"bytes"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/pubsub/sublist"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
)

// kind is what a message asks of its stream.
type kind uint8

const (
	kindPublish kind = iota
	kindPull         // includes the acknowledgement that asks for the next message
	kindAck
	kindGet
)

const (
	pullPrefix   = api.Prefix + api.PullPrefix
	directPrefix = api.Prefix + api.DirectPrefix
	// maxBatch limits the number of messages that a pull request is taken to ask for, so that sums cannot overflow.
	maxBatch = 1 << 32
)

var dot = []byte(".")

// ParseConsumerSubject returns the names in the subject of a pull request or an acknowledgement, and nil for other
// subjects.
func ParseConsumerSubject(subj []byte) (stream, consumer []byte) {
	rest, isPull := bytes.CutPrefix(subj, []byte(pullPrefix))
	if !isPull {
		return acksubject.Names(subj)
	}
	stream, rest, _ = bytes.Cut(rest, dot)
	consumer, _, _ = bytes.Cut(rest, dot)
	return stream, consumer
}

// classify returns the stream that m is for, or nil if there is none.
func (f *Tracker) classify(m *core.Msg) (*core.StreamInfo, kind) {
	if subject.HasPrefix(m.Subject, directPrefix) {
		name, _, _ := bytes.Cut(m.Subject[len(directPrefix):], dot)
		return f.index.LookupName(m.Account, name), kindGet
	}
	name, _ := ParseConsumerSubject(m.Subject)
	switch {
	case name == nil:
		return f.index.Lookup(m.Account, m.Subject), kindPublish
	case subject.HasPrefix(m.Subject, pullPrefix) || subject.HasPrefix(m.Payload(), "+NXT"):
		return f.index.LookupName(m.Account, name), kindPull
	}
	return f.index.LookupName(m.Account, name), kindAck
}

// receivers says where a message goes. A subscription from another server does not name its owner, so looksLikeStream
// has to guess.
type receivers struct {
	link       *core.Conn // the one link to the stream; nil if there are none or several, or if a gateway or queue group decides
	isLocal    bool       // the stream subscribes on this server
	isRemote   bool       // it subscribes on another
	isLive     bool       // it subscribes here, or behind a link that is up
	hasDown    bool       // it subscribes behind a link that is down
	isSilent   bool       // such a link is still open
	viaGateway bool       // the stream is reached through a gateway
	hasOthers  bool       // there are subscribers besides the stream
}

// findReceivers sorts the subscriptions in r, which match a message of the given sender. It leaves out gateways.
func findReceivers(info *core.StreamInfo, k kind, sender *core.Conn, r *sublist.Result[*core.Subscription]) (to receivers) {
	for _, sub := range r.Plain {
		to.add(info, k, sender, sub)
	}
	for i := range r.Queues {
		for _, sub := range r.Queues[i].Members {
			to.add(info, k, sender, sub)
		}
	}
	if k == kindGet || (to.isLocal && to.hasDown) {
		to.link = nil
	}
	return to
}

func (to *receivers) add(info *core.StreamInfo, k kind, sender *core.Conn, sub *core.Subscription) {
	c := sub.Conn()
	isLink := c != nil && c.Kind().IsLink()
	if isLink && c == sender { // no message returns over its own link
		return
	}
	isClient := c != nil && !isLink
	switch {
	case c == nil && sub.Private():
		// Every account imports the API, and a placeholder has the stream's own subject.
		to.hasOthers = to.hasOthers || (k == kindPublish && !slices.Contains(info.Subjects, sub.Subject()))
	case isClient || sub.IsImported() || !looksLikeStream(info, k, sub):
		to.hasOthers = to.hasOthers || c == nil || !c.IsDown()
	case c == nil:
		to.isLocal, to.isLive = true, true
	default:
		if !to.isRemote {
			to.link = c
		} else if to.link != c {
			to.link = nil
		}
		isDown := c.IsDown()
		to.isRemote = true
		to.isLive = to.isLive || !isDown
		to.hasDown = to.hasDown || isDown
		if isDown {
			_, isClosed := c.Closed()
			to.isSilent = to.isSilent || !isClosed
		}
	}
}

// looksLikeStream reports whether a stream would make the subscription sub for messages of the kind k.
func looksLikeStream(info *core.StreamInfo, k kind, sub *core.Subscription) bool {
	if (sub.Queue() != "") != (k == kindGet) {
		return false
	}
	if k == kindPublish {
		return slices.Contains(info.Subjects, sub.Subject())
	}
	for token := range strings.SplitSeq(sub.Subject(), ".") {
		if token == info.Name {
			return true
		}
	}
	return false
}

// countResponses returns the number of messages with which a stream completes the request m.
func countResponses(k kind, m *core.Msg) int64 {
	if k != kindPull {
		return 1
	}
	return min(int64(pullmsg.Summarize(bytes.TrimPrefix(m.Payload(), []byte("+NXT"))).Msgs), maxBatch)
}

// isSafeToRepeat reports whether m may be sent again although it may have arrived. The second copy must change nothing,
// and must get a true response. A conditional publish fails that test: once it is stored, its copy is refused.
func isSafeToRepeat(k kind, m *core.Msg) bool {
	switch k {
	case kindPublish:
		header := m.Header()
		if len(header) == 0 || len(protocol.HeaderValue(header, "Nats-Msg-Id")) == 0 {
			return false
		}
		return !bytes.Contains(header, []byte("Nats-Expected-Last-")) && !bytes.Contains(header, []byte("Nats-Batch-"))
	case kindGet: // two series of responses would mix
		return !bytes.Contains(m.Payload(), []byte(`"batch"`)) && !bytes.Contains(m.Payload(), []byte(`"multi_last"`))
	}
	return k == kindAck
}

// statusOf returns the status line of m from its code on, or nil if m is no status message.
func statusOf(m *core.Msg) []byte {
	if m.HdrLen != m.Size() || !subject.HasPrefix(m.Header(), pullmsg.StatusPrefix) {
		return nil
	}
	return m.Header()[len(pullmsg.StatusPrefix):]
}

func statusHeader(line string) []byte { return []byte(pullmsg.StatusPrefix + line + "\r\n\r\n") }
