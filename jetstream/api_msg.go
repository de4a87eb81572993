package jetstream

import (
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/protocol"
)

// getMsg handles STREAM.MSG.GET. [J-15]
func getMsg(r *request, resp *api.MsgGetResponse) *api.Error {
	r.skipAudit = true
	if digest := protocol.HeaderValue(r.header, api.PermitDigestHeader); digest != nil {
		return r.grantPermit(digest)
	}
	var q api.MsgGetRequest
	if err := r.decodeRequired(&q); err != nil {
		return err
	}
	s, err := r.findStream(3)
	if err != nil {
		return err
	}
	isBatch := q.Batch > 0 || q.MaxBytes > 0
	if !q.Selects() || q.Conflicts() || isBatch {
		return api.ErrBadRequest
	}
	var rec store.Record
	var readErr error
	var leads bool
	r.call = &streamCall{
		run: func() {
			leads = s.RequireLeadership()
			if !leads {
				return
			}
			if q.NextFor != "" && q.LastFor == "" && r.wantsExtensions() {
				resp.IsLastMatch, readErr = stream.FindNextAndLookAhead(s.Messages, &q, &rec)
			} else {
				readErr = stream.FindMessage(s.Messages, &q, &rec)
			}
		},
		finish: func(failed error) *api.Error {
			switch {
			case errors.Is(failed, stream.ErrStreamGone):
				return api.ErrStreamNotFound
			case errors.Is(failed, stream.ErrNotLeader), !leads:
				return api.ErrClusterNotAvail
			}
			return fillMsgGetResponse(resp, &q, &rec, readErr)
		},
	}
	return nil
}

// fillMsgGetResponse puts rec into resp, or returns the API's error for a read that has failed.
func fillMsgGetResponse(resp *api.MsgGetResponse, q *api.MsgGetRequest, rec *store.Record, failed error) *api.Error {
	if err := store.ReadFailure(failed); err != nil {
		// Report the read error: a corrupt message must not look as if it had been deleted. [J-66]
		return api.ErrStreamGeneralError.With(err)
	}
	if failed != nil {
		return api.ErrNoMessageFound
	}
	resp.Message = &api.StoredMsg{Subject: string(rec.Subject), Seq: rec.Seq, Data: rec.Payload, Time: clock.UnixTime(rec.Time)}
	if !q.NoHeaders {
		resp.Message.Header = events.StripLifecycleHeaders(rec.Header)
	}
	return nil
}

// deleteMsg handles STREAM.MSG.DELETE. [jetstream-api.md 6.4]
func deleteMsg(r *request, resp *api.SuccessResponse) *api.Error {
	var q api.MsgDeleteRequest
	if err := r.decodeRequired(&q); err != nil {
		return err
	}
	s, err := r.findStream(3)
	if err != nil {
		return err
	}
	if c := s.Config(); c.Sealed {
		return api.ErrStreamSealed
	} else if c.DenyDelete {
		return api.ErrStreamMsgDeleteFailed.With("message delete not permitted")
	}
	requester := r.describeRequester()
	err = r.callAndRecord(s, api.ErrStreamMsgDeleteFailed, func() (_ uint64, failed *api.Error) {
		s.AttributeRemovals(requester, func() { failed = s.DeleteMsg(q.Seq, !q.NoErase) })
		return 0, failed
	})
	if err == nil && !q.NoErase {
		r.engine.broker.History().AwaitWrites(maxErasureWait)
	}
	r.attachWritePosition(s)
	resp.Success = err == nil
	return err
}

// maxErasureWait is how long a request to erase a message waits for the history's disk.
const maxErasureWait = time.Second
