package jetstream_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// Tools learn of streams from the monitoring pages, the system account's services and the servers' periodic
// statistics. [J-57] [M-11]
func TestReports(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, fmt.Sprintf("jetstream { store_dir: %q, limits { max_ack_pending: 77 } }", t.TempDir())+`
		accounts {
			A { users [{user: a, password: a}], jetstream: enabled }
			SYS { users [{user: sys, password: sys}] }
		}
		system_account: SYS`)
	a, sys := harness.Connect(t, srv, nats.UserInfo("a", "a")), harness.Connect(t, srv, nats.UserInfo("sys", "sys"))
	harness.Request(t, a, "$JS.API.STREAM.CREATE.S", `{"name":"S","subjects":["s"]}`)
	harness.Request(t, a, "s", "12345")
	const bytes = 30 + 1 + 5 // [jetstream-api.md 8.6]

	var page struct {
		Storage int
		Config  struct {
			Dir string `json:"store_dir"`
		}
		Limits struct {
			Acks int `json:"max_ack_pending"`
		}
	}
	harness.GetJSON(t, srv, "/jsz", &page)
	if page.Storage != bytes || filepath.Base(page.Config.Dir) != "jetstream" || page.Limits.Acks != 77 {
		t.Errorf("/jsz: %+v", page)
	}
	var account struct {
		Data struct {
			Name, ID string
			Storage  int
			Streams  []struct{ Name string } `json:"stream_detail"`
		}
	}
	harness.RequestJSON(t, sys, "$SYS.REQ.ACCOUNT.A.JSZ", `{"streams":true}`, &account)
	if d := account.Data; d.Name != "A" || d.ID != "A" || d.Storage != bytes || len(d.Streams) != 1 || d.Streams[0].Name != "S" {
		t.Errorf("JSZ of the account: %+v", d)
	}
	var stats struct {
		Statsz struct {
			JetStream struct {
				Stats struct{ Storage, Accounts int }
			}
		}
	}
	harness.RequestJSON(t, sys, "$SYS.REQ.SERVER.PING.STATSZ", "", &stats)
	if s := stats.Statsz.JetStream.Stats; s.Storage != bytes || s.Accounts != 1 {
		t.Errorf("STATSZ: %+v", s)
	}
}

// /jsz lists direct consumers apart from the others, and only on request. /healthz reports a consumer that does not
// exist. [J-57]
func TestConsumersInMonitoringPages(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		srv := harness.StartEmbedded(t, withStreams(t))
		s, nc := &jsCluster{t: t}, harness.Connect(t, srv)
		s.expectCode(nc, "STREAM.CREATE.S", `{"name":"S"}`, 0)
		s.expectCode(nc, "CONSUMER.CREATE.S.C", `{"stream_name":"S","config":{"durable_name":"C"}}`, 0)
		harness.Subscribe(t, nc, "to")
		s.expectCode(nc, "CONSUMER.CREATE.S", `{"stream_name":"S","config":{"direct":true,"deliver_subject":"to","ack_policy":"none"}}`, 0)

		for query, direct := range map[string]int{"consumers=true": 0, "consumers=true&direct-consumers=true": 1} {
			var page api.Jsz
			harness.GetJSON(t, srv, "/jsz?"+query, &page)
			if d := page.Details[0].Streams[0]; len(d.Consumers) != 1 || d.Consumers[0].Name != "C" || len(d.DirectConsumers) != direct {
				t.Errorf("/jsz?%s lists %d consumers and %d direct ones", query, len(d.Consumers), len(d.DirectConsumers))
			}
		}
		code, body := harness.Get(t, srv, "/healthz?account=$G&stream=S&consumer=NONE")
		if code != http.StatusNotFound || !strings.Contains(string(body), `consumer \"NONE\" not found`) {
			t.Errorf("/healthz of an unknown consumer: %d %s", code, body)
		}
	})
}
