package notice

// This file has the notice and its encoding.

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"strings"

	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// Kind is what a notice reports.
type Kind uint8

// The kinds. Their numbers are sent to other servers, so a new one takes the next free number.
const (
	Received        Kind = iota // a client was given a delivery
	DeliveryDropped             // a delivery was dropped
	AckDropped                  // an acknowledgement was dropped
	PullDenied                  // permissions refused a pull request
	Unreported                  // a delivery went to a server that sends no notices
	Departed                    // the connection of a client that was given a delivery has ended
	kindCount
)

// isAboutReceiver reports whether the notice names a client that deliveries reach. It goes only where the consumer is
// known to be, and never into another account. [I-3]
func (k Kind) isAboutReceiver() bool { return k == Received || k == Departed }

// Notice tells a consumer what became of a message that it has sent, or that was meant for it.
type Notice struct {
	Kind Kind
	// Subject is the subject of the pull request, or else the ack subject of the delivery. The latter has the message's
	// timestamp, by which the leader recognizes a notice about a namesake of its consumer, or about an invented
	// delivery.
	Subject string
	Reason  string // the name of a drops.Reason, or for Departed a drops.Closing
	// Inbox is the subject that a delivery was received on. It is empty for a queue group, where the next one may go to
	// another client.
	Inbox string
	// IsAtLink is set if a connection between servers has refused the message, rather than a client's.
	IsAtLink bool
	// IsForeign is set if the client is in another account than the consumer.
	IsForeign bool

	// These are empty if they are unknown, or if the consumer's account must not learn them. [I-3]
	Client *core.ClientIdentity
	Server string // on which it happened
	Rule   string // the rule that denies the message: its file and line, or the name of a link's setting

	hops uint8 // links crossed so far
}

// findConsumerNames returns "<stream>.<consumer>" for a notice's subject, or nil if the subject has not the form of its
// kind.
func findConsumerNames(kind Kind, subj []byte) []byte {
	if len(subj) > core.MaxConsumerSubjectBytes {
		return nil
	}
	if kind != PullDenied {
		return acksubject.JoinedNames(subj)
	}
	_, names, _ := bytes.Cut(subj, []byte(pullmsg.Infix))
	if bytes.Count(names, []byte(".")) != 1 {
		return nil
	}
	return names
}

// Names returns the names of the stream and the consumer that the notice is about.
func (n *Notice) Names() (stream, consumer string) {
	names := findConsumerNames(n.Kind, []byte(n.Subject))
	stream, consumer, _ = strings.Cut(string(names), ".")
	return stream, consumer
}

// hideOrigin removes all that identifies a client or a server.
func (n *Notice) hideOrigin() {
	n.Client = nil
	n.Server = ""
	n.Rule = ""
}

// The flags of an encoded notice.
const (
	noticeAtLink = 1 << iota
	noticeForeign
	noticeHasClient
)

// encode returns the value of the envelope's field. Texts are encoded as in the envelope.
//
//	+------+------+-------+---------+--------+--------+------+-------------+------+-------+---------------+
//	| kind | hops | flags | subject | reason | server | rule | client name | user | inbox | connection id |
//	+------+------+-------+---------+--------+--------+------+-------------+------+-------+---------------+
//	  1      1      1       texts                                                           uvarint, optional
func (n *Notice) encode() string {
	b, client := []byte{byte(n.Kind), n.hops, 0}, n.Client
	if n.IsAtLink {
		b[2] |= noticeAtLink
	}
	if n.IsForeign {
		b[2] |= noticeForeign
	}
	if client != nil {
		b[2] |= noticeHasClient
	} else {
		client = new(core.ClientIdentity)
	}
	for _, text := range [...]string{n.Subject, n.Reason, n.Server, n.Rule, client.Name, client.User, n.Inbox} {
		b = field.AppendText(b, text)
	}
	return string(binary.AppendUvarint(b, cmp.Or(client.ConnID, client.RemoteConnID)))
}

// decodeNotice returns nil if b is not a valid notice of a kind that this server knows.
func decodeNotice(b []byte) *Notice {
	if len(b) < 3 || Kind(b[0]) >= kindCount {
		return nil
	}
	n := &Notice{Kind: Kind(b[0]), hops: b[1], IsAtLink: b[2]&noticeAtLink != 0, IsForeign: b[2]&noticeForeign != 0}
	subj, rest, ok := field.CutText(b[3:])
	if names := findConsumerNames(n.Kind, subj); !ok || names == nil || !subject.ValidLiteral(subj) {
		return nil
	}
	n.Subject = string(subj)
	var client core.ClientIdentity
	for _, target := range [...]*string{&n.Reason, &n.Server, &n.Rule, &client.Name, &client.User, &n.Inbox} {
		var text []byte
		text, rest, ok = field.CutText(rest)
		if !ok {
			return nil
		}
		*target = redact.Truncate(string(text))
	}
	client.RemoteConnID, _ = binary.Uvarint(rest) // 0 if it is missing
	client.Server = n.Server
	if b[2]&noticeHasClient != 0 {
		n.Client = &client
	}
	return n
}
