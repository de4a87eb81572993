package jsclient

// This file explains the consumers of a server that cannot do so itself, from stream info and consumer info. [I-13]

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis/nearest"
	"github.com/midge-nats/midge/jetstream/api"
)

// maxFilterComparisons limits the subjects times the consumers for which the nearest subjects are searched.
const maxFilterComparisons = 200_000

// infoExplainer explains the consumers of one stream.
type infoExplainer struct {
	client *Client
	stream string
	info   *api.StreamInfoResponse

	subjects       []string // nil until a filter needs them
	hasAllSubjects bool
	numComparisons int
	isRedacted     bool
	mayNotRead     bool // the user may not get the stream's messages
}

// newInfoExplainer returns a diagnosis instead if the stream has no leader.
func (c *Client) newInfoExplainer(ctx context.Context, stream string) (*infoExplainer, *api.Diagnosis, error) {
	info, err := c.StreamInfo(ctx, stream)
	switch {
	case errors.Is(err, api.ErrStreamOffline), errors.Is(err, api.ErrStreamOfflineReason), errors.Is(err, api.ErrClusterNotAvail):
		return nil, new(diagnosis.Leaderless{}.Diagnose()), nil
	case err != nil:
		return nil, nil, err
	case info.State == nil:
		return nil, nil, errors.New("the stream's info has no state")
	case info.Cluster == nil || info.Cluster.Leader != "":
		return &infoExplainer{client: c, stream: stream, info: info}, nil, nil
	}
	l := diagnosis.Leaderless{Servers: len(info.Cluster.Replicas)}
	if info.Config != nil {
		l.Servers = max(l.Servers, info.Config.Replicas)
	}
	for _, r := range info.Cluster.Replicas {
		if r != nil && r.Offline {
			l.Missing = append(l.Missing, r.Name)
		}
	}
	return nil, new(l.Diagnose()), nil
}

// ExplainConsumerFromInfo is ExplainConsumer for a server that does not support it. The result has no pending messages.
func (c *Client) ExplainConsumerFromInfo(ctx context.Context, stream, consumer string) (*api.ConsumerExplanation, error) {
	result := &api.ConsumerExplanation{Pending: []api.PendingMessage{}, Time: time.Now().UTC()}
	x, noLeader, err := c.newInfoExplainer(ctx, stream)
	if err != nil {
		return nil, err
	}
	if noLeader != nil {
		result.ConsumerSummary = api.ConsumerSummary{Stream: stream, Consumer: consumer, Diagnosis: *noLeader}
		return result, nil
	}
	var resp api.ConsumerResponse
	if err := c.Request(ctx, "CONSUMER.INFO."+stream+"."+consumer, nil, &resp); err != nil {
		return nil, err
	}
	if resp.ConsumerInfo == nil || resp.Config == nil {
		return nil, errors.New("the consumer's info has no configuration")
	}
	result.ConsumerSummary = x.diagnose(ctx, resp.ConsumerInfo)
	result.Notes = append(result.Notes, diagnosis.NoteSources(x.diagnoseSources())...)
	result.Redacted = x.isRedacted
	return result, nil
}

// ExplainStreamFromInfo is ExplainStream for a server that does not support it.
func (c *Client) ExplainStreamFromInfo(ctx context.Context, stream string) (*api.StreamExplainResponse, error) {
	x, noLeader, err := c.newInfoExplainer(ctx, stream)
	if x == nil {
		return &api.StreamExplainResponse{NoLeader: noLeader}, err
	}
	all := &api.StreamExplainResponse{Sources: x.diagnoseSources()}
	for offset := 0; ; {
		var page api.ConsumerListResponse
		if err := c.Request(ctx, "CONSUMER.LIST."+stream, offsetRequest{offset}, &page); err != nil {
			return nil, err
		}
		for _, i := range page.Consumers {
			if i != nil && i.Config != nil {
				all.Consumers = append(all.Consumers, x.diagnose(ctx, i))
			}
		}
		for _, name := range page.Missing {
			d := diagnosis.Leaderless{OfflineReason: "the consumer's leader does not respond"}.Diagnose()
			all.Consumers = append(all.Consumers, api.ConsumerSummary{Stream: stream, Consumer: name, Diagnosis: d})
		}
		offset += max(page.Limit, len(page.Consumers))
		if len(page.Consumers)+len(page.Missing) == 0 || offset >= page.Total || offset == 0 {
			all.Redacted = x.isRedacted
			return all, nil
		}
	}
}

