package livepage

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// A replicated stream is listed once, with the figures of its own and its consumers' leaders. The findings follow it
// from a growing backlog to the loss of its leader.
func TestStreamsAndFindings(t *testing.T) {
	jsz := func(server, peers string, pending int) string {
		return fmt.Sprintf(`%s JSZ {"account_details": [{"name": "A", "stream_detail": [{"name": "S", "cluster": {"leader": "a", "replicas": [%s]},
			"consumer_detail": [{"name": "c", "num_pending": %d, "cluster": {"leader": "b"}}]}]}]}`, server, peers, pending)
	}
	var v *View
	expect := func(want ...string) {
		t.Helper()
		var got []string
		for _, f := range v.Findings {
			got = append(got, f.Title)
		}
		if !slices.Equal(got, want) {
			t.Errorf("findings %q, want %q", got, want)
		}
	}
	p := newPoller()
	for i := range 3 {
		v = p.poll(jsz("a", `{"name": "b", "lag": 700}`, 0), jsz("b", `{"name": "a"}`, 60*i), fmt.Sprintf(`b STATSZ {"slow_consumers": %d}`, 5+i/2),
			fmt.Sprintf(`a DROPZ {"accounts": [{"name": "A", "dropped": {"no_interest": %d, "duplicate": %[1]d, "max_payload": 9}}]}`, i))
	}
	if len(v.Streams) != 1 || v.Streams[0].Waiting != 120 ||
		!slices.Equal(v.Streams[0].Replicas, []ReplicaView{{"a", replicaLeader, 0}, {"b", replicaBehind, 700}}) {
		t.Errorf("streams %+v", v.Streams)
	}
	expect("1 slow consumer on b", "Messages are dropped", "A replica of S is behind", "The backlog of S is growing")
	for range findingSpan / defaultInterval {
		v = p.poll(jsz("b", `{"name": "a"}`, 120))
	}
	expect("Server a does not respond", "Stream S has no leader")
}

// The worst finding comes first and names its account. A pause or a batch needs no attention, however its backlog
// grows. [I-14]
func TestFindingsBeginWithTheWorst(t *testing.T) {
	var v *View
	p := newPoller()
	for i := range 5 {
		v = p.poll(fmt.Sprintf(`a JSZ {"account_details": [{"name": "A", "id": "K", "stream_detail": [
			{"name": "S", "cluster": {"leader": "a", "replicas": [{"name": "b", "lag": 700}]}, "causes": {"batch": "healthy"},
				"consumer_detail": [{"name": "batch", "num_pending": %d}]}, {"name": "T"}]}],
			"causes": {"accounts": [{"counts": {"healthy": 1, "paused": 1, "no_client": 2}}],
				"problems": [{"account": "K", "stream": "T", "kind": "refused", "problem": true, "text": "it is full."}],
				"stuck": [{"account": "K", "stream": "S", "consumer": "resting", "cause": "paused", "num_pending": %[1]d},
					{"account": "K", "stream": "S", "consumer": "few", "cause": "no_client", "num_pending": 1},
					{"account": "K", "stream": "T", "consumer": "many", "cause": "no_client", "num_pending": 9}]}}`, 100*i))
	}
	var got []string
	for _, f := range v.Findings {
		got = append(got, f.Title+" - "+f.Detail)
	}
	want := []string{
		"Stream T has a problem - A: it is full.", "T > many is stuck - A: no_client", "S > few is stuck - A: no_client",
		"A replica of S is behind - A: on b, with a lag of 700",
	}
	if !slices.Equal(got, want) || v.NumStuck != 2 {
		t.Errorf("%d are stuck, and the findings are %q, want %q", v.NumStuck, got, want)
	}
}

// A watch request to a nats-server, or a delivery to a mirror or reader that has stopped listening, needs no
// attention, and does not hide other requests without responders.
func TestUnansweredWatchRequestIsNoFinding(t *testing.T) {
	now := time.Now()
	var examples []DropExampleView
	for _, dropped := range []drops.Record{
		{Subject: "$SYS.REQ.SERVER.N1.WATCH"}, {Subject: "_INBOX.a", StoredSubject: "paid"}, {Subject: "$JS.M.a"}, {Subject: "orders"},
	} {
		dropped.Time = now
		examples = append(examples, exampleView(&record{Item: drops.Item{Entry: drops.Entry{Reason: "no_interest", Record: dropped}}}))
	}
	var f findings
	f.addUnintendedDrops([]DropView{{Reason: "no_interest", Rate: 1, Last: examples[:3]}, {Reason: "no_interest", Rate: 1, Last: examples}},
		now.Add(-time.Minute))
	if len(f) != 1 || f[0].Title != "Drops on orders" {
		t.Errorf("findings %+v, want only that for orders", f)
	}
}

// A lock that is taken needs no attention, nor does a health check whose user may not read messages. Other refusals do.
func TestExpectedRefusalIsNoFinding(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		reason, subject, detail, client string
		want                            int
	}{
		{"stream_refused", "$KV.locks.a", `wrong last sequence: 1: its Nats-Expected-Last-Subject-Sequence is "0"`, "app", 0},
		{"stream_refused", "$KV.locks.a", "invalid operation on sealed stream", "app", 1},
		{"publish_denied", "$JS.API.STREAM.MSG.GET.S", "", "midge explain", 0},
		{"publish_denied", "$JS.API.STREAM.MSG.GET.S", "", "app", 1},
	} {
		x := new(record)
		x.Time = now
		x.Reason = c.reason
		x.Subject = c.subject
		x.SetError(c.detail)
		x.From = &drops.Party{Name: c.client}
		var f findings
		f.addUnintendedDrops([]DropView{{Reason: c.reason, Rate: 1, Last: []DropExampleView{exampleView(x)}}}, now.Add(-time.Minute))
		if len(f) != c.want {
			t.Errorf("%+v has the findings %+v", c, f)
		}
	}
}

