package livepage

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/show/finder"
	"github.com/midge-nats/midge/jetstream/api"
)

// Stuck consumers come first, however small their backlog. A server that reports no causes has unknown ones. [I-14]
func TestCausesOfConsumers(t *testing.T) {
	var stuck []string
	for i := range 30 {
		stuck = append(stuck, fmt.Sprintf(`{"account": "K", "stream": "S", "consumer": "c%d\u202e", "cause": "filter_matches_nothing", "text": "no match"}`, i))
	}
	v := newPoller().poll(
		`a JSZ {"account_details": [{"name": "A", "id": "K", "stream_detail": [{"name": "S", "causes": {"busy": "healthy"}, "consumer_detail": [{"name": "busy", "num_pending": 9}]},
			{"name": "T", "causes": {"busy": "healthy"}, "consumer_detail": [{"name": "busy", "num_pending": 50}]}]}],
			"causes": {"accounts": [{"counts": {"healthy": 2, "filter_matches_nothing": 35}}], "stuck": [`+strings.Join(stuck, ",")+`]}}`,
		`old JSZ {"account_details": [{"name": "A", "stream_detail": [{"name": "U", "consumer_detail": [{"name": "c", "num_pending": 99}]}]}]}`)
	var got []string
	for _, s := range v.Streams {
		got = append(got, fmt.Sprint(s.Name, " ", len(s.Consumers), " ", s.Consumers[0].Cause))
	}
	if want := []string{"S 30 filter_matches_nothing", "U 1 unknown", "T 1 healthy"}; !slices.Equal(got, want) {
		t.Errorf("streams %q, want %q", got, want)
	}
	if c := v.Streams[0].Consumers[0]; c.Name != "c0\ufffd" || c.Text != "no match" || c.Address != "consumers/K/S/c0%E2%80%AE" || v.NumStuck != 35 {
		t.Errorf("%d are stuck, and the first is %+v", v.NumStuck, c)
	}
}

// A replicated stream is listed once, with the figures of its own and its consumers' leaders, until it loses its
// leader.
func TestReplicatedStreamIsListedOnce(t *testing.T) {
	jsz := func(server, peers string, pending int) string {
		return fmt.Sprintf(`%s JSZ {"account_details": [{"name": "A", "stream_detail": [{"name": "S", "cluster": {"leader": "a", "replicas": [%s]},
			"consumer_detail": [{"name": "c", "num_pending": %d, "cluster": {"leader": "b"}}]}]}]}`, server, peers, pending)
	}
	p := newPoller()
	v := p.poll(jsz("a", `{"name": "b", "lag": 700}`, 0), jsz("b", `{"name": "a"}`, 120))
	if len(v.Streams) != 1 || v.Streams[0].Waiting != 120 ||
		!slices.Equal(v.Streams[0].Replicas, []ReplicaView{{"a", replicaLeader, 0}, {"b", replicaBehind, 700}}) {
		t.Errorf("streams %+v", v.Streams)
	}
	for range time.Minute / defaultInterval {
		v = p.poll(jsz("b", `{"name": "a"}`, 120))
	}
	if len(v.Streams) != 1 || v.Streams[0].Server != "" {
		t.Errorf("without a, the streams are %+v", v.Streams)
	}
}

// A paused consumer does not count as stuck. [I-14]
func TestPausedConsumerIsNotStuck(t *testing.T) {
	v := newPoller().poll(`a JSZ {"causes": {"accounts": [{"counts": {"healthy": 1, "paused": 1, "no_client": 2}}]}}`)
	if v.NumStuck != 2 {
		t.Errorf("%d are stuck, want 2", v.NumStuck)
	}
}