func (x *infoExplainer) diagnoseSources() []api.SourceSummary {
	var age time.Duration
	if x.info.Created != nil {
		age = time.Since(*x.info.Created)
	}
	return diagnosis.DiagnoseSources(x.stream, diagnosis.SourcesFromInfo(&x.info.StreamInfo), age)
}

func (x *infoExplainer) diagnose(ctx context.Context, i *api.ConsumerInfo) api.ConsumerSummary {
	if i.Time.IsZero() { // nats-server 2.9
		i.Time = time.Now()
	}
	f := diagnosis.FromInfo(&x.info.StreamInfo, i)
	if f.MayMatchNothing() {
		x.checkFilter(ctx, f)
	}
	isSilent := f.Silence.Progress > diagnosis.StuckAfter(f.Config)
	isPartlyWaiting := f.Waiting > 0 && f.Waiting < f.StreamMessages
	if isSilent && isPartlyWaiting && !x.findOldestWaiting(ctx, f, i) {
		f.Unchecked = append(f.Unchecked, api.CauseNoClient, api.CauseMaxAckPending)
	}
	return diagnosis.Diagnose(f)
}

// findOldestWaiting gets the consumer's next message for its age, and reports whether it could.
func (x *infoExplainer) findOldestWaiting(ctx context.Context, f *diagnosis.Facts, i *api.ConsumerInfo) (isFound bool) {
	x.mayNotRead = x.mayNotRead || !x.client.MayReadMessages(ctx, x.stream)
	if x.mayNotRead { // the stream's newest message gives the least age
		f.SetOldestWaiting(x.info.State.LastTime, i.Created)
		return f.Waited > diagnosis.StuckAfter(f.Config)
	}
	filters := f.Config.Filters()
	if len(filters) == 0 {
		filters = []string{">"}
	}
	for _, filter := range filters {
		var resp api.MsgGetResponse
		request := map[string]any{"seq": i.Delivered.Stream + 1, "next_by_subj": filter}
		if x.client.Request(ctx, "STREAM.MSG.GET."+x.stream, request, &resp) == nil && resp.Message != nil {
			f.SetOldestWaiting(resp.Message.Time, i.Created)
			isFound = true
		}
	}
	return isFound
}

// checkFilter compares the consumer's filters with the stream's subjects.
func (x *infoExplainer) checkFilter(ctx context.Context, f *diagnosis.Facts) {
	if x.subjects == nil {
		var resp api.StreamInfoResponse
		err := x.client.Request(ctx, "STREAM.INFO."+x.stream, map[string]string{"subjects_filter": ">"}, &resp)
		x.subjects = []string{}
		if err == nil && resp.State != nil {
			x.subjects = slices.AppendSeq(x.subjects, maps.Keys(resp.State.Subjects))
			x.hasAllSubjects = len(x.subjects) > 0 && len(x.subjects) >= resp.Total
		}
	}
	filters := f.Config.Filters()
	for _, filter := range filters {
		if slices.ContainsFunc(x.subjects, func(s string) bool { return subject.Matches(s, filter) }) {
			return
		}
	}
	f.MatchesNothing = x.hasAllSubjects
	if !f.MatchesNothing {
		f.Unchecked = append(f.Unchecked, api.CauseFilterMatchesNothing)
		return
	}
	x.numComparisons += len(x.subjects)
	if x.numComparisons > maxFilterComparisons {
		f.Unchecked = append(f.Unchecked, api.CauseFilterMatchesNothing)
		return
	}
	f.IsMisspelled = f.MayBeMisspelled() && diagnosis.LooksMisspelled(filters, x.eachSubject)
	x.isRedacted = !x.client.MayReadMessages(ctx, x.stream)
	if !x.isRedacted {
		f.NearestSubjects = nearest.Subjects(filters, x.subjects)
	}
}

// eachSubject returns the stream's subjects that match a filter.
func (x *infoExplainer) eachSubject(filter string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, s := range x.subjects {
			if subject.Matches(s, filter) && !yield(s) {
				return
			}
		}
	}
}
