package stream

import (
	"encoding/json"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// DirectQueueGroup is the queue group in which a stream's replicas and mirrors share its direct gets.
const DirectQueueGroup = "_sys_"

// DirectGetSubject returns the subject of the named stream's direct gets, to which a client may append a subject.
func DirectGetSubject(stream string) string { return api.Prefix + api.DirectPrefix + stream }

const statusNotFound = "404 Message Not Found"

// DirectRequest is a direct get as a client has sent it.
type DirectRequest struct {
	// LastForSubject is the message subject that the client appended to the request's subject, if any. Such a request
	// asks for the last message on LastForSubject.
	LastForSubject []byte `json:"last,omitempty"`
	Reply          []byte `json:"reply"`
	Header         []byte `json:"header,omitempty"`
	Body           []byte `json:"body,omitempty"`
	// MinPosition is the stream's position after the last acknowledged write from the client's connection. Only a
	// replica that has reached this position may respond. It is zero if the connection has not written to the stream.
	MinPosition core.StreamPosition `json:"needs"`
}

// DirectGet is a direct get that is queued for a worker. It reads the store outside the stream's goroutine.
type DirectGet struct {
	DirectRequest
	Stream    *Stream
	Caller    rpc.Caller
	HasWaited bool // the request has already waited once for a replica to catch up

	installCountAtStart uint32 // the result of Stream.SnapshotInstallCount when Serve began
	refused             bool   // Refuse has responded to the request
	hasResponded        bool   // the first message of the response has been sent
	isInterrupted       bool   // the stream was relocated before that
}

// Serve responds to the direct get. It returns false, and sends nothing, if this replica has not reached the position
// that the request requires, or has been relocated. [J-18] [JC-83] [JC-125] [jetstream-api.md 7]
func (g *DirectGet) Serve(p *core.Publisher) bool {
	if !g.checkInterrupted() && g.serve(p) && !g.isInterrupted {
		return true
	}
	if g.Stream.isRelocated.Load() {
		g.HasWaited = false
		if !g.requiresMinPosition() {
			g.MinPosition = g.Stream.Position() // which rules out a replica that is still empty
		}
	}
	return false
}

// serve is Serve, except that it returns true for a get that was interrupted.
func (g *DirectGet) serve(p *core.Publisher) bool {
	if g.requiresMinPosition() {
		g.installCountAtStart = g.Stream.SnapshotInstallCount()
		if !g.Stream.HasReached(g.MinPosition) {
			return false
		}
	}
	var q api.MsgGetRequest
	if why := g.parse(&q); why != "" {
		g.sendStatus(p, why)
		return true
	}
	if g.Stream.isRemoving.Load() {
		_ = g.Stream.AwaitCommitted() // waits for the long removal; the reads below handle a failure
	}
	if len(q.MultiLast) > 0 || q.Batch > 0 {
		g.sendMany(p, &q)
	} else {
		g.sendOne(p, &q)
	}
	return true
}

// requiresMinPosition reports whether the response must reflect an earlier write by the same client (see MinPosition).
func (g *DirectGet) requiresMinPosition() bool { return g.MinPosition != core.StreamPosition{} }

// parse decodes the request into q. It returns the status line for an invalid request, or "".
func (g *DirectGet) parse(q *api.MsgGetRequest) string {
	if api.CheckLevel(protocol.HeaderValue(g.Header, api.RequiredLevelHeader)) != nil {
		return "412 Required Api Level"
	}
	if len(g.Body) > 0 {
		if err := json.Unmarshal(g.Body, q); err != nil {
			return "408 Malformed Request"
		}
	}
	if len(g.LastForSubject) > 0 {
		hasBatchOptions := q.Batch > 0 || q.UpToSeq > 0 || q.UpToTime != nil
		if q.Selects() || hasBatchOptions {
			return "408 Bad Request"
		}
		q.LastFor = string(g.LastForSubject)
		return ""
	}
	if len(g.Body) == 0 || !q.Selects() {
		return "408 Empty Request"
	}
	if q.Conflicts() {
		return "408 Bad Request"
	}
	return ""
}

// RespondWithError responds with status 500 and the text of err.
func (g *DirectGet) RespondWithError(p *core.Publisher, err error) {
	g.sendStatus(p, "500 "+err.Error())
}

// RespondNoCurrentReplica responds with status 503, because no replica can serve the request at the moment. Clients
// treat that status as "no responders".
func (g *DirectGet) RespondNoCurrentReplica(p *core.Publisher) {
	if !g.refused {
		g.refused = true
		g.RespondWithoutReplica(p, g.Stream.Env.Account, g.Stream.Name)
	}
}

// RespondWithoutReplica is like RespondNoCurrentReplica, for a server that need not have the named stream.
func (r *DirectRequest) RespondWithoutReplica(p *core.Publisher, acc *core.Account, stream string) {
	p.PublishForStream(core.IntentOfStream(stream), acc, r.Reply, nil, nil, statusHeader("503 No Current Replica"), nil)
}

func (g *DirectGet) sendStatus(p *core.Publisher, line string) { g.publish(p, statusHeader(line), nil) }

func statusHeader(line string) []byte { return []byte(api.HeaderVersion + " " + line + "\r\n\r\n") }

// publish sends one message of the response. If the request must reflect the client's own writes, and a snapshot
// installation has started since Serve began, it refuses the request instead. The read may then have missed messages.
func (g *DirectGet) publish(p *core.Publisher, header, payload []byte) {
	if g.checkInterrupted() {
		return
	}
	g.hasResponded = true
	if g.requiresMinPosition() && g.installCountAtStart != g.Stream.SnapshotInstallCount() {
		g.RespondNoCurrentReplica(p)
		return
	}
	p.PublishForStream(g.Stream.outputIntent(), g.Stream.Env.Account, g.Reply, nil, nil, header, payload)
}

// checkInterrupted reports whether another replica has to serve the get, because the store may have been closed during
// the read.
func (g *DirectGet) checkInterrupted() bool {
	g.isInterrupted = !g.hasResponded && g.Stream.isRelocated.Load()
	return g.isInterrupted
}

// sendOne sends one message.
func (g *DirectGet) sendOne(p *core.Publisher, q *api.MsgGetRequest) {
	var rec store.Record
	err := FindMessage(g.Stream.Messages, q, &rec)
	// Wait until the message is committed. If the commit fails, the message may have been rolled back, so read again.
	// Do so too if a long removal has begun meanwhile.
	if wasRemoving := g.Stream.isRemoving.Load(); g.Stream.AwaitCommitted() != nil || wasRemoving {
		err = FindMessage(g.Stream.Messages, q, &rec)
	}
	if failure := store.ReadFailure(err); failure != nil {
		g.sendStatus(p, "500 "+failure.Error())
		return
	}
	if err != nil {
		g.sendStatus(p, statusNotFound)
		return
	}
	var header []byte
	if !q.NoHeaders {
		header = appendStoredHeader(nil, g.Stream.Name, &rec)
	}
	g.publish(p, header, rec.Payload)
}

// HaveSameMessages reports whether a mirror has exactly the messages of its origin, judging by the totals of both
// stores.
func HaveSameMessages(mirror, origin *Stream) bool {
	a, b := mirror.Messages.State(), origin.Messages.State()
	return a.Messages == b.Messages && a.Bytes == b.Bytes && a.Subjects == b.Subjects && a.FirstSeq == b.FirstSeq && a.LastSeq == b.LastSeq
}
