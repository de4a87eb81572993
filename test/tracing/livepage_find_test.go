package tracing_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// An order leads to the shipment with its trace id, which has failed. The page says the same as midge find, and only to
// a user who may know it. [I-20] [I-34]
func TestFindFollowsTraceID(t *testing.T) {
	t.Parallel()
	const traceID = "4bf92f3577b34da6a3ce929d0e0e4736"
	srv := harness.StartBinary(t, fmt.Sprintf(`ui: true, jetstream { store_dir: %q }, system_account: SYS
		accounts {
			SYS { users: [ {user: sys, password: p} ] }, OTHER { jetstream: enabled, users: [ {user: other, password: p} ] }
			SHOP { jetstream: enabled, users: [
				{user: app, password: p}, {user: clerk, password: p, permissions: {publish: {deny: "$JS.API.STREAM.MSG.GET.SHIPMENTS"}}}
			] }
		}`, t.TempDir()))
	nc := harness.Connect(t, srv, nats.UserInfo("app", "p"))
	for _, step := range []struct{ stream, id, answer string }{{"ORDERS", "o-1", "+ACK"}, {"SHIPMENTS", "s-1", "+TERM"}} {
		harness.Request(t, nc, "$JS.API.STREAM.CREATE."+step.stream, fmt.Sprintf(`{"name": %q, "subjects": ["%[1]s.*"]}`, step.stream))
		harness.Request(t, nc, "$JS.API.CONSUMER.CREATE."+step.stream+".c",
			fmt.Sprintf(`{"stream_name": %q, "config": {"durable_name": "c", "ack_policy": "explicit"}}`, step.stream))
		header := nats.Header{"Nats-Msg-Id": {step.id}, "traceparent": {"00-" + traceID + "-00f067aa0ba902b7-00"}}
		harness.PublishMsg(t, nc, &nats.Msg{Subject: step.stream + ".new", Header: header})
		harness.Request(t, nc, harness.Request(t, nc, "$JS.API.CONSUMER.MSG.NEXT."+step.stream+".c", "1").Reply, step.answer)
	}
	find := func(wantStatus int, args ...string) string {
		t.Helper()
		c := harness.StartCommand(t, append([]string{"find", "--server", srv.URL(), "--user", "app", "--password", "p"}, args...)...)
		if status := c.Wait(t); status != wantStatus {
			t.Errorf("midge find %q has the status %d, want %d:\n%s", args, status, wantStatus, c.Stdout())
		}
		return c.Stdout()
	}
	text := find(1, "o-1")
	if !regexp.MustCompile(`(?s)^ORDERS 1 .*trace id ` + traceID + `.*same trace id.*SHIPMENTS 1 .*id s-1.*terminated`).MatchString(text) {
		t.Errorf("midge find says\n%s", text)
	}
	if text := find(1, "o-1", "--json"); !regexp.MustCompile(`(?s)"messages".*"o-1".*"related_messages".*"s-1"`).MatchString(text) {
		t.Errorf("the JSON is\n%s", text)
	}
	if text := find(0, "o-1", "--stream", "ORDERS"); !strings.Contains(text, traceID) || strings.Contains(text, "SHIPMENTS") {
		t.Errorf("for one stream, midge find says\n%s", text)
	}

	p := &page{server: srv}
	ages := regexp.MustCompile(`\([^()]* ago\)`)
	want := `"answer failed"><pre>` + ages.ReplaceAllString(text, "") + "</pre>"
	if got := p.find(t, "q=o-1", "app", "p"); !strings.Contains(ages.ReplaceAllString(got, ""), want) {
		t.Errorf("the page says\n%s\nand midge find\n%s", got, text)
	}
	if got := p.find(t, "q=SHIPMENTS.new", "app", "p"); !strings.Contains(got, "id s-1") {
		t.Errorf("for a subject, the page says\n%s", got)
	}
	for _, c := range []struct{ user, password, want string }{
		{"clerk", "p", `"answer unknown"`}, {"other", "p", "Nothing found"}, {"sys", "p", "wrong user"}, {"app", "wrong", "refuses this user"},
	} {
		if got := p.find(t, "q=o-1", c.user, c.password); !strings.Contains(got, c.want) || strings.Contains(got, "s-1") {
			t.Errorf("user %s is told\n%s", c.user, got)
		}
	}
}

// The search has only the records, and claims no more than they prove. [I-34]
func TestSearchDoesNotContradictFind(t *testing.T) {
	t.Parallel()
	srv := harness.StartBinary(t, fmt.Sprintf(`ui: true, jetstream { store_dir: %q }, system_account: SYS
		accounts { SYS { users: [ {user: sys, password: p} ] }, SHOP { jetstream: enabled, users: [ {user: app, password: p} ] } }`, t.TempDir()))
	nc := harness.Connect(t, srv, nats.UserInfo("app", "p"))
	create := func(stream, config string) {
		harness.Request(t, nc, "$JS.API.STREAM.CREATE."+stream, fmt.Sprintf(`{"name": %q, "subjects": [%[1]q], %s}`, stream, config))
		harness.Request(t, nc, "$JS.API.CONSUMER.CREATE."+stream+".c",
			fmt.Sprintf(`{"stream_name": %q, "config": {"durable_name": "c", "ack_policy": "explicit", "ack_wait": 3600000000000}}`, stream))
	}
	publish := func(stream, id string) {
		_, err := nc.RequestMsg(&nats.Msg{Subject: stream, Header: nats.Header{"Nats-Msg-Id": {id}}}, time.Minute)
		check(t, err)
	}
	pull := func(stream string) string {
		return harness.Request(t, nc, "$JS.API.CONSUMER.MSG.NEXT."+stream+".c", "1").Reply
	}

	create("SMALL", `"max_msgs": 1`)
	publish("SMALL", "late")
	reply := pull("SMALL")
	publish("SMALL", "terminated")
	harness.Request(t, nc, reply, "+ACK")
	harness.Request(t, nc, pull("SMALL"), "+TERM")

	create("FULL", `"max_msgs": 1, "discard": "new", "retention": "workqueue"`)
	publish("FULL", "first")
	publish("FULL", "retried")
	harness.Request(t, nc, pull("FULL"), "+ACK")
	publish("FULL", "retried")

	create("JOBS", `"max_msgs_per_subject": 1, "retention": "workqueue"`)
	publish("JOBS", "replaced")
	publish("JOBS", "newer")

	p := openPage(t, srv, 1)
	for _, c := range []struct {
		id, reason, text string
		isLoss           bool
	}{
		{"late", "stream_limits", "unknown from this record", false}, {"retried", "stream_limits", "unknown from this record", false},
		{"replaced", "stream_limits", "Raise max_msgs_per_subject", false}, {"terminated", "terminated", "Remedy", true},
	} {
		d := p.why(t, c.id, c.reason)
		if d.IsLoss != c.isLoss || !strings.Contains(d.Then, c.text) || strings.Contains(d.Then, "no loss") {
			t.Errorf("%s: the drop is %+v", c.id, d)
		}
		if found := p.search(t, c.id).Drops[0]; found.IsLoss != c.isLoss {
			t.Errorf("%s: the search finds %+v", c.id, found)
		}
	}
}
