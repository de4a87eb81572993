package jetstream

import (
	"cmp"
	"errors"
	"hash/fnv"
	"strings"
	"time"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/cluster"
	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/protocol"
)

// broadcastState is the state of a request that all servers have received; see legacy_switch.go.
type broadcastState struct {
	fromLocalClient bool           // the client is connected to this server
	arrived         time.Time      // when the request was queued; zero if another server forwarded it
	needsRepeater   bool           // the request came from a local service import, and must still be registered with rpc.RequestRetrier
	wasHeld         bool           // the request has already been delayed once to wait for a leader
	wasPassed       bool           // the stream's former leader has passed the request to this server
	mayRunTwice     bool           // a second execution only creates another ephemeral consumer, which expires
	term            uint64         // the term in which this server accepts the request as the stream's leader, or 0
	dedupeKey       rpc.RequestKey // the key under which this server has admitted the request
	forwardingInfo                 // set if another server forwarded the request
}

// receiveBroadcast is the handler of the requests that all servers receive. It runs on the publisher's goroutine.
func (e *Engine) receiveBroadcast(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
	r := e.parseRequest(p, m)
	if r == nil {
		return !isPullOrDirectGet(m.Subject)
	}
	_, imported := p.RequesterAccount(m)
	r.arrived, r.fromLocalClient, r.needsRepeater = time.Now(), !m.From.IsLink(), imported && !m.Trace.Requested()
	return e.enqueueRequest(p, rpc.CallerOf(p, m), r)
}

// existingStreamName returns the name of the existing stream that a request is about, or "".
func (r *request) existingStreamName() string {
	if r.endpoint.effect == createsStream {
		return r.StreamName
	}
	return r.streamName()
}

// identifyBroadcast is request.identify for a broadcast request.
func (r *request) identifyBroadcast() string { return string(core.TrimGatewayPrefix([]byte(r.reply))) }

// admitBroadcast is request.admit for a broadcast request. It reports whether this server responds.
func (r *request) admitBroadcast(ce *clusterEngine) (bool, *api.Error) {
	ours, err := r.shouldRespondLocally(ce)
	if ours && err == nil {
		err = r.checkPreconditions()
	}
	return ours, err
}

// shouldRespondLocally reports whether this server responds to the request. The second result is the error to respond
// with, if the request is already known to fail. On the client's own server, shouldRespondLocally also arranges to
// repeat the request in case no server responds. [JC-23]
func (r *request) shouldRespondLocally(ce *clusterEngine) (bool, *api.Error) {
	if r.wasStreamRecreated(ce) {
		return false, nil
	}
	if r.needsRepeater && r.isRepeatable() {
		ce.broadcast.repeater.RetryUntilResponse(rpc.Message{Subject: r.subject, Reply: r.reply, Header: r.header, Payload: r.payload})
	}
	r.needsRepeater = false
	scope := r.existingStreamName()
	// Two requests are duplicates if they have the same reply subject and the same scope. The scope is normally the
	// stream's name. A create request, however, must run again if the server chosen for the new stream goes offline. Its
	// scope is therefore the list of online servers: once that list changes, a retry no longer counts as a duplicate.
	if scope == "" && r.endpoint.typ == "stream_create" && !r.MustRespond {
		scope = strings.Join(ce.node.State().OtherServers(r.engine.opts.ServerName), ".") + "."
	}
	ours, err := r.shouldRespond(ce)
	if !ours {
		return false, err
	}
	r.dedupeKey = r.keyForDedupe(scope)
	mayBeDuplicate := (r.MayBeDuplicate && r.reply != "") || ce.broadcast.hasRecentAttempt()
	return ce.broadcast.dedupe.Admit(r.dedupeKey, mayBeDuplicate, r.arrived), err
}

// keyForDedupe returns the key that identifies the request within a scope.
func (r *request) keyForDedupe(scope string) rpc.RequestKey {
	k := rpc.RequestKey{Reply: cmp.Or(r.reply, "none"), Scope: scope}
	if r.endpoint.effect != deletesStream { // cluster.Registrar also admits deletes, and knows only the reply and the stream
		k.Digest = rpc.DigestRequest(r.subject, r.payload)
	}
	return k
}

// lostResponseDelay is the time after which the retry of a read is executed again. An earlier retry has probably crossed the
// response. A later one means that the response was lost, for example with a route.
const lostResponseDelay = time.Second

// isRepeatable reports whether it is harmless to execute the request twice.
func (r *request) isRepeatable() bool {
	return r.endpoint.effect == readsOnly || api.IsRepeatable(r.endpoint.typ)
}

