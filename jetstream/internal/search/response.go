package search

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/disclosure"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/clock"
	"github.com/midge-nats/midge/jetstream/internal/consumer"
	"github.com/midge-nats/midge/jetstream/internal/headers"
	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/trace"
)

const (
	// maxDescribeTime limits how long one step of a search asks consumers on the stream's goroutine. [I-3]
	maxDescribeTime = time.Millisecond
	// minConsumerStateBytes is a lower bound on the JSON of an api.ConsumerMessageState.
	minConsumerStateBytes = 32
)

// describeMatches adds what the consumers have done with the matches, and what has removed them. If it runs out of time
// or space, it leaves consumers to further requests, but describes at least one. [I-21] [I-22]
func (x *Step) describeMatches(leader Leader) {
	s, deadline := x.stream, time.Now().Add(maxDescribeTime)
	consumers, isRedacted := x.listConsumers(leader)
	numDescribed := 0
	for i := range x.matches {
		m := &x.matches[i]
		if m.subject != nil && len(s.Messages.DropRemoved([]uint64{m.Seq})) == 0 {
			m.State, m.subject = api.MessageRemoved, nil
		}
		if m.State == api.MessageRemoved {
			m.Removal = new(leader.RemovalOf(m.Seq))
			x.recallTraceID(leader, m)
			m.Limit = limitOf(s.Config(), m.RemovedBy)
			if by := m.RequestedBy; by != nil && !by.OtherAccount {
				m.RequestedBy = ShowRequester(by, x.limits.Asker)
			}
		}
		m.Abandoned = x.isAbandoned(leader, m)
		subj := m.subject
		if !x.limits.Asker.SeesContent() { // a filter would tell it
			subj = nil
		}
		m.LeftAt, m.CopiedElsewhere = leader.FindLeaving(m.Seq, subj), leader.IsCopiedElsewhere(subj)
		m.Consumers, m.ConsumersRedacted = []api.ConsumerMessageState{}, isRedacted
		for _, c := range consumers {
			m.MoreConsumers = numDescribed > 0 && (numDescribed*minConsumerStateBytes > x.limits.MaxBytes || time.Now().After(deadline))
			if m.MoreConsumers {
				break
			}
			m.Consumers, numDescribed = append(m.Consumers, x.describeConsumer(leader, c, m)), numDescribed+1
		}
		if m.Removal != nil {
			m.Unhandled, m.UnhandledIncomplete = nil, m.UnhandledIncomplete && m.RemovedBy == api.RemovedByAck
		}
	}
	x.matches = slices.DeleteFunc(x.matches, func(m match) bool { return m.Removal != nil && x.isRemovedBeforeSince(m.Removal) })
}

// recallTraceID adds what the table of ids knows about the trace id of a removed message. [I-20]
func (x *Step) recallTraceID(leader Leader, m *match) {
	if m.Traceparent != "" || !x.limits.Asker.SeesContent() || !leader.MayBeTraced(m.Seq) {
		return
	}
	id := []byte(m.ID)
	if (len(id) == 0 || m.Truncated) && x.request.Seq != 0 {
		id = leader.FindIDOf(m.Seq)
	}
	seq, storedAt := leader.FindMsgID(id)
	if traceID := leader.FindTraceID(id); seq == m.Seq && traceID != (trace.TraceID{}) {
		m.TraceID = traceID.String()
		m.Time = clock.UnixTime(storedAt)
	}
}

// listConsumers returns the consumers to describe, and reports whether it has left some out. Without a permit it leaves
// out those with a filter, because their states would reveal whether the subject matches. [I-3]
func (x *Step) listConsumers(leader Leader) (list []*consumer.Consumer, isRedacted bool) {
	all := leader.ConsumersAfter(x.request.ConsumersAfter)
	if x.limits.Asker.SeesContent() {
		return all, false
	}
	list = slices.DeleteFunc(slices.Clone(all), func(c *consumer.Consumer) bool { return !c.MatchesAllSubjects() })
	return list, len(list) < len(all)
}

// limitOf returns the value for api.Removal.Limit.
func limitOf(c *api.StreamConfig, cause api.RemovalCause) int64 {
	switch cause {
	case api.RemovedByMaxAge:
		return int64(c.MaxAge)
	case api.RemovedByMaxMsgs:
		return max(c.MaxMsgs, 0)
	case api.RemovedByMaxBytes:
		return max(c.MaxBytes, 0)
	case api.RemovedByMaxMsgsPerSubject:
		return max(c.MaxMsgsPerSubject, 0)
	}
	return 0
}

