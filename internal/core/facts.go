package core

// This file notes what the server has refused its clients, which findings name as the cause of a trouble.

import (
	"bytes"
	"strings"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/pubsub/acksubject"
	"github.com/midge-nats/midge/internal/pubsub/pullmsg"
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/protocol"
)

// NoteFact counts something that has just happened in the account. Any goroutine may call it.
func (a *Account) NoteFact(x flows.Fact) {
	x.Account = a.name
	a.broker.flowCollector.Facts.Add(x)
}

// note counts something that has just happened to c.
func (c *Conn) note(key flows.FactKey) {
	p := c.DescribeForDrop()
	key.Account, key.Client = p.Account, redact.Truncate(p.Name)
	if key.User == "" {
		key.User = redact.Truncate(p.User)
	}
	c.broker.flowCollector.Facts.Add(flows.Fact{FactKey: key, Count: 1})
}

var closingFacts = map[protocol.CloseReason]flows.FactKind{
	protocol.SlowConsumerPendingBytes:      flows.FactSlowConsumer,
	protocol.SlowConsumerWriteDeadline:     flows.FactSlowConsumer,
	protocol.MaxPayloadExceeded:            flows.FactMaxPayload,
	protocol.MaxConnectionsExceeded:        flows.FactRefusedClient,
	protocol.MaxAccountConnectionsExceeded: flows.FactRefusedClient,
	protocol.DuplicateClientID:             flows.FactTakeover,
	protocol.AuthenticationFailure:         flows.FactFailedLogin,
	protocol.AuthenticationExpired:         flows.FactFailedLogin,
	protocol.TLSHandshakeFailure:           flows.FactFailedLogin,
	protocol.CredentialsRevoked:            flows.FactFailedLogin,
}

func (c *Conn) noteClosing(reason protocol.CloseReason) {
	switch kind := closingFacts[reason]; {
	case kind == "":
	case reason == protocol.MaxConnectionsExceeded: // the limit is not that of an account
		key := flows.FactKey{Kind: kind}
		if c.CloseDetail() == protocol.ErrThrottled.Text {
			key.Detail = flows.DetailRateLimit
		}
		c.broker.flowCollector.Facts.Add(flows.Fact{FactKey: key, Count: 1})
	case kind == flows.FactRefusedClient && !c.Kind().IsClient(): // see AdmitLeafnode
	case reason == protocol.TLSHandshakeFailure:
		// Scanners fail in other ways, and a link that is down is a finding of the server that dials.
		if c.Kind().IsClient() && strings.Contains(c.CloseDetail(), "certificate") {
			c.note(flows.FactKey{Kind: kind, Detail: flows.DetailCertificate})
		}
	case kind != flows.FactFailedLogin:
		c.note(flows.FactKey{Kind: kind})
	case c.Account() == nil: // a client whose credentials expire in time logs in again with new ones
		c.note(flows.FactKey{Kind: kind, User: c.ShownUser()})
	}
}

// noteDrop counts a drop whose reason is a finding whatever the past of its flow.
func (p *Publisher) noteDrop(m *Msg, r drops.Reason, to *Conn) {
	switch {
	case r == drops.PublishDenied && to == nil && p.conn != nil && p.conn.Kind().IsClient():
		p.conn.noteDeniedPublish(m)
	case r == drops.LinkLimit && m.Account != nil:
		m.Account.NoteFact(flows.Fact{FactKey: flows.FactKey{Kind: flows.FactLinkLimit, Subject: flows.FoldSubject(string(m.Subject))}, Count: 1})
	}
}

func (c *Conn) noteDeniedPublish(m *Msg) {
	key := flows.FactKey{Kind: flows.FactDeniedPublish}
	key.Stream, key.Consumer = findConsumerIn(m.Subject)
	switch {
	case key.Consumer != "" && subject.HasPrefix(m.Subject, ackPrefix):
		key.Subject = ackPrefix + ">"
	case c.isAskedFor(m.Subject):
		key.Detail = flows.DetailResponse
	default:
		key.Subject = flows.FoldSubject(string(m.Subject))
	}
	c.note(key)
}

func (c *Conn) isAskedFor(reply []byte) bool {
	r := c.openRequests.Load()
	c.outbound.mu.Lock()
	defer c.outbound.mu.Unlock()
	return r != nil && r.table.IsAskedFor(reply)
}

// noteIfPull counts a request that has had no responders, if it is a pull.
func (c *Conn) noteIfPull(subj []byte) {
	if !bytes.Contains(subj, []byte(pullmsg.Infix)) {
		return
	}
	if stream, consumer := findConsumerIn(subj); consumer != "" {
		c.note(flows.FactKey{Kind: flows.FactMissingConsumer, Stream: stream, Consumer: consumer})
	}
}

// findConsumerIn returns the names in the subject of an acknowledgement or a pull. They are empty for any other.
func findConsumerIn(subj []byte) (stream, consumer string) {
	_, names, isPull := bytes.Cut(subj, []byte(pullmsg.Infix))
	if !isPull {
		names = acksubject.JoinedNames(subj)
	}
	first, second, _ := bytes.Cut(names, []byte("."))
	if len(second) == 0 || len(names) > flows.MaxTextBytes {
		return "", ""
	}
	return string(first), string(second)
}
