package tracing_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// [I-2]
func TestQuestionsThatCannotBeAsked(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, serverConfig(t, "n0", stuckAccounts))
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
	for phrase, args := range map[string][]string{
		"did you mean":       {"--stream", s.name + "x"},
		"not found in":       {"--stream", s.name, "--consumer", "c"},
		"stream is missing":  {"--consumer", "c"},
		"not the name":       {"--stream", "a.b"},
		"takes no subject":   {"orders.new", "--stream", s.name},
		"excludes":           {"--all-streams", "--stream", s.name},
		"unknown flag":       {"--stream", s.name, "--nonsense"},
		"needs an argument":  {"--stream"},
		"must be positive":   {"--stream", s.name, "--timeout", "0s"},
		"--js-domain":        {"--stream", s.name, "--js-domain", "nowhere"},
		"uthorization":       {"--stream", s.name, "--password", "wrong"},
		"subscribe to its i": {"--stream", s.name, "--user", "noinbox", "--password", "noinbox"},
	} {
		if out, status := s.run(args...); status != 2 || !strings.Contains(out, phrase) {
			t.Errorf("%v: status %d, want 2 and %q: %s", args, status, phrase, out)
		}
	}
	if out, status := s.run("orders.new", "--nonsense"); status != 1 || !strings.Contains(out, "--nonsense") {
		t.Errorf("the form with a subject has status %d: %s", status, out)
	}
}

// [I-3]
func TestSubjectsNeedThePermissionToGetMessages(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, serverConfig(t, "n0", stuckAccounts))
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
	s.consume("")
	s.request("CONSUMER.CREATE."+s.name+".typo", fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"typo","filter_subject":"%[1]s.hsuh"}}`, s.name),
		new(api.ConsumerResponse))
	if _, err := s.admin.RequestMsg(&nats.Msg{Subject: s.name + ".hush", Header: nats.Header{"Nats-Msg-Id": {"hush\x1b[2J"}}}, time.Minute); err != nil {
		t.Fatal(err)
	}
	s.fetch(s.admin, 1)
	spy := connectAsClient(t, srv, "noget")
	requests, audits := harness.Subscribe(t, spy, "$JS.API.STREAM.EXPLAIN.>"), harness.Subscribe(t, spy, "$JS.EVENT.ADVISORY.API")
	for _, args := range [][]string{{"--consumer", "c"}, {"--consumer", "typo"}, nil} {
		args = append(args, "--stream", s.name)
		if out, _ := s.run(args...); !strings.Contains(out, ".hush") || strings.Contains(out, "\x1b") {
			t.Errorf("%v: %q", args, out)
		}
		if out, _ := s.run(append(args, "--user", "noget", "--password", "noget")...); strings.Contains(out, "hush") || !strings.Contains(out, "left out") {
			t.Errorf("%v without the permission: %s", args, out)
		}
	}
	seen := harness.Next(t, requests)
	for seen.Header.Get(api.PermitNonceHeader) == "" {
		seen = harness.Next(t, requests)
	}
	reply := testutil.Must(spy.RequestMsg(&nats.Msg{Subject: seen.Subject, Header: seen.Header, Data: seen.Data}, time.Minute))
	if strings.Contains(string(reply.Data), "hush") {
		t.Errorf("a repeated request gets %s", reply.Data)
	}
	for n, _, _ := audits.Pending(); n > 0; n-- {
		if m := harness.Next(t, audits); strings.Contains(string(m.Data), "hush") {
			t.Errorf("an advisory has %s", m.Data)
		}
	}
}

func (s *fixture) addConsumers(n int, options func(i int) string) {
	harness.Parallel(s, n, 32, func(i int) error {
		body := fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"c%05d","mem_storage":true%s}}`, s.name, i, options(i))
		return tryRequest(s.admin, fmt.Sprintf("CONSUMER.CREATE.%s.c%05d", s.name, i), body, new(api.ConsumerResponse))
	})
}

// [I-11] [I-14]
func TestListsFitASmallMaxPayload(t *testing.T) {
	t.Parallel()
	const maxPayload, n = 2048, 60
	srv := harness.StartBinary(t, serverConfig(t, "n0", stuckAccounts+fmt.Sprint("max_payload: ", maxPayload)))
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
	s.publish("new", 30, 1)
	s.addConsumers(n, func(i int) string {
		if i%2 == 0 {
			return `,"deliver_policy":"new"`
		}
		return fmt.Sprintf(`,"deliver_subject":"to.%d"`, i) + impatient
	})
	s.consume("")
	s.fetch(s.admin, 30)
	s.request("STREAM.CREATE.COPY", `{"name":"COPY","sources":[{"name":"ABSENT"}]}`, new(api.StreamCreateResponse))
	for _, name := range []string{"STREAM.EXPLAIN." + s.name, "STREAM.EXPLAIN." + s.name + ".c"} {
		if m := harness.Request(t, s.admin, api.Prefix+name, ""); len(m.Data) > maxPayload || len(m.Data) < maxPayload/2 {
			t.Errorf("%s has %d bytes", name, len(m.Data))
		}
	}
	if err := tryRequest(s.admin, "STREAM.EXPLAIN."+s.name, `{"after":"h:-1"}`, new(api.StreamExplainResponse)); err == nil {
		t.Error("a bad cursor is accepted")
	}
	harness.WaitUntil(t, "the source fails", func() bool {
		var page api.StreamExplainResponse
		s.request("STREAM.EXPLAIN.COPY", "", &page)
		return page.Sources[0].Cause != api.CauseHealthy
	})
	out, status := s.run("--all-streams", "--json")
	var list struct {
		Consumers []api.ConsumerSummary
		Sources   []api.SourceSummary
	}
	if err := json.Unmarshal([]byte(out), &list); err != nil || status != 1 || len(list.Consumers) != n+1 || len(list.Sources) != 1 {
		t.Fatalf("status %d, %v: %s", status, err, out)
	}
	if at := slices.IndexFunc(list.Consumers, func(c api.ConsumerSummary) bool { return c.Cause != api.CauseNoClient }); at != n/2 {
		t.Errorf("%d unhealthy consumers come first, want %d", at, n/2)
	}
	if out, _ := s.run("--stream", s.name); strings.Count(out, "\n") != n+1 {
		t.Errorf("want one line for each consumer:\n%s", out)
	}

	if stuck, healthy := metric(t, srv, api.CauseNoClient), metric(t, srv, api.CauseHealthy); stuck != "30" || healthy != "31" {
		t.Errorf("the metrics count %s and %s", stuck, healthy)
	}
	var jsz struct{ Data api.Jsz }
	options := fmt.Sprintf(`{"causes":true,"account":"SHOP","explain_stream":%q,"explain_consumer":"c"}`, s.name)
	harness.RequestJSON(t, connectAsClient(t, srv, "sys"), "$SYS.REQ.SERVER.PING.JSZ", options, &jsz)
	if z := jsz.Data; len(z.Causes.Stuck) != n/2 || z.Explanation.Pending[0].ID != "o-1" {
		t.Errorf("JSZ has %+v and %+v", z.Causes, z.Explanation)
	}
	if _, page := harness.Get(t, srv, "/jsz?consumers=true"); strings.Contains(string(page), "cause") {
		t.Errorf("/jsz has %s", page)
	}
}