// A stream that could not be opened is named, beside that of a silent server. [I-14]
func TestStreamsWithoutLeaderAreNamed(t *testing.T) {
	p := newPoller()
	p.poll(`gone JSZ {"causes": {}, "account_details": [{"name": "A", "id": "K", "stream_detail": [{"name": "BIG", "state": {"consumer_count": 10000}}]}]}`)
	var v *View
	for range time.Minute / defaultInterval {
		v = p.poll(`a JSZ {"causes": {"accounts": [{"name": "A", "id": "K", "counts": {"no_leader": 1, "no_client": 500}}],
			"stuck": [{"account": "K", "stream": "BROKEN", "cause": "no_leader", "text": "it is offline."}]}}`)
	}
	if len(v.Streams) != 1 || v.Streams[0].Name != "BIG" || v.Streams[0].Server != "" {
		t.Errorf("streams %+v", v.Streams)
	}
	if want := []Finding{{Title: "Stream BROKEN has no leader", Detail: "A: it is offline."}}; !slices.Equal(v.UnlistedStreams, want) {
		t.Errorf("the unlisted streams are %+v, want %+v", v.UnlistedStreams, want)
	}
}

// Each reason has a text and each loss a remedy, and no text of a record reaches the page unsanitized.
func TestEachReasonIsExplained(t *testing.T) {
	const nasty = "<b>\x1b[2J\u202e\n'"
	for r := drops.NoInterest; r <= drops.JetStreamDomain; r++ {
		party := &drops.Party{Kind: nasty, Name: nasty, User: nasty, Account: nasty}
		x := &record{server: serverIdentity{Name: nasty}}
		x.Account, x.Reason = nasty, r.String()
		for _, x.Record = range []drops.Record{
			{}, {Subject: nasty, From: party, To: party, ID: nasty, Detail: nasty},
			{Stream: nasty, Seq: 1, Consumer: nasty, Detail: nasty}, {StoredSubject: nasty},
		} {
			d := describeRecord(&snapshot{}, x, drops.Absence{}, time.Now())
			if !strings.Contains(d.Then, x.Explain()) || (drops.IsLoss(x.Reason) && !strings.Contains(d.Then, "Remedy: ")) {
				t.Errorf("%v has the text %q", r, d.Then)
			}
			text, err := json.Marshal(d)
			if err != nil || strings.Contains(string(text), `\u001b`) || strings.ContainsFunc(string(text), func(r rune) bool { return !unicode.IsPrint(r) }) {
				t.Errorf("%v: %v, %q", r, err, text)
			}
		}
	}
}

func TestParseConsumerSubject(t *testing.T) {
	for subj, want := range map[string]string{
		"$JS.ACK.S.c.1.17.3.1700.0": "S c 17", "$JS.ACK.hub.HASH.S.c.1.17.3.1700.0": "S c 17", "$JS.hub.API.CONSUMER.MSG.NEXT.S.c": "S c 0",
		"$JS.ACK.S.c": "  0", "a.b.1.2.3.4.5": "  0", "$JS.ACK.S.c.1.x.3.1700.0": "  0", "": "  0",
	} {
		if n, seq := parseConsumerSubject(subj); fmt.Sprint(n.stream, " ", n.consumer, " ", seq) != want {
			t.Errorf("%q gives %+v and %d, want %q", subj, n, seq, want)
		}
	}
}

func TestLikeliestQueryComesFirst(t *testing.T) {
	const id = "4bf92f3577b34da6a3ce929d0e0e4736"
	for form, want := range map[string]finder.Query{
		"q=o-4711": {ID: "o-4711"}, "q=orders.>": {Subject: "orders.>"}, "q=a.b": {ID: "a.b"}, "q=" + id: {TraceID: id},
		"q=00-" + id + "-b7ad6b7169203331-01": {TraceID: id}, "stream=S&seq=7": {Stream: "S", Seq: 7}, "stream=a.b&seq=7": {}, "stream=S": {},
	} {
		values, _ := url.ParseQuery(form)
		if got, err := parseFind(values); (err != nil) != (want == finder.Query{}) || (err == nil && got[0] != want) {
			t.Errorf("%q gives %+v, %v, want %+v first", form, got, err, want)
		}
	}
}

func FuzzParseLookups(f *testing.F) {
	for _, seed := range []string{"$JS.ACK.S.c.1.17.3.1700.0", "a/b/c/d", "17-ab", "orders.>"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		parseConsumerSubject(text)
		_, _ = timeOfKey(text) // must only not panic
		if queries, err := parseSearch(text); err == nil && len(queries) == 0 {
			t.Error("there is neither a query nor an error")
		}
		if n, ok := parseConsumerName(text, ""); ok {
			if path, err := url.PathUnescape(n.address()); err != nil || path != "consumers/"+text {
				t.Errorf("the address is %q", n.address())
			}
		}
	})
}

