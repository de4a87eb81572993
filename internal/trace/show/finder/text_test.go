package finder

import (
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

var testNow = time.Date(2026, 5, 1, 14, 40, 30, 0, time.UTC)

// The text is that of the specification's example. [I-20]
func TestFindText(t *testing.T) {
	stored := time.Date(2026, 5, 1, 14, 2, 11, 0, time.UTC)
	m := &Message{Found: outcome.Found{FoundMessage: api.FoundMessage{
		Stream: "ORDERS", Seq: 17, Subject: "orders.new", ID: "o-4711", Time: stored, State: api.MessageStored,
		Consumers: []api.ConsumerMessageState{
			{
				Name: "billing", State: api.StateMaxDeliveries, Time: new(stored.Add(449 * time.Second)),
				Deliveries: 5, Holder: &api.ClientIdentity{Name: "mailer"},
			},
			{Name: "packing", State: api.StateAcknowledged},
			{Name: "archive", State: api.StateWaiting, Ahead: 1204, AwaitsPull: true},
			{Name: "returns", State: api.StateFiltered, Filters: []string{"orders.returned"}},
		},
	}}}
	r := &Result{
		Messages: []*Message{m},
		Drops: []drops.Entry{
			{Reason: "duplicate", Record: drops.Record{Time: stored.Add(2 * time.Second), ID: "o-4711", Stream: "ORDERS", Comparison: drops.DuplicateSame}},
		},
		Searched: []Coverage{{Stream: "ORDERS", Messages: 1_500_000, BackTo: stored.AddDate(0, 0, -3)}},
		Unknown:  []Unknown{{What: UnknownStream, Stream: "A", Reason: "offline"}, {What: UnknownStream, Stream: "B", Reason: "offline"}},
	}
	const want = `ORDERS 17  orders.new  stored 14:02:11 (38m19s ago); sent again at 14:02:13, a duplicate
  billing   given up at 14:09:40, after 5 deliveries, the last to mailer
            Remedy: Find out why the client does not acknowledge it. Unless the work was done anyway, have it delivered again with midge retry.
  packing   acknowledged
  archive   waiting, behind 1,204 others
  returns   does not match its filter orders.returned

Acknowledged by 1 of 3 consumers; ` + "`billing` has given it up after max deliveries; `archive`" + ` has not pulled it.
id o-4711
                   client                            waited  took  0s      10m        20m       30m       40m
stream ORDERS #17          stored                                  ━
  billing                  given up: max deliveries                        ◆
  archive                  still waiting             38m19s        ········································>
  packing                  acknowledged

Searched 1,500,000 messages in 1 stream, back to 2026-04-28 14:02:11 (3d1h ago).
Unknown: cannot search stream A, B: offline
`
	if got := FormatResult(r, &Query{ID: "o-4711"}, ConnectFlags{}, testNow); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	progress := FormatProgress(Progress{Streams: 3, StreamsDone: 1, Messages: 2000, Matches: 1, BackTo: stored}, testNow)
	if progress != "Searching: 2,000 messages in 3 streams (1 done), back to 14:02:11 (38m19s ago); 1 found" {
		t.Error(progress)
	}
}

// What is known of a message that is not stored does not come with a count of 0 messages.
func TestFindTextWithoutStoredMessages(t *testing.T) {
	r := &Result{Searched: []Coverage{{Stream: "A"}}, Drops: []drops.Entry{{Reason: "stream_no_interest"}}}
	for want, q := range map[string]*Query{
		"Looked up sequence 7 in stream A.\n":               {Stream: "A", Seq: 7},
		"Searched 1 stream, and found no stored message.\n": {ID: "x"},
	} {
		if got := FormatResult(r, q, ConnectFlags{}, testNow); !strings.Contains(got, want) || strings.Contains(got, "0 messages") {
			t.Errorf("got:\n%s\nwant: %s", got, want)
		}
	}
}

// No closing line claims what another one denies. [I-1]
func TestFindTextOfPartialSearch(t *testing.T) {
	r := &Result{
		Searched: []Coverage{{Stream: "A", Messages: 5}}, DropsSearched: []drops.Coverage{{Since: testNow}},
		Unknown: []Unknown{
			{What: UnknownStream, Stream: "A", Reason: "timeout"}, {What: UnknownStream, Stream: "B", Reason: "timeout"},
			{What: UnknownDrops, Reason: "server n2: away"},
		},
	}
	const want = `Nothing found in the streams that could be searched.

Searched 5 messages in 1 stream. Searched a part of the drops, back to 14:40:30 (1ms ago).
Unknown: cannot search the rest of stream A: timeout
Unknown: cannot search stream B: timeout
Unknown: cannot search the rest of the drops: server n2: away
`
	if got := FormatResult(r, &Query{ID: "x"}, ConnectFlags{}, testNow); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

// The suggested command can be pasted into a shell, whoever has chosen the subject.
func TestFindSuggestsQuotedCommand(t *testing.T) {
	for subject, want := range map[string]string{
		"a.$(b)": "'a.$(b)' --account A", "a.\x1b": `$'a.\x1b' --account A`, "-c": "--account A -- -c", "": "SUBJECT --account A",
	} {
		r := &Result{Account: "A", Messages: []*Message{{Found: outcome.Found{FoundMessage: api.FoundMessage{Subject: subject}}}}}
		if got := FormatResult(r, &Query{}, ConnectFlags{}, testNow); !strings.HasSuffix(got, "  midge explain "+want+"\n") {
			t.Errorf("%q:\n%s", subject, got)
		}
	}
}

// An id that is not found, and looks like a subject, leads to the search for that subject.
func TestFindSuggestsSubjectForID(t *testing.T) {
	for id, want := range map[string]string{"orders.secret": "orders.secret", "orders.>": "'orders.>'", "*": "'*'", "o-4711": "", "a..b": ""} {
		text := FormatResult(new(Result), &Query{ID: id}, ConnectFlags{}, testNow)
		if _, got, _ := strings.Cut(text, "  midge find --subject "); strings.TrimSpace(got) != want {
			t.Errorf("%q:\n%s", id, text)
		}
	}
}

// The text says what an answer leaves open. [I-1]
func TestFindTextOfUncertainAnswers(t *testing.T) {
	type states = []api.ConsumerMessageState
	const noMatch = "No consumer's filter matches"
	filtered := api.ConsumerMessageState{State: api.StateFiltered}
	for _, c := range []struct {
		message api.FoundMessage
		text    string
		want    bool
	}{
		{api.FoundMessage{Consumers: states{{State: api.StateSettled}}}, "a loss cannot be ruled out", true},
		{api.FoundMessage{Consumers: states{{State: api.StateAcknowledged}}}, "ack_policy", false},
		{api.FoundMessage{Truncated: true}, "left out, to fit max_payload", true},
		{api.FoundMessage{}, "max_payload", false},
		{api.FoundMessage{}, noMatch, false},
		{api.FoundMessage{Consumers: states{filtered, filtered}}, noMatch, true},
		{api.FoundMessage{Consumers: states{filtered, {State: api.StateWaiting}}}, noMatch, false},
		{api.FoundMessage{Consumers: states{filtered}, MoreConsumers: true}, noMatch, false},
	} {
		r := &Result{Messages: []*Message{{Found: outcome.Found{FoundMessage: c.message}}}}
		if got := FormatResult(r, &Query{}, ConnectFlags{}, testNow); strings.Contains(got, c.text) != c.want {
			t.Errorf("%q should appear: %v, in:\n%s", c.text, c.want, got)
		}
	}
}

func TestFindNamesOnlyYoungAndMemoryStreams(t *testing.T) {
	old := testNow.Add(-100 * time.Hour)
	r := &Result{Searched: []Coverage{
		{Stream: "OLD", Created: old, ServerStarted: testNow},
		{Stream: "MEMORY", Created: old, InMemory: true, ServerStarted: testNow},
		{Stream: "YOUNG", Created: testNow, ServerStarted: old},
	}}
	got := FormatResult(r, &Query{ID: "x"}, ConnectFlags{}, testNow)
	if strings.Contains(got, "OLD") || strings.Contains(got, "just after") || strings.Count(got, "\n") > 5 ||
		!strings.Contains(got, "in memory: 1 other stream") || !strings.Contains(got, "(4d4h ago), and its server started at ") {
		t.Error(got)
	}
}

func TestAgesAreByTheClockOfTheStream(t *testing.T) {
	m := &Message{now: testNow.Add(time.Hour + 20*time.Second), Found: outcome.Found{FoundMessage: api.FoundMessage{
		Stream: "S", Seq: 1, Time: testNow.Add(time.Hour), Consumers: []api.ConsumerMessageState{{Name: "c", State: api.StateWaiting}},
	}}}
	got := FormatResult(&Result{Messages: []*Message{m}}, &Query{}, ConnectFlags{}, testNow)
	if !strings.Contains(got, "stored 15:40:30 (20s ago)") || !strings.Contains(strings.Join(strings.Fields(got), " "), "waiting 20s") {
		t.Error(got)
	}
}

func TestWayToAMirrorIsNoWaitForItsConsumer(t *testing.T) {
	attempt := api.Attempt{Delivery: 1, Start: testNow, Duration: time.Second, End: api.AttemptAcknowledged}
	for _, isMirror := range []bool{false, true} {
		m := &Message{Found: outcome.Found{FoundMessage: api.FoundMessage{
			Stream: "COPY", Seq: 1, Time: testNow.Add(-17 * time.Second), CopyOf: &api.CopyOrigin{Mirror: isMirror, External: true},
			Consumers: []api.ConsumerMessageState{{Name: "c", State: api.StateAcknowledged, Attempts: []api.Attempt{attempt}}},
		}}}
		got := FormatResult(&Result{Messages: []*Message{m}}, &Query{}, ConnectFlags{}, testNow)
		if strings.Contains(got, "acknowledged     17s") == isMirror || strings.Contains(got, "A mirror keeps") != isMirror {
			t.Error(got)
		}
	}
}