// [I-13]
func TestServersThatCannotExplain(t *testing.T) {
	t.Parallel()
	srv := harness.StartNATSServer(t, harness.CurrentNATS, serverConfig(t, "n0", stuckAccounts))
	s := newFixture(t, connectAsClient(t, srv, "app"), srv, "")
	s.flags = append(s.flags, "--timeout", "1m") // longer than the test waits, so the command must not wait for it
	s.publish("new", 3, 1)
	s.consume(`,"filter_subject":"STREAM.nwe","max_ack_pending":1`)
	s.explain(api.CauseFilterMatchesNothing, s.name+".new")
	s.consume(`,"filter_subject":"STREAM.new","max_ack_pending":1`)
	s.fetch(s.admin, 1)
	if x := s.explain(api.CauseHealthy, "1 message is unacknowledged"); !slices.Contains(x.Unknown, api.CauseAckDenied) {
		t.Errorf("unknown: %v", x.Unknown)
	}
	s.request("CONSUMER.DELETE."+s.name+".c", "", new(api.SuccessResponse))
	s.publish("other", 1, 1) // so that the age of the next message takes a request
	s.consume(`,"deliver_subject":"to.STREAM","filter_subject":"STREAM.new"` + impatient)
	out, status := s.run("--all-streams")
	expectText(t, out, "> c  no_client", "3 messages wait", "Remedy: Start the client", "could not check ack_denied")
	if status != 1 {
		t.Errorf("status %d", status)
	}
	if out, status := s.run("--stream", "ABSENT"); status != 2 || !strings.Contains(out, "ABSENT") {
		t.Errorf("status %d: %s", status, out)
	}
}

// [I-11]
func BenchmarkTenThousandConsumers(b *testing.B) {
	srv := harness.StartBinary(b, fmt.Sprintf("jetstream { store_dir: %q }", b.TempDir()))
	nc := harness.Connect(b, srv)
	harness.Request(b, nc, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.*"],"max_consumers":10000}`)
	harness.Parallel(b, 10_000, 32, func(i int) error {
		if i%2 == 0 {
			if err := nc.Publish(fmt.Sprint("s.", i), nil); err != nil {
				return err
			}
		}
		body := fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":"c%d","filter_subject":"s.%[1]d","mem_storage":true}}`, i)
		return tryRequest(nc, fmt.Sprint("CONSUMER.CREATE.S.c", i), body, new(api.ConsumerResponse))
	})
	for b.Loop() {
		c := harness.StartCommand(b, "explain", "--server", srv.URL(), "--all-streams")
		if status := c.Wait(b); status != 0 || strings.Count(c.Stdout(), "\n") != 10_000 {
			b.Fatalf("status %d", status)
		}
	}
}

// Consumers that have caught up cost the same, however many subjects their filters match. [I-11]
func BenchmarkIdleConsumersOfManySubjects(b *testing.B) {
	const subjects, consumers = 200_000, 500
	srv := harness.StartBinary(b, fmt.Sprintf("jetstream { store_dir: %q }", b.TempDir()))
	nc := harness.Connect(b, srv)
	harness.Request(b, nc, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s.>"]}`)
	for i := 1; i <= subjects; i++ {
		subject := fmt.Sprint("s.", i%2, ".", i)
		if i%1000 == 0 {
			harness.Request(b, nc, subject, "")
		} else if err := nc.Publish(subject, nil); err != nil {
			b.Fatal(err)
		}
	}
	harness.Parallel(b, consumers, 4, func(i int) error {
		body := fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":"c%d","filter_subject":"s.1.*","deliver_policy":"new"}}`, i)
		return tryRequest(nc, fmt.Sprint("CONSUMER.CREATE.S.c", i), body, new(api.ConsumerResponse))
	})
	before := harness.CPUTime(b, srv)
	for b.Loop() {
		if status := harness.StartCommand(b, "explain", "--server", srv.URL(), "--stream", "S").Wait(b); status != 0 {
			b.Fatalf("status %d", status)
		}
	}
	b.ReportMetric(float64((harness.CPUTime(b, srv)-before).Microseconds())/float64(b.N*consumers), "server-µs/consumer")
}