func (x *Step) describeConsumer(leader Leader, c *consumer.Consumer, m *match) api.ConsumerMessageState {
	state := c.StateOfMessage(m.Seq, m.subject)
	if m.Removal != nil {
		applyRemoval(&state, c, m)
		qualifyByFilters(&state, c, m)
		if state.Missed && m.RemovedBy == api.RemovedByMaxMsgsPerSubject && leader.NeedsOnlyLatestValues(state.Name) {
			state.Detail = "a newer value has replaced it, which is no loss for this consumer"
			if state.Uncertain {
				state.Detail += "; it may not have matched the filter"
			}
			state.Missed = false
			state.Uncertain = false
			state.Filters = nil
		}
		if state.Missed && m.RemovedBy == api.RemovedByFiring {
			state = api.ConsumerMessageState{Name: state.Name, State: state.State, Detail: "the schedule has fired, which is no loss for this consumer"}
		}
	}
	c.Observer().AddAttempts(&state, m.Seq, leader.Now())
	if !x.limits.Asker.SeesContent() {
		state.Filters, state.Reason = nil, ""
	}
	state.Push = c.Config().DeliverSubject != "" && state.State == api.StateWaiting
	state.Ordered = c.IsOrdered()
	state.Holder = showClient(state.Holder, x.limits.Asker)
	for i := range state.Attempts {
		state.Attempts[i].Client = showClient(state.Attempts[i].Client, x.limits.Asker)
	}
	return state
}

// showClient returns what the asker may learn of a client, which may be nil. [I-3]
func showClient(id *api.ClientIdentity, asker disclosure.Asker) *api.ClientIdentity {
	if id == nil || !asker.SeesClients() {
		return nil
	}
	return &api.ClientIdentity{Name: id.Name, User: asker.ShowUser(id.User), Server: id.Server}
}

// ShowRequester returns what the asker may learn of who has asked for a removal, which may be nil. [I-3]
func ShowRequester(by *api.RemovalRequester, asker disclosure.Asker) *api.RemovalRequester {
	if by == nil || !asker.SeesClients() {
		return nil
	}
	shown := *by
	shown.User = asker.ShowUser(by.User)
	return &shown
}

// applyRemoval corrects a consumer's state for a removed message by the stream's record, which was made while the
// subject was known.
func applyRemoval(state *api.ConsumerMessageState, c *consumer.Consumer, m *match) {
	i := slices.IndexFunc(m.Unhandled, func(u api.UnhandledConsumer) bool { return u.Name == state.Name })
	wasUnneeded := state.Missed && state.State == api.StateWaiting && i < 0 && (!m.UnhandledIncomplete || m.RemovedBy == api.RemovedByAck)
	switch isYounger := hasRemovalRecord(m) && c.Created().After(m.RemovedAt); {
	case isYounger && i >= 0 && m.Unhandled[i].State == api.UnhandledWaiting:
		*state = api.ConsumerMessageState{
			Name: state.Name, State: api.StateWaiting, Missed: true,
			Detail: "it was removed before it was delivered, and the consumer has been created again since",
		}
	case isYounger:
		*state = api.ConsumerMessageState{Name: state.Name, State: api.StateBeforeStart, Detail: "the consumer was created after the removal"}
	case state.Missed && state.State == api.StateTerminated:
		state.State, state.Time = api.StateUnacknowledged, nil // not the client's decision
	case wasUnneeded && state.Uncertain && c.CouldOnlyFilterOut(m.Seq):
		*state = api.ConsumerMessageState{Name: state.Name, State: api.StateFiltered, Filters: c.Filters()}
	case wasUnneeded:
		*state = api.ConsumerMessageState{
			Name: state.Name, State: api.StateSettled, Detail: "when it was removed, the consumer was done with it, or its filter excluded it",
		}
	case state.Missed && !state.Uncertain, i < 0, state.State == api.StateTerminated, state.State == api.StateMaxDeliveries:
	case state.State == api.StateAcknowledged && state.Time != nil: // after the removal
	case m.Unhandled[i].State == api.UnhandledUnacknowledged:
		*state = api.ConsumerMessageState{Name: state.Name, State: api.StateUnacknowledged, Missed: true, Detail: consumer.RemovedAfterDelivery}
	default:
		*state = c.DescribeMissed(m.Unhandled[i].State == api.UnhandledIfMatching)
	}
}

