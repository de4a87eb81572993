package watch

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// Result is the whole path of one watched message. The server at which the message entered publishes it as JSON, after
// the other servers have reported. It never contains the payload. [D-23]
type Result struct {
	Time    time.Time `json:"time"`
	Server  string    `json:"server"` // name of the entry server
	Account string    `json:"account"`
	Subject string    `json:"subject"`

	// AccountName is the name in the account's JWT. It is set only in operator mode, where Account is a public key.
	AccountName string `json:"account_name,omitempty"`

	// Client and User are the connection name and the user of the publisher, which may be a leafnode.
	Client string `json:"client,omitempty"`
	User   string `json:"user,omitempty"`
	// Stream is set instead if a stream has republished the message.
	Stream string `json:"stream,omitempty"`

	// Size is the size of the message's header block and payload, in bytes.
	Size int `json:"size,omitempty"`

	// Receivers counts the subscriptions and streams that got the message, and the servers at which the trace ends.
	Receivers int `json:"receivers"`
	// Duration is the time from the ingress to the last event that was reported, which for a request is one of its
	// response. See HasDuration.
	Duration time.Duration `json:"duration"`
	// Drops lists the distinct reasons for which the message was dropped, by their drops.Reason names.
	Drops []string `json:"drops,omitempty"`
	// Missing counts the servers that were sent the message and did not report in time.
	Missing int `json:"missing,omitempty"`
	// Failed is set if the message reached nobody, was lost on the way to some receiver, or has an unknown outcome. It
	// is also set for a request whose Response has failed, and not for a duplicate; see MayBeRetry.
	Failed bool `json:"failed,omitempty"`
	// Response is nil unless the message is a request. [I-41]
	Response *Response `json:"response,omitempty"`
	// Loss is set if the result is about a message that has failed in a stream. It has no traces then, and Time is that
	// of the loss.
	Loss *Loss `json:"loss,omitempty"`
	// FollowID is set if the watch has asked the streams that store the message to follow it. Their events have the
	// same id, and may arrive before the result; see Lives. [D-42]
	FollowID string `json:"follow_id,omitempty"`

	// Traces holds one trace message for each server, the entry server's first, and then those of the response. Package
	// trace/link joins them into a tree. Some may be left out to keep the result within max_payload.
	Traces []json.RawMessage `json:"traces"`
}

// Loss locates a message that a consumer has given up, that its client has terminated, that was removed first, or
// that Stream has discarded: as a copy, with its atomic batch, or because it has another message with its id. [D-23]
type Loss struct {
	Stream   string `json:"stream"`
	Seq      uint64 `json:"seq,omitempty"` // 0 for a discarded message
	Consumer string `json:"consumer,omitempty"`
	// Messages is set if several were lost together. Seq and ID are then those of the last.
	Messages int64  `json:"messages,omitempty"`
	ID       string `json:"id,omitempty"`
	// RemovedBy is set for a purge, a delete or a replaced job, and the result then has no Drops. If the subjects of
	// the messages are unknown, the result has that of the watch.
	RemovedBy string `json:"removed_by,omitempty"`
}

// IsOutcomeUnknown reports whether the message's outcome is unknown: no receiver is known to have lost it, but a server
// did not report, or a stream could not finish its commit.
func (r *Result) IsOutcomeUnknown() bool {
	if r.Response != nil && r.Response.Outcome == Dropped {
		return false
	}
	unconfirmed := drops.StreamUnconfirmed.String()
	isCertainLoss := func(reason string) bool { return reason != unconfirmed && drops.IsLoss(reason) }
	return (r.Missing > 0 || slices.Contains(r.Drops, unconfirmed)) && !slices.ContainsFunc(r.Drops, isCertainLoss)
}

// MayBeRetry reports whether the message has reached nobody because a stream had one with its id. Only the stream's
// record tells whether it was another message, which is then a Loss.
func (r *Result) MayBeRetry() bool {
	hasOnlyDrops := r.Loss == nil && r.Receivers == 0 && r.Missing == 0
	return hasOnlyDrops && slices.Contains(r.Drops, drops.Duplicate.String()) && !slices.ContainsFunc(r.Drops, drops.IsLoss)
}

// HasDuration reports whether Duration covers the message's whole path. It does not if a server's report is missing, if
// a stream gave up waiting for its commit, or if no response to a request was seen.
func (r *Result) HasDuration() bool {
	return r.Loss == nil && !r.isOverdue() && (r.Response == nil || r.Response.Outcome != Unknown)
}

// isOverdue reports whether the watch has given up waiting for some part of the message's path.
func (r *Result) isOverdue() bool {
	return r.Missing > 0 || slices.Contains(r.Drops, drops.StreamUnconfirmed.String()) || (r.Response != nil && r.Response.Outcome == Unanswered)
}

// MayBeSlowerThan reports whether the message took longer than d, or the watch has given up waiting for it.
func (r *Result) MayBeSlowerThan(d time.Duration) bool { return r.Duration > d || r.isOverdue() }

// HasRequestFailed reports whether Failed is set for a reason other than the message's response.
func (r *Result) HasRequestFailed() bool {
	return r.Failed && (!r.Response.HasFailed() || r.Receivers == 0 || r.Missing > 0 || slices.ContainsFunc(r.Drops, drops.IsLoss))
}

// AddTrace adds a server's trace message, unless it is empty or not valid JSON.
func (r *Result) AddTrace(text []byte) {
	if json.Valid(text) {
		r.Traces = append(r.Traces, text)
	}
}

// Encode returns the result as JSON. To stay within limit bytes, it omits trace messages from the end of Traces.
func (r *Result) Encode(limit int) ([]byte, error) {
	cut := *r
	for {
		text, err := json.Marshal(&cut)
		if err != nil || len(text) <= limit || len(cut.Traces) == 0 {
			return text, err
		}
		for excess := len(text) - limit; excess > 0 && len(cut.Traces) > 0; {
			last := len(cut.Traces) - 1
			excess -= len(cut.Traces[last])
			cut.Traces = cut.Traces[:last]
		}
	}
}

// Tree parses the trace messages, and returns them with the root of their tree. The root is nil if there are none.
func (r *Result) Tree() (*link.Node, []*trace.Message) {
	var c link.Collector
	var messages []*trace.Message
	for i, text := range r.Traces {
		m, err := trace.Parse(text, "")
		if err != nil {
			continue // the tree shows the server as missing
		}
		messages = append(messages, m)
		if i == 0 && m.Response == nil {
			c.AddRoot(m)
		} else {
			c.Add(m)
		}
	}
	return c.Root(), messages
}
