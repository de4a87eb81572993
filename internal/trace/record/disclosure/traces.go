package disclosure

import (
	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// Trace is a trace that a message's headers have asked for, as a stream sees it that stores the message. Its own events
// are in the format of nats-server, and show every publisher the same. The rules here are about the lifecycle events.
type Trace struct {
	Recorder *trace.Recorder
	Sender   Sender
	// Account and Domain are the stream's account and JetStream domain.
	Account, Domain string
}

// mayHaveEvents reports whether the trace has a destination in the stream's account, and no tracing domain hides the
// stream from it. [D-11]
func (t Trace) mayHaveEvents() bool {
	r := t.Recorder
	return r.Requested() && r.Dest() != "" && r.View() == trace.ViewFull && r.Account() == t.Account
}

// FollowsIn reports whether the trace may follow its message in the named stream. [D-40]
func (t Trace) FollowsIn(stream string) bool {
	return t.mayHaveEvents() && t.Sender.MayFollow(t.Domain, stream)
}

// FollowsEverywhere reports whether the trace's destination may be stored with the message. It then gets the events of
// each stream that copies the message too. The destination of a sampled trace is the operator's choice.
func (t Trace) FollowsEverywhere() bool {
	return t.mayHaveEvents() && (t.Recorder.IsExternal() || t.Sender.MayFollow(t.Domain, AllStreams))
}

// Requester returns the asker who traces the response on a reply subject, which has no gateway prefix. allow_trace
// shows an importer the exporter's connections, but not their users, rules, limits and load. A tracing domain hides the
// responder by itself. [I-42]
func Requester(s Sender, reply []byte) Asker {
	return Asker{IsOwnUser: !subject.HasPrefix(reply, protocol.ServiceReplyPrefix), SeesTopology: true, MayListUsers: s.SeesUsers()}
}

// ShowLifeToPublisher removes from a lifecycle event what only a watch gets. The event goes to a subject, whose
// subscribers need not have the publisher's right to the names of users.
func ShowLifeToPublisher(l *trace.Life) { l.Client.User = "" }