// What the servers send to one that stops needs no attention. What clients send does.
func TestUnsentSystemMessageIsNoFinding(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		subject        string
		isOnSystemLink bool
		from           *drops.Party
		want           int
	}{
		{"$SYS.REQ.CLAIMS.PACK", false, nil, 0},
		{"$SYS.SERVER.N1.STATSZ", false, &drops.Party{Kind: "Router"}, 0},
		{"$SYS.REQ.CLAIMS.UPDATE", false, &drops.Party{Kind: "Client"}, 1},
		{"orders", false, nil, 1},
		{"", true, nil, 0},
		{"", false, nil, 1},
	} {
		x := new(record)
		x.Time = now
		x.Reason = "link_down"
		x.Subject = c.subject
		x.IsOnSystemLink = c.isOnSystemLink
		x.From = c.from
		var f findings
		f.addUnintendedDrops([]DropView{{Reason: x.Reason, Rate: 1, Last: []DropExampleView{exampleView(x)}}}, now.Add(-time.Minute))
		if len(f) != c.want {
			t.Errorf("%+v has the findings %+v", c, f)
		}
	}
}

func TestBurstOnLinkIsNoCongestion(t *testing.T) {
	p := newPoller()
	pending := []int{22_000, 0, 22_000, 22_000, 0, 30_000, 40_000, 50_000, 60_000, 70_000}
	for i, n := range pending {
		v := p.poll(fmt.Sprintf(`a ROUTEZ {"routes": [{"remote_id": "b", "pending_size": %d}]}`, n), `b STATSZ {}`)
		isCongested := slices.ContainsFunc(v.Findings, func(f Finding) bool { return f.Title == "A route is congested" })
		if isCongested != (i == len(pending)-1) {
			t.Errorf("after %v: %+v", pending[:i+1], v.Findings)
		}
	}
}

func TestOnlyALastingBacklogIsASlowReader(t *testing.T) {
	for _, c := range []struct {
		name    string
		clients []int // the one that has bytes pending at each poll; 0 if the page is closed for a while
		kb      []int
		isSlow  bool // at the last poll, and at none before
	}{
		{"bursts", []int{1, 1, 1, 1, 1, 1, 1}, []int{900, 0, 900, 900, 900, 900, 0}, false},
		{"bursts for different clients", []int{1, 2, 1, 2, 1, 2}, []int{90, 90, 90, 90, 90, 90}, false},
		{"a burst that is worked off", []int{1, 1, 1, 1, 1, 1}, []int{900, 800, 700, 600, 500, 400}, false},
		{"bursts at two visits", []int{1, 1, 1, 1, 0, 1}, []int{90, 90, 90, 90, 0, 90}, false},
		{"a growing backlog", []int{1, 1, 1, 1, 1}, []int{100, 300, 200, 400, 500}, true},
		{"a client that has stopped", []int{1, 1, 1, 1, 1}, []int{90, 90, 90, 90, 90}, true},
	} {
		p := newPoller()
		for i, id := range c.clients {
			if id == 0 {
				p.now = p.now.Add(2 * findingSpan)
				continue
			}
			connz := fmt.Sprintf(`a CONNZ {"connections": [{"cid": %d, "pending_bytes": %d}]}`, id, c.kb[i]<<10)
			for _, response := range []string{connz, `a STATSZ {}`} { // a poll without CONNZ adds no evidence
				v := p.poll(response)
				isSlow := slices.ContainsFunc(v.Findings, func(f Finding) bool { return f.Title == "1 client reads too slowly" })
				if isSlow != (c.isSlow && i == len(c.clients)-1) {
					t.Errorf("%s, poll %d: %+v", c.name, i, v.Findings)
				}
			}
		}
	}
}

func TestFindingsNameServerThatWasDownBeforePageOpened(t *testing.T) {
	const cluster = `"cluster": {"leader": "a", "replicas": [{"name": "b", "offline": true, "lag": 994}]}`
	v := newPoller().poll(`a JSZ {"account_details": [{"name": "A", "stream_detail": [{"name": "S", ` + cluster + `}, {"name": "T", ` + cluster + `}]}]}`)
	if f := v.Findings; len(f) != 3 || f[0].Title != "Server b does not respond" || !f[0].Critical || f[1].Detail != "A: on b" {
		t.Errorf("findings %+v", f)
	}
}

// A stream whose only server is away is one finding, although the page has never seen that server. [I-14]
func TestStreamOfAMissingServerIsAFinding(t *testing.T) {
	v := newPoller().poll(`b JSZ {"causes": {"accounts": [{"counts": {"no_leader": 1}}],
		"stuck": [{"account": "A", "stream": "S", "cause": "no_leader"}]}}`)
	if len(v.Findings) != 1 || v.Findings[0].Title != "Stream S has no leader" || len(v.UnlistedStreams) != 1 {
		t.Errorf("findings %+v", v.Findings)
	}
}

// After a restart, a server has the records of its drops, but no counts.
func TestDropBeforeARestartIsAFinding(t *testing.T) {
	p := newPoller()
	at := time.UnixMilli(p.poll(`a STATSZ {}`).Time).Format(time.RFC3339)
	v := p.poll(fmt.Sprintf(`a DROPZ {"accounts": [{"name": "A", "last": {"stream_limits": [{"time": %q, "subject": "x"}]}}]}`, at))
	if len(v.Findings) != 1 || v.Findings[0].Title != "Drops on x" {
		t.Errorf("findings %+v", v.Findings)
	}
}
