package server_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The live page of one server also shows the others of its cluster, nats-servers included. Its event stream ends with
// the server, although a browser would keep listening.
func TestLivePageShowsOtherServers(t *testing.T) {
	harness.ForEachNATSRelease(t, func(t *testing.T, start harness.Starter) {
		const accounts = `accounts { SYS { users: [ {user: sys, password: s} ] } }` + "\nsystem_account: SYS\n"
		srv := harness.StartBinary(t, accounts+`
			server_name: here
			ui: true`+harness.Cluster{}.String())
		start(t, accounts+"server_name: there"+harness.Cluster{}.WithRoutesTo(srv).String())
		response, err := http.Get(srv.MonitorURL() + "/ui/events")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		views, seen := bufio.NewScanner(response.Body), false
		views.Buffer(nil, 1<<20)
		for !seen && views.Scan() {
			text, ok := strings.CutPrefix(views.Text(), "data: ")
			if !ok {
				continue
			}
			var v struct {
				Servers []struct{ Name, Cluster string }
				Links   []struct{ Kind string }
			}
			if err := json.Unmarshal([]byte(text), &v); err != nil {
				t.Fatal(err)
			}
			seen = len(v.Servers) == 2 && v.Servers[1].Name == "there" && v.Servers[1].Cluster == "C" && len(v.Links) == 1 && v.Links[0].Kind == "route"
		}
		if !seen {
			t.Fatalf("the page never shows the other server: %v", views.Err())
		}
		srv.Stop(t)
		for views.Scan() { // what it had sent
		}
	})
}

// An account's traced messages are listed on the live page, and each has a page of its own. Their headers are not
// shown, because a viewer of the page may not be permitted to receive the message.
// The page's traces are complete, whatever the view of its tracing domain. [D-11]
func TestLivePageShowsTraces(t *testing.T) {
	for _, view := range []string{"full", "opaque", "none"} {
		t.Run(view, func(t *testing.T) {
			t.Parallel()
			checkLivePageTraces(t, view)
		})
	}
}

func checkLivePageTraces(t *testing.T, view string) {
	accounts := "trace { view: " + view + " }\n" + `accounts {
		SYS { users: [ {user: sys, password: s} ] }
		APP { users: [ {user: app, password: a} ], msg_trace: { dest: "trace.app" } }
	}` + "\nsystem_account: SYS\nui: true\n"
	here := harness.StartBinary(t, accounts+"server_name: here"+harness.Cluster{}.String())
	there := harness.StartBinary(t, accounts+"server_name: there"+harness.Cluster{}.WithRoutesTo(here).String())
	shop := harness.Connect(t, here, nats.UserInfo("app", "a"))
	packer := harness.Connect(t, there, nats.UserInfo("app", "a"), nats.Name("packer"))
	harness.Subscribe(t, packer, "orders.new")
	harness.AwaitDelivery(t, shop, packer, "ready")
	response, err := http.Get(there.MonitorURL() + "/ui/events")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	views := bufio.NewScanner(response.Body)
	views.Buffer(nil, 1<<20)
	for n := 1; views.Scan(); {
		text, ok := strings.CutPrefix(views.Text(), "data: ")
		if !ok {
			continue
		}
		var v struct {
			Traces []struct {
				ID                    int64
				Subject, Server, Text string
			}
		}
		if err := json.Unmarshal([]byte(text), &v); err != nil {
			t.Fatal(err)
		}
		if len(v.Traces) == 0 { // the other server may not know yet that somebody wants them
			m := &nats.Msg{Subject: "orders.new", Header: nats.Header{
				"traceparent": {fmt.Sprintf("00-0af7651916cd43dd8448eb211c80319c-%016x-01", n)}, "Customer": {"Ms Secret"}}}
			harness.PublishMsg(t, shop, m)
			n++
			continue
		}
		if len(v.Traces) >= n {
			t.Errorf("%d messages are listed as %+v", n-1, v.Traces)
		}
		if got := v.Traces[0]; got.Subject != "orders.new" || got.Server != "here" || !strings.HasPrefix(got.Text, "Delivered to 1 client.") {
			t.Errorf("the trace is shown as %+v", got)
		}
		status, page := harness.Get(t, there, fmt.Sprintf("/ui/trace?id=%d", v.Traces[0].ID))
		if status != http.StatusOK || !strings.Contains(string(page), "packer") || strings.Contains(string(page), "Secret") {
			t.Errorf("the page of the trace has status %d:\n%s", status, page)
		}
		return
	}
	t.Fatal("the page never shows a trace")
}

// The page is off unless it is configured.
func TestLivePageIsOff(t *testing.T) {
	srv := harness.StartBinary(t, "")
	if status, _ := harness.Get(t, srv, "/ui/"); status != http.StatusNotFound {
		t.Errorf("/ui/ responds with status %d, want 404", status)
	}
}
