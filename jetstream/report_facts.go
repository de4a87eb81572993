package jetstream

// This file has what JetStream adds to the findings. [I-57]

import (
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/trace/judge/diagnosis"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/stream"
)

const (
	// maxElection is how long a stream may be without a leader before that is a trouble.
	maxElection = 10 * time.Second
	// maxFactsOfAccount limits what one server reports of an account's streams and consumers.
	maxFactsOfAccount = 200
)

var limitErrors = []*api.Error{
	api.ErrMaximumConsumersLimit, api.ErrMaximumStreamsLimit, api.ErrAccountResourcesExceeded, api.ErrInsufficientResources,
	api.ErrMemoryResourcesExceeded, api.ErrStorageResourcesExceeded,
}

// noteIfAtLimit counts a request that has failed with err, which may be nil, if that is due to a limit.
func (r *request) noteIfAtLimit(err *api.Error) {
	if err == nil || r.account == nil {
		return
	}
	i := slices.IndexFunc(limitErrors, func(limit *api.Error) bool { return limit.ErrCode == err.ErrCode })
	if i < 0 {
		return
	}
	key := flows.FactKey{Kind: flows.FactRefusedRequest, Stream: r.streamName(), Detail: limitErrors[i].Description}
	if by := r.describeRequester(); by != nil {
		key.Client, key.User = by.Name, by.User
	}
	r.account.core.NoteFact(flows.Fact{FactKey: key, Count: 1})
}

// ListFacts returns the present troubles of the streams that this server leads or reports for, and the backlogs of
// their consumers, in the accounts that includes accepts.
func (e *Engine) ListFacts(includes func(account string) bool) (list []flows.Fact) {
	for _, acc := range e.accountList() {
		if includes(acc.name) {
			list = append(list, acc.listFacts()...)
		}
	}
	for k, l := range e.findStreamsOfMissingServers() {
		if includes(k.Account) {
			list = append(list, newLeaderlessFact(k.Account, k.Stream, l))
		}
	}
	return list
}

func (acc *account) listFacts() (list []flows.Fact) {
	for _, name := range acc.listOfflineStreams() {
		list = append(list, newLeaderlessFact(acc.name, name, unopenedStream))
	}
	for _, s := range acc.sortedStreams() {
		if acc.isStreamLeader(s) {
			list = append(list, acc.listLeaderFacts(s)...)
		} else if l, ok := acc.findLeaderless(s); ok {
			x := newLeaderlessFact(acc.name, s.Name, l)
			x.First = acc.replica(s).Leadership().Since
			if len(l.Missing) > 0 || time.Since(x.First) > maxElection {
				list = append(list, x)
			}
		}
	}
	// What may be usual must not push out a known trouble.
	isCertain := func(x flows.Fact) bool {
		return x.Kind != flows.FactDeletedConsumer && (x.Backlog == nil || x.Backlog.IsCertain)
	}
	slices.SortStableFunc(list, func(a, b flows.Fact) int { return trueFirst(isCertain(a), isCertain(b)) })
	return list[:min(len(list), maxFactsOfAccount)]
}

func newLeaderlessFact(account, name string, l diagnosis.Leaderless) flows.Fact {
	d := l.Diagnose()
	x := flows.Fact{FactKey: flows.FactKey{Kind: flows.FactNoLeader, Account: account, Stream: name}, Text: d.Text, Remedy: d.Remedy}
	if len(l.Missing) > 0 {
		x.Detail = flows.DetailMissingServers
	}
	return x
}

func (acc *account) listLeaderFacts(s *stream.Stream) (list []flows.Fact) {
	add := func(kind flows.FactKind, consumer string, x flows.Fact) {
		x.FactKey = flows.FactKey{Kind: kind, Account: acc.name, Stream: s.Name, Consumer: consumer}
		list = append(list, x)
	}
	if c := s.Config(); c.Mirror != nil || len(c.Sources) > 0 {
		notes := noteIntake(s)
		isOfCopy := func(n api.Note) bool { return n.Problem && (n.Kind == api.NoteStalled || n.Kind == api.NoteBlocked) }
		if i := slices.IndexFunc(notes, isOfCopy); i >= 0 {
			add(flows.FactCopy, "", flows.Fact{Text: notes[i].Text, Remedy: notes[i].Remedy})
		}
	}
	for _, name := range s.OfflineConsumers() {
		d := summarizeOffline(s.Name, name)
		add(flows.FactBacklog, name, flows.Fact{Text: d.Text, Remedy: d.Remedy, Backlog: &flows.Backlog{Cause: string(d.Cause), IsCertain: true}})
	}
	for name, d := range s.ListDeletions() {
		if time.Since(d.At) < flows.MaxChange && !acc.core.HasConsumer(s.Name, name) {
			add(flows.FactDeletedConsumer, name, flows.Fact{First: d.At})
			if d.By != nil {
				list[len(list)-1].Client = d.By.Name
			}
		}
	}
	if s.NumVisibleConsumers() > 0 {
		// The error can be ignored: the stream has another leader now, or is gone.
		_ = s.EachConsumerFacts("", disclosure.Operator(), func(f *diagnosis.Facts) bool {
			if x := diagnosis.DescribeBacklog(f); x.Backlog != nil {
				add(flows.FactBacklog, f.Consumer, x)
			}
			if x := diagnosis.DescribeGivenUp(f); x.Count > 0 {
				add(flows.FactGivenUp, f.Consumer, x)
			}
			return true
		})
	}
	return list
}