// A nats-server and a server with a malformed response are named as not searched, the former's consumers are unknown,
// and the drops that the latter has shown are still explained. [I-1]
func TestLookupsWithOtherServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const examples = `{"accounts": [{"acc": "A", "name": "A", "dropped": {"max_payload": 1}, "last": {"max_payload": ` +
			`[{"time": "2026-12-20T09:30:01Z", "subject": "big"}]}}]}`
		p := newPoller()
		var v *View
		for range 2 {
			v = p.poll("new DROPZ {}", "old DROPZ "+examples,
				`nats JSZ {"account_details": [{"name": "A", "stream_detail": [{"name": "S", "consumer_detail": [{"name": "c", "num_pending": 7}]}]}]}`)
		}
		system := &fakeSystem{closed: make(chan struct{}, 3), responses: map[string][]string{"DROPZ": {
			`{"server": {"id": "new", "name": "new"}, "data": {"found": {"items": [null, {"acc": "A", "reason": "no_interest", "id": "x"}]}}}`,
			`{"server": {"id": "old", "name": "old"}, "data": ` + examples + `}`,
		}}}
		h := &viewBroadcaster{system: System{StartSurvey: system.startSurvey}}
		h.collected.Store(&collectedData{state: p.systemState})
		began := time.Now()
		r, err := h.lookUpSearch(t.Context(), url.Values{"q": {"x"}})
		if err != nil || r.Searched != 1 || len(r.Drops) != 1 || len(r.Missing) != 2 || time.Since(began) > 0 ||
			!strings.Contains(r.Missing[0].Why, "nats-server") || !strings.Contains(r.Missing[1].Why, "malformed") {
			t.Errorf("the search gives %+v, %v", r, err)
		}
		if d, err := h.lookUpDrop(t.Context(), url.Values{"key": {v.Drops[0].Last[0].Key}}); err != nil || d.Subject != "big" || d.Server != "old" {
			t.Errorf("the drop is %+v, %v", d, err)
		}
		if c, err := h.lookUpConsumer(t.Context(), url.Values{"of": {"A/S/c"}}); err != nil || c.Cause == api.CauseHealthy ||
			c.Waiting != 7 || !strings.Contains(c.Verdict, "nats-server") {
			t.Errorf("the consumer is %+v, %v", c, err)
		}
		time.Sleep(lateResponseTime)
		synctest.Wait()
		if system.openSurveys != 0 {
			t.Errorf("%d surveys stay open", system.openSurveys)
		}
	})
}

// What a server could not search, or has not answered, is unknown rather than absent. [I-1]
func TestLookupsThatAreCutShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPoller()
		p.poll(`a DROPZ {"accounts": [{"acc": "A", "left_out": {"skipped": 1, "evicted": 2, "unwritten": 4}}]}`,
			`a JSZ {"causes": {}, "account_details": [{"name": "A", "id": "A", "stream_detail": [{"name": "S", "consumer_detail": [{"name": "c"}]}]}]}`)
		system := &fakeSystem{closed: make(chan struct{}, 2), responses: map[string][]string{
			"DROPZ": {`{"server": {"id": "a", "name": "a"}, "data": {"found": {"items": [], "incomplete": "it cannot be opened"}}}`},
		}}
		h := &viewBroadcaster{system: System{StartSurvey: system.startSurvey}}
		h.collected.Store(&collectedData{state: p.systemState})
		want := []drops.Gap{{Server: "a", Why: "its disk was not searched in full: it cannot be opened"}}
		if r, err := h.lookUpSearch(t.Context(), url.Values{"q": {"x"}}); err != nil || r.Searched != 1 || r.LeftOut != 7 || !slices.Equal(r.Missing, want) {
			t.Errorf("the search gives %+v, %v", r, err)
		}
		if c, err := h.lookUpConsumer(t.Context(), url.Values{"of": {"A/S/c"}}); err != nil ||
			!strings.Contains(c.Verdict, "a, which leads its stream, has not responded") {
			t.Errorf("the consumer is %+v, %v", c, err)
		}
	})
}