// qualifyByFilters makes the state of a removed message refer to the consumer's filters only if it had them at the
// removal.
func qualifyByFilters(state *api.ConsumerMessageState, c *consumer.Consumer, m *match) {
	isNamed := slices.ContainsFunc(m.Unhandled, func(u api.UnhandledConsumer) bool { return u.Name == state.Name })
	wasNeverDelivered := state.State == api.StateWaiting && state.Missed
	if c.HadOtherFilters(m.Seq) {
		switch {
		case state.State == api.StateFiltered:
			state.Filters, state.Detail = nil, "the filter has been changed since the message arrived"
		case wasNeverDelivered && m.RemovedBy == api.RemovedByUnknown:
			*state = api.ConsumerMessageState{
				Name: state.Name, State: api.StateSettled,
				Detail: "it was not delivered, but the consumer had another filter then, which may have excluded it",
			}
		case wasNeverDelivered && !isNamed:
			*state = c.DescribeMissed(true)
		}
		return
	}
	switch {
	// Without a record, the removal may be from an earlier term, whose changes of the stream's subjects are unknown.
	case m.RemovedBy == api.RemovedByUnknown:
		if wasNeverDelivered && !state.Uncertain && !slices.Contains(c.Filters(), ">") {
			state.Detail += ", unless a filter excluded it at the time"
		}
	case state.Uncertain && c.CouldOnlyFilterOut(m.Seq):
		state.Filters = c.Filters()
	}
}

// fillResponse puts as many matches into the response as fit, and then as many of their consumers. The first match and
// its first consumer are always included, so that each request makes progress.
func (x *Step) fillResponse() {
	resp, room := x.response, x.limits.MaxBytes
	for i := range x.matches {
		m := x.matches[i].FoundMessage
		if m.Removal != nil && m.Rollup != nil {
			x.describeRollup(m.Rollup)
		}
		keep := 0
		if i == 0 {
			keep = min(len(m.Consumers), 1)
		}
		m.Consumers, m.MoreConsumers = m.Consumers[:keep], true
		if i == 0 {
			shrinkToFit(&m, room)
		}
		size := JSONSize(&m) + 1
		if i > 0 && size > room {
			last := &x.matches[i-1]
			resp.Next = last.Seq
			resp.Searched = last.searched
			resp.BackTo = last.Time
			break
		}
		resp.Messages, room = append(resp.Messages, m), room-size
	}
	for i := range resp.Messages {
		m, all := &resp.Messages[i], x.matches[i].Consumers
		for n := len(m.Consumers); n < len(all) && room > 0; n++ {
			room -= JSONSize(&all[n]) + 1
			if room >= 0 {
				m.Consumers = all[:n+1]
			}
		}
		m.MoreConsumers = x.matches[i].MoreConsumers || len(m.Consumers) < len(all)
	}
}

// describeRollup completes r from its message, if that is still stored and the asker may read it. [I-3] [I-22]
func (x *Step) describeRollup(r *api.RollupMessage) {
	var rec store.Record
	if !x.limits.Asker.SeesContent() || x.stream.Messages.Load(r.Seq, &rec) != nil {
		return
	}
	var h headers.Publish
	h.Parse(rec.Header)
	r.Scope = strings.ToLower(string(h.Rollup))
	if id := headers.MsgID(rec.Header); len(id) <= maxShownIDBytes {
		r.Subject, r.ID = string(rec.Subject), string(id)
	}
}

// shrinkToFit shortens the texts of a message with at most one consumer, until its JSON has no more than maxBytes.
func shrinkToFit(m *api.FoundMessage, maxBytes int) {
	for JSONSize(m) > maxBytes {
		longer := &m.ID
		if len(m.Subject) > len(m.ID) {
			longer = &m.Subject
		}
		switch {
		case m.Removal != nil && m.Rollup != nil && m.Rollup.Subject != "":
			m.Rollup.Subject, m.Rollup.ID = "", ""
		case len(m.Consumers) > 0 && JSONSize(m.Consumers[0].Filters) > max(len(*longer), len("null")):
			m.Consumers[0].Filters = nil
		case len(m.Consumers) > 0 && m.Consumers[0].Reason != "":
			m.Consumers[0].Reason = ""
		case len(m.Consumers) > 0 && len(m.Consumers[0].Attempts) > 0:
			m.Consumers[0].Attempts = m.Consumers[0].Attempts[1:]
		case m.TraceID != "":
			m.TraceID = ""
		case m.Traceparent != "" || m.RepublishOf != nil:
			m.Traceparent, m.RepublishOf = "", nil
		case *longer != "":
			*longer, m.Truncated = strings.ToValidUTF8((*longer)[:len(*longer)/2], ""), true
		default:
			return
		}
	}
}

// JSONSize returns the size of a part of a response, in bytes.
func JSONSize(v any) int {
	text, _ := json.Marshal(v) // responses can always be encoded
	return len(text)
}
