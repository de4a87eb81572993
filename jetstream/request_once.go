package jetstream

import (
	"errors"
	"hash/fnv"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/proxy"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

// A change carries its request's ID in the log of a Raft group, so that no later leader makes it again. A leader that
// finds the request done rebuilds the response instead. [JC-23]

// fenceEarlierAttempts commits a record that makes the request's earlier attempts void, wherever one of them may still
// arrive. Until then no error may be sent, because the request could succeed afterwards. If an earlier attempt has
// taken effect, fenceEarlierAttempts fills in resp.
func (r *request) fenceEarlierAttempts(ce *clusterEngine, resp response) *api.Error {
	x, effect := &r.execution, r.endpoint.effect
	// A change in steps needs the record even at first, as proof that this server leads and that the attempt is not
	// late.
	needsRecord := x.attempt.MayRepeat || effect != changesInTurn
	if x.attempt.Kind != proxy.Change || x.rank == proxy.StandIn || !needsRecord {
		return nil
	}
	verdict, result, err := r.commitRecord(ce, effect == endsMetaTerm)
	if err != nil {
		return err
	}
	if verdict == proxy.Void {
		return errNotExecuted
	}
	x.isFenced, x.isResumed = true, verdict == proxy.Resumed
	if verdict == proxy.Done {
		return r.repeatResponse(resp, result)
	}
	return nil
}

// commitRecord commits a record of the attempt, and returns the verdict of the records before it. It does nothing for a
// stream without a Raft group, where proxy.Executor sees all attempts.
func (r *request) commitRecord(ce *clusterEngine, isDone bool) (verdict proxy.Verdict, result uint64, _ *api.Error) {
	rec := proxy.Record{Ticket: r.execution.attempt.Ticket, Done: isDone}
	var err error
	if r.streamName() == "" {
		verdict, result, err = ce.node.RecordRequest(rec)
	} else if view := &r.execution.attempt.View; view.Group != "" {
		rep := ce.findReplica(r.streamKey(), view)
		if rep == nil {
			return verdict, 0, errNotExecuted
		}
		err = rep.Stream.Call(func() {
			verdict, result = rep.Stream.CheckRequest(rec.Ticket)
			if verdict < proxy.Done {
				rep.Stream.RecordRequest(rec)
			}
		})
	}
	if err != nil {
		return verdict, 0, api.ErrClusterNotAvail
	}
	return verdict, result, nil
}

// finishSteps is called with the result of an attempt's handler, and records a change in steps as done.
func (r *request) finishSteps(resp response, err *api.Error) *api.Error {
	x, c := &r.execution, r.endpoint
	if r.responded || (c.effect != changesInSteps && c.effect != changesCluster) {
		return err
	}
	isAlreadyDone := err != nil && c.doneError != nil && errors.Is(err, c.doneError)
	if isAlreadyDone && x.isResumed {
		err = r.repeatResponse(resp, 0)
	}
	if err == nil && !x.isRecorded {
		// The change may have cost this server the leadership. A later attempt then ends with doneError.
		_, _, _ = r.commitRecord(r.engine.cluster.Load(), true)
	}
	return err
}

// runOnce calls change, unless the attempt has become void. If change succeeds, the request is recorded as done in the
// same log entry, with the result. Call it on the goroutine of the stream's leader.
func (r *request) runOnce(s *stream.Stream, change func() (result uint64, err *api.Error)) *api.Error {
	if !r.mayExecute(s) {
		return errNotExecuted
	}
	result, err := change()
	if a := r.execution.attempt; a != nil && err == nil {
		s.RecordRequest(proxy.Record{Ticket: a.Ticket, Done: true, Result: result})
		r.execution.isRecorded = true
	}
	return err
}

// mayExecute reports whether s has neither executed nor fenced the request. Call it on the stream's goroutine.
func (r *request) mayExecute(s *stream.Stream) bool {
	a := r.execution.attempt
	if a == nil {
		return true
	}
	verdict, _ := s.CheckRequest(a.Ticket)
	return verdict < proxy.Done
}

// callAndRecord is like runOnce, for any goroutine, and waits for the commit. base describes the operation in the
// commit's error.
func (r *request) callAndRecord(s *stream.Stream, base *api.Error, change func() (uint64, *api.Error)) (err *api.Error) {
	hasRun := false
	failed := s.Call(func() {
		hasRun = true
		err = r.runOnce(s, change)
	})
	switch {
	case failed != nil && !hasRun && r.wasStreamClosedMidRequest():
		return errNotExecuted
	case failed != nil:
		return errorOfCall(base, failed)
	}
	return err
}

// errorOfCall returns the API error for a failed stream.Stream.Call. base describes the operation.
func errorOfCall(base *api.Error, failed error) *api.Error {
	if errors.Is(failed, stream.ErrFollower) {
		return errNotExecuted
	}
	return base.With(failed)
}

// errResponseLost is the error for a request that has taken effect, but whose response cannot be rebuilt. It is
// recognized by its address. To a client it is api.ErrClusterNotAvail.
var errResponseLost = new(*api.ErrClusterNotAvail)

// repeatResponse fills in the response to a request that an earlier attempt has executed.
func (r *request) repeatResponse(resp response, result uint64) *api.Error {
	r.execution.isRepeated = true
	if r.endpoint.repeat == nil {
		return errResponseLost
	}
	if r.endpoint.streamToken != 0 {
		s, err := r.findStream(r.endpoint.streamToken)
		if err != nil {
			return api.ErrClusterNotAvail
		}
		r.attachWritePosition(s)
	}
	return r.endpoint.repeat(r, resp, result)
}

func repeatEmpty(*request, response, uint64) *api.Error { return nil }

func repeatSuccess(_ *request, resp response, _ uint64) *api.Error {
	resp.(*api.SuccessResponse).Success = true
	return nil
}

func repeatAccountPurge(_ *request, resp response, _ uint64) *api.Error {
	resp.(*api.AccountPurgeResponse).Initiated = true
	return nil
}

// repeatPurge need not finish the purge: a new leader does that before it serves any request.
func repeatPurge(_ *request, resp response, purged uint64) *api.Error {
	purge := resp.(*api.PurgeResponse)
	purge.Success, purge.Purged = true, purged
	return nil
}

func repeatStreamInfo(r *request, resp response, _ uint64) *api.Error {
	info := &resp.(*api.StreamCreateResponse).StreamInfo
	r.target.DescribeSources(info)
	info.Domain, info.Cluster = r.engine.opts.Domain, r.account.clusterInfo(r.target)
	return r.target.Describe(info, nil, nil)
}

func repeatPause(r *request, resp response, _ uint64) *api.Error {
	var q api.PauseRequest
	err := r.decodeOptional(&q)
	pause := resp.(*api.PauseResponse)
	pause.Until, pause.Remaining = q.Until, max(time.Until(q.Until), 0)
	pause.Paused = pause.Remaining > 0
	return err
}

func repeatReset(r *request, resp response, seq uint64) (err *api.Error) {
	reset := resp.(*api.ConsumerResetResponse)
	reset.ResetSeq = seq
	reset.ConsumerInfo, err = r.describeConsumer(func(c *consumer.Consumer) bool { return c.Name() == r.tokens[3] })
	return err
}

func repeatConsumerCreate(r *request, resp response, hash uint64) (err *api.Error) {
	isCreated := func(c *consumer.Consumer) bool { return hashConsumer(c.Name(), c.Meta().Created) == hash }
	resp.(*api.ConsumerResponse).ConsumerInfo, err = r.describeConsumer(isCreated)
	return err
}

// hashConsumer identifies a consumer among all that its stream has had.
func hashConsumer(name string, created time.Time) uint64 {
	h := fnv.New64a() // all servers must compute the same value, which rules out maphash
	h.Write([]byte(name))
	return h.Sum64() ^ uint64(created.UnixNano())
}

// describeConsumer returns the info of a consumer of r.target for which matches is true.
func (r *request) describeConsumer(matches func(*consumer.Consumer) bool) (info *api.ConsumerInfo, err *api.Error) {
	failed := r.target.RunLinearizableRead(func() {
		for _, c := range r.target.SortedConsumers() {
			if matches(c) {
				info = c.Info()
				return
			}
		}
	})
	switch {
	case failed != nil:
		return nil, api.ErrClusterNotAvail
	case info == nil:
		return nil, errResponseLost // the consumer has been deleted since
	}
	r.account.addClusterInfo(r.target, info)
	return info, nil
}
