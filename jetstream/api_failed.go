package jetstream

// This file handles the requests that list a consumer's failed messages, and retry or dismiss them. [J-184]

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/events"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/internal/stream"
	"github.com/midge-nats/midge/jetstream/store"
)

const (
	defaultFailedLimit = 100
	maxFailedPerPage   = 5000
	maxFailedPageTime  = 200 * time.Millisecond

	maxBatchRanges = 10_000
)

var errMarksNotStored = &api.Error{
	Code: api.ErrClusterNotAvail.Code, ErrCode: api.ErrClusterUnSupportFeature.ErrCode,
	Description: "failed messages can be retried or dismissed only once all servers of the cluster are upgraded",
}

// listFailed handles CONSUMER.FAILED.
func listFailed(r *request, resp *api.FailedResponse) *api.Error {
	r.skipAudit = true // the advisory would repeat the response to users without a permit
	var q api.FailedRequest
	if err := r.decodeOptional(&q); err != nil {
		return err
	}
	if q.Batch != nil {
		return checkRetry(r, q.Batch, resp)
	}
	if q.Limit < 0 {
		return api.ErrInvalidJSON.With("limit is negative")
	}
	limit, asker := min(cmp.Or(q.Limit, defaultFailedLimit), maxFailedPerPage), r.identifyAsker()
	var messages store.Stream
	err := r.withConsumer(func(s *stream.Stream, c *consumer.Consumer) *api.Error {
		messages = s.Messages
		resp.FailedCounts, resp.Failed = c.CountFailed(), c.ListFailed(q.From, limit+1)
		resp.UnknownUpTo = c.FindLastUnknown()
		return nil
	})
	if err == nil {
		err = r.runCallNow()
	}
	if err != nil {
		return err
	}
	// The messages may be large, so they are not read on the stream's goroutine.
	room, deadline := r.engine.explainBudget(), time.Now().Add(maxFailedPageTime)
	var rec store.Record
	defer rec.Release()
	for i := range resp.Failed {
		m := &resp.Failed[i]
		if err := messages.Load(m.Seq, &rec); err == nil {
			describeFailed(m, &rec, asker.SeesContent(), r.engine.explainBudget())
			resp.Redacted = !asker.SeesContent()
		} else if !consumer.IsGoneForGood(err) {
			return api.ErrClusterNotAvail
		}
		m.Retrying = m.Retrying && m.Stored
		room -= measureJSON(m)
		if i == limit || (i > 0 && (room < 0 || time.Now().After(deadline))) {
			resp.Failed, resp.Next = resp.Failed[:i], m.Seq
			break
		}
	}
	return nil
}

// describeFailed adds what the stored message says to m, whose JSON may then have up to maxBytes.
func describeFailed(m *api.FailedMessage, rec *store.Record, showsContent bool, maxBytes int) {
	m.Stored, m.Time = true, clock.UnixTime(rec.Time).UTC()
	if !showsContent {
		return
	}
	m.Subject, m.ID = string(rec.Subject), string(headers.MsgID(rec.Header))
	const maxEscapedBytes = len(`\u0000`)
	for (len(m.Subject)+len(m.ID))*maxEscapedBytes > maxBytes/2 && len(m.Subject)+len(m.ID) > 1 && measureJSON(m) > maxBytes {
		longer := &m.ID
		if len(m.Subject) > len(m.ID) {
			longer = &m.Subject
		}
		*longer, m.Truncated = strings.ToValidUTF8((*longer)[:len(*longer)/2], ""), true
	}
}

// checkRetry handles a CONSUMER.FAILED that asks about a batch.
func checkRetry(r *request, b *api.RetryBatch, resp *api.FailedResponse) *api.Error {
	room := uint64(api.MaxBatchMessages)
	for _, x := range b.Ranges {
		if x[0] == 0 || x[1] < x[0] || x[1]-x[0] >= room {
			return api.ErrInvalidJSON.With("batch is not that of a retry")
		}
		room -= x[1] - x[0] + 1
	}
	err := r.withConsumer(func(_ *stream.Stream, c *consumer.Consumer) *api.Error {
		if !c.Created().Equal(b.Created) {
			return api.ErrConsumerNotFound
		}
		resp.FailedCounts, resp.Progress = c.CountFailed(), new(c.CheckRetry(b))
		return nil
	})
	if err == nil {
		err = r.runCallNow()
	}
	return err
}

// retryFailed handles CONSUMER.RETRY.
func retryFailed(r *request, resp *api.RetryResponse) *api.Error {
	var q api.RetryRequest
	if err := r.decodeOptional(&q); err != nil {
		return err
	}
	ranges, err := selectRanges(&q)
	if err != nil {
		return err
	}
	maxRanges := max(min(cmp.Or(q.MaxRanges, maxBatchRanges), maxBatchRanges, r.engine.explainBudget()/api.MaxRangeBytes), 1)
	err = r.withConsumer(func(s *stream.Stream, c *consumer.Consumer) *api.Error {
		result, ok := c.Retry(ranges, maxRanges, q.Dismiss)
		if !ok {
			return errMarksNotStored
		}
		if q.Dismiss && q.All {
			result.Dismissed += c.DismissUnlisted()
		} else if q.All {
			result.Unlisted = c.CountFailed().Unlisted
		}
		resp.RetryResult = result
		r.publishRetryAdvisory(s, c, &result)
		return nil
	})
	if err == nil {
		err = r.runCallNow()
	}
	return err
}

// selectRanges returns the sequences that q selects, as sorted ranges that do not overlap.
func selectRanges(q *api.RetryRequest) (ranges []api.SeqRange, _ *api.Error) {
	asked := q.Ranges
	if q.All == (len(asked) > 0) {
		return nil, api.ErrInvalidJSON.With("either all or ranges is needed")
	} else if q.All {
		asked = []api.SeqRange{{1, math.MaxUint64}}
	}
	if slices.ContainsFunc(asked, func(x api.SeqRange) bool { return x[0] == 0 || x[1] < x[0] }) {
		return nil, api.ErrInvalidJSON.With("a range is a first sequence from 1 on, and a last one that is not lower")
	}
	for _, x := range api.MergeRanges(asked) {
		if x[1] >= q.From {
			ranges = append(ranges, api.SeqRange{max(x[0], q.From), x[1]})
		}
	}
	return ranges, nil
}

func (r *request) publishRetryAdvisory(s *stream.Stream, c *consumer.Consumer, result *api.RetryResult) {
	a := events.RetryAdvisory{Stream: s.Name, Consumer: c.Name(), Messages: result.Retried, Client: events.DescribeClient(r.clientInfo)}
	token, typ := "RETRIED", "advisory.v1.consumer_retry"
	if result.Dismissed > 0 {
		token, typ = "DISMISSED", "advisory.v1.consumer_dismiss"
		a.Messages = result.Dismissed
	}
	if a.Messages == 0 {
		return
	}
	if ranges := result.Batch.Ranges; len(ranges) > 0 {
		a.FirstSeq, a.LastSeq = ranges[0][0], ranges[len(ranges)-1][1]
	}
	s.PublishAdvisory(events.AdvisoryPrefix+"CONSUMER."+token+"."+s.Name+"."+c.Name(), typ, func(ev events.Advisory) any {
		a.Advisory = ev
		return &a
	})
}
