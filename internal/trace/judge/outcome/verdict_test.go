package outcome

import (
	"slices"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

var (
	toClient = trace.Event{Type: trace.EgressType, Name: "billing"}
	toDenied = trace.Event{Type: trace.EgressType, Name: "audit", Error: trace.NotDeliveredSubscriptionDenied}
	toServer = trace.Event{Type: trace.EgressType, Kind: trace.Route, Name: "S2", Hop: "1"}
)

func toStream(failure string) trace.Event {
	return trace.Event{Type: trace.JetStreamType, Stream: "S", Error: failure}
}

// buildTrace returns the trace of a server that has got a message from a client.
func buildTrace(events ...trace.Event) *link.Node {
	var c link.Collector
	c.Add(&trace.Message{Server: trace.ServerInfo{Name: "S1"}, Events: append([]trace.Event{{Type: trace.InType, Subject: "a"}}, events...)})
	return c.Root()
}

// storeIn returns s with a consumer for each code, and no others.
func storeIn(s Stored, consumers ...Code) []Stored {
	s.ListsConsumers = true
	for _, code := range consumers {
		s.Consumers = append(s.Consumers, Finding{Code: code, Name: "C"})
	}
	return []Stored{s}
}

func checkVerdict(t *testing.T, name string, v *Verdict, status Status, codes []Code) {
	t.Helper()
	var got []Code
	for _, f := range v.Findings {
		got = append(got, f.Code)
	}
	if v.Status != status || !slices.Equal(got, codes) {
		t.Errorf("%s: got %s with the codes %v, want %s with %v", name, v.Status, got, status, codes)
	}
}

// [D-44]
func TestDecide(t *testing.T) {
	answered := &watch.Response{Outcome: watch.Delivered}
	request := func(r watch.Response) Facts { return Facts{Root: buildTrace(toClient), Response: &r} }
	stored := func(s Stored, consumers ...Code) Facts { return Facts{Stored: storeIn(s, consumers...)} }
	copied := func(missing Code) Facts {
		return Facts{Stored: append(storeIn(Stored{HasCopies: true}, Acknowledged), Stored{IsCopy: true, Missing: Finding{Code: missing}})}
	}
	const subjectLimit = api.RemovedByMaxMsgsPerSubject
	for name, c := range map[string]struct {
		facts  Facts
		status Status
		codes  []Code
	}{
		"a receiver":            {Facts{Root: buildTrace(toClient)}, Done, []Code{Delivered}},
		"no receiver":           {Facts{Root: buildTrace()}, Failed, []Code{Undelivered}},
		"one of two denied":     {Facts{Root: buildTrace(toClient, toDenied)}, Failed, []Code{PartlyLost, Delivered}},
		"a missing trace":       {Facts{Root: buildTrace(toClient, toServer)}, Unknown, []Code{Unconfirmed, Delivered}},
		"a full stream":         {Facts{Root: buildTrace(toStream("maximum messages exceeded"))}, Failed, []Code{Undelivered}},
		"an unconfirmed commit": {Facts{Root: buildTrace(toStream(trace.CommitUnconfirmed))}, Unknown, []Code{Unconfirmed}},
		"a duplicate":           {Facts{Root: buildTrace(toStream("msgid is duplicate"))}, Unknown, []Code{MaybeRetry}},

		"a response without a trace": {Facts{Root: buildTrace(toServer), Response: answered}, Done, nil},
		"a service error":            {request(watch.Response{Outcome: watch.Delivered, ServiceError: "500"}), Failed, []Code{Delivered, ServiceError}},
		"no response":                {request(watch.Response{Outcome: watch.Unanswered}), Failed, []Code{Delivered, NoResponse}},
		"an unseen response":         {request(watch.Response{Outcome: watch.Unknown}), Unknown, []Code{Delivered, ResponseUnknown}},

		"acknowledged":          {stored(Stored{}, Acknowledged, Sent), Done, []Code{Sent, Acknowledged}},
		"only implied":          {stored(Stored{}, Acknowledged, Implied), Unknown, []Code{Implied, Acknowledged}},
		"a NAK":                 {stored(Stored{}, Implied, NAK), UnderWay, []Code{NAK, Implied}},
		"terminated":            {stored(Stored{}, NAK, Terminated), Failed, []Code{Terminated, NAK}},
		"no consumer":           {stored(Stored{}), Done, []Code{NoConsumer}},
		"unlisted consumers":    {Facts{Stored: []Stored{{}}}, Unknown, []Code{NotFollowed}},
		"too many consumers":    {stored(Stored{MoreConsumers: 2}, Acknowledged), Unknown, []Code{Acknowledged, MoreConsumers}},
		"followed no longer":    {stored(Stored{Unfollowed: &FollowEnd{After: time.Second}}, NAK), Unknown, []Code{NAK, Unfollowed}},
		"damaged":               {stored(Stored{IsDamaged: true}, Acknowledged), Failed, []Code{Acknowledged, Damaged}},
		"a waiting job":         {stored(Stored{IsWorkQueue: true}), UnderWay, []Code{JobWaits}},
		"a job pushed out":      {stored(Stored{IsWorkQueue: true, RemovedBy: api.RemovedByMaxMsgs}), Failed, []Code{JobLost}},
		"a job replaced":        {stored(Stored{IsWorkQueue: true, RemovedBy: subjectLimit}, Lost), Failed, []Code{Lost}},
		"a message replaced":    {stored(Stored{RemovedBy: subjectLimit}, Lost), Unknown, []Code{Superseded}},
		"a value replaced":      {stored(Stored{Stream: "KV_b", RemovedBy: subjectLimit}, Lost), Done, []Code{Replaced}},
		"a schedule":            {stored(Stored{IsSchedule: true}), UnderWay, []Code{Scheduled}},
		"a schedule that fired": {stored(Stored{RemovedBy: api.RemovedByFiring}), Unknown, []Code{Fired}},
		"a discarded copy":      {copied(CopyDiscarded), Failed, []Code{Acknowledged, CopyDiscarded}},
		"a copy to come":        {copied(CopyWaits), UnderWay, []Code{Acknowledged, CopyWaits}},
		"a search with gaps": {
			Facts{Stored: storeIn(Stored{}, Acknowledged), Others: []Finding{{Code: NotSearched}}}, Unknown, []Code{Acknowledged, NotSearched},
		},
	} {
		checkVerdict(t, name, Decide(c.facts), c.status, c.codes)
	}
}

// [D-23]
func TestDecideWatched(t *testing.T) {
	slow, dropped := []string{drops.SlowConsumer.String()}, &watch.Response{Outcome: watch.Dropped}
	for name, c := range map[string]struct {
		result watch.Result
		status Status
		codes  []Code
	}{
		"a receiver without an event": {watch.Result{Receivers: 1}, Done, nil},
		"no receiver":                 {watch.Result{Failed: true}, Failed, []Code{Undelivered}},
		"one of two too slow":         {watch.Result{Failed: true, Receivers: 1, Drops: slow}, Failed, []Code{PartlyLost}},
		"a missing report":            {watch.Result{Failed: true, Receivers: 1, Missing: 1}, Unknown, []Code{Unconfirmed}},
		"a missing report and a loss": {watch.Result{Failed: true, Missing: 1, Drops: slow}, Failed, []Code{Undelivered}},
		"a dropped response":          {watch.Result{Failed: true, Receivers: 1, Response: dropped}, Failed, []Code{NoResponse}},
	} {
		checkVerdict(t, name, DecideWatched(&c.result, buildTrace()), c.status, c.codes)
	}
}

// [I-21]
func TestJudgeConsumer(t *testing.T) {
	type state = api.ConsumerMessageState
	for _, c := range []struct {
		state     state
		removedBy api.RemovalCause
		want      Code
	}{
		{state{State: api.StateFiltered}, "", 0},
		{state{State: api.StateBeforeStart, Skipped: true}, "", Skipped},
		{state{State: api.StateAcknowledged}, "", Acknowledged},
		{state{State: api.StateAcknowledged, Implied: true}, "", Implied},
		{state{State: api.StateAcknowledged, Implied: true, Attempts: []api.Attempt{{End: api.AttemptAcknowledged}}}, "", Acknowledged},
		{state{State: api.StateAcknowledged, Implied: true, Ordered: true}, "", Sent},
		{state{State: api.StateMaxDeliveries, LastFailure: api.FailedByNak}, "", MaxDeliveriesByNAK},
		{state{State: api.StateWaiting, AwaitsPull: true}, "", NotPulled},
		{state{State: api.StateWaiting, AwaitsPull: true, Detail: "any words"}, "", NotPulled},
		{state{State: api.StateWaiting}, "", NotPushed}, // it is held back, or its leader does not say
		{state{State: api.StateWaiting, Push: true}, "", NotPushed},
		{state{State: api.StateWaiting, Missed: true}, api.RemovedByMaxAge, Lost},
		{state{State: api.StateWaiting, Missed: true, Uncertain: true}, api.RemovedByMaxAge, Settled},
		{state{State: api.StateUnacknowledged, Attempts: []api.Attempt{{End: api.AttemptTimedOut}}}, "", TimedOut},
		{state{State: api.StateUnacknowledged, Missed: true}, api.RemovedByPurge, LostUnacknowledged},
		{state{State: "of a later release"}, "", Settled},
	} {
		m := new(Found)
		if c.removedBy != "" {
			m.Removal = &api.Removal{RemovedBy: c.removedBy}
		}
		if got := m.JudgeConsumer(&c.state); got != c.want {
			t.Errorf("%+v: got the code %d, want %d", c.state, got, c.want)
		}
	}
}

// [I-23]
func TestJudgeDrop(t *testing.T) {
	newDrop := func(r drops.Reason, x drops.Record, states ...api.DeliveryState) Drop {
		d := Drop{Entry: &drops.Entry{Reason: r.String(), Record: x}}
		for _, state := range states {
			d.Message = &Found{FoundMessage: api.FoundMessage{Consumers: []api.ConsumerMessageState{{Name: "C", State: state}}}}
		}
		return d
	}
	delivery, replaced := drops.Record{Seq: 1, Consumer: "C"}, drops.Record{Seq: 1, RemovedBy: api.RemovedByMaxMsgsPerSubject}
	replacedJob := newDrop(drops.StreamLimits, replaced)
	replacedJob.IsInWorkQueue = true
	for name, c := range map[string]struct {
		drop Drop
		want Code
	}{
		"no subscriber":            {newDrop(drops.NoInterest, drops.Record{}), Dropped},
		"stored by a retry":        {newDrop(drops.StreamNoLeader, drops.Record{}, api.StateWaiting), StoredAnyway},
		"a retry":                  {newDrop(drops.Duplicate, drops.Record{Comparison: drops.DuplicateSame}), Harmless},
		"another with the same id": {newDrop(drops.Duplicate, drops.Record{Comparison: drops.DuplicateOtherPayload}), Dropped},
		"an uncompared duplicate":  {newDrop(drops.Duplicate, drops.Record{}), MaybeRetry},
		"a replaced value":         {newDrop(drops.StreamLimits, replaced), ValueReplaced},
		"a replaced job":           {replacedJob, Dropped},
		"a lost delivery":          {newDrop(drops.SlowConsumer, delivery, api.StateUnacknowledged), Dropped},
		"a later delivery":         {newDrop(drops.SlowConsumer, delivery, api.StateAcknowledged), AcknowledgedLater},
		"a forgotten end":          {newDrop(drops.SlowConsumer, delivery, api.StateSettled), SettledSince},
	} {
		if got := c.drop.Judge(); got != c.want {
			t.Errorf("%s: got the code %d, want %d", name, got, c.want)
		}
	}
}

// [I-1]
func TestListHints(t *testing.T) {
	filtered, waiting := []api.ConsumerMessageState{{State: api.StateFiltered}}, []api.ConsumerMessageState{{State: api.StateWaiting}}
	byAck := &api.Removal{RemovedBy: api.RemovedByAck}
	for name, c := range map[string]struct {
		message api.FoundMessage
		want    []Hint
	}{
		"wanted":             {api.FoundMessage{State: api.MessageStored, Consumers: waiting}, nil},
		"no consumer":        {api.FoundMessage{State: api.MessageStored}, []Hint{StreamWithoutConsumers}},
		"a bucket":           {api.FoundMessage{State: api.MessageStored, Stream: "KV_a"}, nil},
		"filtered":           {api.FoundMessage{State: api.MessageStored, Consumers: filtered}, []Hint{MatchesNoFilter}},
		"a schedule":         {api.FoundMessage{State: api.MessageStored, Consumers: filtered, Schedule: true}, nil},
		"unlisted consumers": {api.FoundMessage{State: api.MessageStored, Consumers: filtered, MoreConsumers: true}, nil},
		"filter changed":     {api.FoundMessage{Removal: byAck, Consumers: filtered}, []Hint{Abandoned, MatchesNoFilter}},
	} {
		if got := (&Found{FoundMessage: c.message}).ListHints(); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// [I-34]
func TestLosses(t *testing.T) {
	replaced, byTTL := api.RemovedByMaxMsgsPerSubject, api.RemovedByTTL
	const conflict = "wrong_last"
	for name, c := range map[string]struct {
		reason drops.Reason
		record drops.Record
		isLoss bool
	}{
		"no subscriber":        {drops.NoInterest, drops.Record{Subject: "a"}, true},
		"no echo":              {drops.NoEcho, drops.Record{Subject: "a"}, false},
		"a retry":              {drops.Duplicate, drops.Record{Comparison: drops.DuplicateSame}, false},
		"a reused id":          {drops.Duplicate, drops.Record{Comparison: drops.DuplicateOtherPayload}, true},
		"a late ack":           {drops.MaxDeliveries, drops.Record{Seq: 1, IsLateAck: true}, false},
		"a newer value":        {drops.StreamLimits, drops.Record{Seq: 1, RemovedBy: replaced}, false},
		"a replaced job":       {drops.StreamLimits, drops.Record{Seq: 1, RemovedBy: replaced, IsJob: true}, true},
		"a refusal with an id": {drops.StreamLimits, drops.Record{Stream: "S", ID: "a"}, false},
		"given up":             {drops.MaxDeliveries, drops.Record{Seq: 1, Consumer: "c"}, false},
		"terminated":           {drops.Terminated, drops.Record{Seq: 1, Consumer: "c", ID: "a"}, true},
		"a delivery":           {drops.SubscriptionDenied, drops.Record{StoredSubject: "a"}, false},
		"its own TTL":          {drops.Expired, drops.Record{Seq: 1, RemovedBy: byTTL}, true},
		"conflict in a bucket": {drops.StreamRefused, drops.Record{Stream: "KV_a", ErrorKind: conflict}, false},
		"conflict in a stream": {drops.StreamRefused, drops.Record{Stream: "S", ErrorKind: conflict}, true},
		"a mirror asks again":  {drops.NoInterest, drops.Record{Subject: "$JS.M.a"}, false},
		"a server's own":       {drops.LinkDown, drops.Record{Subject: "$SYS.SERVER.A.STATSZ"}, true},
		"a watch's request":    {drops.NoInterest, drops.Record{Subject: watch.RequestSubject("A")}, true},
	} {
		x := &drops.Entry{Reason: c.reason.String(), Record: c.record}
		if IsLoss(x) != c.isLoss {
			t.Errorf("%s: IsLoss is %v", name, IsLoss(x))
		}
	}
}