// passToNextLeader leaves a request to the stream's next leader, if the request has failed with err because this server lost
// the leadership after accepting it. It then sets r.responded. A request that may have taken effect is passed on only if it
// is repeatable. [JC-23]
func (r *request) passToNextLeader(err *api.Error) {
	if err == nil || r.responded || r.execution.attempt != nil || r.target == nil {
		return
	}
	if !errors.Is(err, api.ErrClusterNotAvail) || (!r.isRepeatable() && err != errNotExecuted) {
		return
	}
	ce, rep, a := r.engine.cluster.Load(), r.account.replica(r.target), r.account.assignment(r.target.Name)
	if rep == nil || !a.IsReplicated() {
		return
	}
	leadership := rep.Leadership()
	if leadership.Leads {
		return
	}
	ce.broadcast.dedupe.ReadmitAfter(r.dedupeKey, 0) // this server may be the one to respond after all
	if r.isRepeatable() {
		// Any later leader may execute this request, of any version. Another goroutine serves the held request, while the
		// caller still uses r.
		held := *r
		held.call, held.target, held.arrived, held.wasPassed = nil, nil, time.Time{}, false
		r.responded = held.delayUntilLeaderElected(ce, a, leadership)
	}
	if r.term != 0 && r.term == leadership.LastTerm.Number && r.passToSuccessor(ce, leadership.LastTerm, 0, !r.responded) {
		r.responded = true
	}
}

// maxHeldRequests is the maximum number of requests that may be waiting for a leader.
const maxHeldRequests = 1000

// maxWaitForElection returns how long a request may wait for an election. The since argument is the time at which the leader
// was lost. The result is 0 if the election should have ended by now.
func maxWaitForElection(since time.Time) time.Duration {
	if time.Since(since) > cluster.ElectionTimeout {
		return 0
	}
	return cluster.ElectionTimeout
}

// delayUntilResponderKnown delays a request until findServer returns the server that should handle it, but no longer than maxWait.
// It returns false if the request cannot be held: either it was held before, or too many requests are being held.
func (ce *clusterEngine) delayUntilResponderKnown(r *request, maxWait time.Duration, findServer func() (server string, known bool)) bool {
	if r.wasHeld || maxWait == 0 || ce.broadcast.numHeldRequests.Load() >= maxHeldRequests {
		return false
	}
	ce.broadcast.numHeldRequests.Add(1)
	r.wasHeld = true
	ce.engine.workers.Go("jetstream held request", func() {
		defer ce.broadcast.numHeldRequests.Add(-1)
		deadline := time.Now().Add(maxWait)
		leader, known := findServer()
		for ; !known && time.Now().Before(deadline); leader, known = findServer() {
			if <-time.After(10 * time.Millisecond); !ce.engine.isStarted() {
				return
			}
		}
		if r.hasResponseFromOtherServer() {
			return
		}
		r.publisher = ce.engine.broker.NewPublisher(core.KindJetStream)
		if !known || leader == ce.engine.opts.ServerName {
			r.serveWithPanicRecovery()
		} else if err := r.forward(leader, forwardingInfo{StreamName: r.StreamName, MayBeDuplicate: true, HeldForStreamID: r.HeldForStreamID}); err != nil {
			ce.engine.log.Warnf("JetStream: %v", err)
		}
		r.publisher.EndBatch()
	})
	return true
}

// hasResponseFromOtherServer reports whether a request from a client of this server has already received its response from another
// server.
func (r *request) hasResponseFromOtherServer() bool {
	return r.fromLocalClient && strings.HasPrefix(r.reply, protocol.ServiceReplyPrefix) && !r.engine.system.AwaitsResponse([]byte(r.reply))
}

// wasStreamRecreated reports whether the request's stream was deleted and created again while the request was held. Such a
// request must be dropped: the old stream's leader may have responded to it long ago, and a delete or purge must not
// hit the new stream.
func (r *request) wasStreamRecreated(ce *clusterEngine) bool {
	if r.HeldForStreamID == "" || r.account == nil {
		return false
	}
	s, a := r.account.stream(r.StreamName), ce.assignments.GetLive(r.account.name, r.StreamName)
	return (s != nil && s.ID != r.HeldForStreamID) || (a != nil && a.ID != r.HeldForStreamID)
}

// readmitBroadcastRead lets a read be executed again if it is retried long after its response.
func (r *request) readmitBroadcastRead() {
	if ce := r.engine.cluster.Load(); ce != nil && r.endpoint.effect == readsOnly {
		ce.broadcast.dedupe.ReadmitAfter(r.dedupeKey, lostResponseDelay)
	}
}

// idFor returns the ID of a request about s; see stream.RequestID. The ID is zero if s is not replicated, or if no service
// import has generated the reply subject: a client may use its own reply subject for several requests.
func (r *request) idFor(s *stream.Stream) stream.RequestID {
	ce := r.engine.cluster.Load()
	if ce == nil || !ce.broadcast.wasRecentlyOn() || !strings.Contains(r.reply, protocol.ServiceReplyPrefix) || r.account.replica(s) == nil {
		return 0
	}
	h := fnv.New64a() // all servers must compute the same ID, which rules out maphash
	for _, part := range [][]byte{core.TrimGatewayPrefix([]byte(r.reply)), []byte(r.subject), r.payload} {
		h.Write(part)
	}
	return stream.RequestID(h.Sum64())
}

// wasBroadcastExecuted reports whether an earlier leader has executed its own copy of the request.
func (r *request) wasBroadcastExecuted(s *stream.Stream) bool { return s.WasExecuted(r.idFor(s)) }

// recordBroadcast keeps later leaders from executing their copies of a request that has ended with err. Call it on the stream's
// goroutine.
func (r *request) recordBroadcast(s *stream.Stream, err *api.Error) {
	if !r.mayRunTwice && (err == nil || !r.isRepeatable()) {
		s.RecordExecuted(r.idFor(s))
	}
}
