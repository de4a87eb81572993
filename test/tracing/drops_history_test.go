package tracing_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/server"
)

// newMsg returns a message with an id and a traceparent that is not sampled.
func newMsg(subject, id string) *nats.Msg {
	return &nats.Msg{Subject: subject, Header: nats.Header{"Nats-Msg-Id": {id}, "Traceparent": {"00-" + traceID + "-00f067aa0ba902b7-00"}}}
}

// searchDropz returns the result of a search with the given parameters of /dropz.
func searchDropz(t *testing.T, srv harness.Server, parameters string) drops.Found {
	t.Helper()
	var page struct{ Found drops.Found }
	harness.GetJSON(t, srv, "/dropz?"+parameters, &page)
	return page.Found
}

// One message amid a flood is recorded and shown, and so is each id of a burst. [I-30] [I-31]
func TestHistoryBesideFlood(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, baseConfig)
	var ids strings.Builder
	for i := range 1000 {
		fmt.Fprintf(&ids, "HPUB orders.new 32 32|NATS/1.0|Nats-Msg-Id: o-%03d|||", i)
	}
	flood := strings.Repeat("PUB heartbeat 0||", 20_000) + strings.Repeat("PUB a 0||PUB b _INBOX.1 0||", 5000)
	w := harness.OpenWire(t, srv)
	w.Send(t, `CONNECT {"user":"a","pass":"a","name":"shop","headers":true,"verbose":false}|`+flood+"PUB ordres.new 0||"+ids.String()+flood)
	w.ExpectAlive(t)

	l := dropz(t, srv, "A")
	if !slices.ContainsFunc(l.Last["no_interest"], func(x record) bool { return x.Subject == "ordres.new" }) {
		t.Errorf("the last drops are %+v", l.Last)
	}
	if kept := l.Dropped["no_interest"] - l.LeftOut.Skipped; kept < 1001 || kept > 2000 {
		t.Errorf("dropped %v, and left out %+v", l.Dropped, l.LeftOut)
	}
	a := connectAs(t, srv, "a")
	for i := range 1000 {
		id := fmt.Sprintf("o-%03d", i)
		if got := find(t, a, drops.Query{ID: id}).Drops; len(got) != 1 || got[0].Subject != "orders.new" || got[0].From.Name != "shop" {
			t.Fatalf("%s: %+v", id, got)
		}
	}
	if got := find(t, a, drops.Query{Subject: "orders.*", Limit: 7}); len(got.Drops) != 7 || !got.More ||
		got.Drops[0].ID != "o-999" || got.Searched[0].LeftOut == 0 {
		t.Errorf("the newest seven are %+v", got)
	}
	if after := dropz(t, srv, "A"); after.Dropped["no_interest"] != l.Dropped["no_interest"] {
		t.Errorf("the searches have left drops: %v", after.Dropped)
	}
}

// The operator searches drops and the results of standing watches, by HTTP and in the system account. [I-30]
func TestDropzSearch(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t, baseConfig+`trace { sample: [{account: A, subject: "watched.>"}] }`)
	a := connectAs(t, srv, "a")
	harness.Subscribe(t, a, "watched.>")
	watched := newMsg("watched.1", "w")
	watched.Header.Set("Authorization", "Bearer sesame")
	harness.PublishMsg(t, a, watched)
	harness.PublishMsg(t, connectAs(t, srv, "few"), newMsg("secret", "s"))
	harness.Publish(t, a, "other", "")
	for _, parameters := range []string{"id=s", "trace_id=" + strings.ToUpper(traceID), "subject=secret&acc=A"} {
		if got := searchDropz(t, srv, parameters).Items; len(got) != 1 || got[0].Reason != "publish_denied" ||
			got[0].Account != "A" || got[0].From.User != "few" {
			t.Errorf("%s finds %+v", parameters, got)
		}
	}
	if got := searchDropz(t, srv, "limit=1"); len(got.Items) != 1 || !got.More || got.Items[0].Subject != "other" {
		t.Errorf("the newest is %+v", got)
	}
	for _, parameters := range []string{"subject=a..b", "trace_id=1", "since=yesterday", "limit=-1", "seq=1"} {
		if code, body := harness.Get(t, srv, "/dropz?"+parameters); code != http.StatusBadRequest {
			t.Errorf("%s: status %d, %s", parameters, code, body)
		}
	}
	sys := connectAs(t, srv, "sys")
	var asked struct{ Data struct{ Found drops.Found } }
	harness.WaitUntil(t, "the watch's result is kept", func() bool {
		harness.RequestJSON(t, sys, "$SYS.REQ.SERVER.PING.DROPZ", `{"watched":true,"id":"w","trace_id":"`+traceID+`"}`, &asked)
		return len(asked.Data.Found.Items) == 1
	})
	var result struct{ Receivers int }
	if err := json.Unmarshal(asked.Data.Found.Items[0].Result, &result); err != nil || result.Receivers != 1 {
		t.Errorf("the result is %s: %v", asked.Data.Found.Items[0].Result, err)
	}
	if _, page := harness.Get(t, srv, "/dropz?watched=true"); strings.Contains(string(page), "sesame") || !strings.Contains(string(page), `"events"`) {
		t.Errorf("the monitoring port shows a header, or no trace: %s", page)
	}
	if got := find(t, a, drops.Query{ID: "w"}).Drops; len(got) != 0 {
		t.Errorf("a user finds %+v", got)
	}
}

// The history on disk is encrypted, holds more than the memory, and outlasts a reload and a restart. [I-32]
func TestHistoryOnDisk(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	base := baseConfig + fmt.Sprintf("jetstream { store_dir: %q, key: secret }\n", dir)
	config := base + "trace { history { max_age: 24h, max_bytes: 1GB, max_memory: 16KB } }"
	srv := harness.StartEmbedded(t, base)
	srv.Reload(t, config)
	harness.AwaitLog(t, srv, "Reloaded server configuration")
	a := connectAs(t, srv, "a")
	for i := range 500 {
		harness.PublishMsg(t, a, newMsg("orders.new", fmt.Sprint("order-", i)))
	}
	harness.WaitUntil(t, "all are found once", func() bool { return len(find(t, a, drops.Query{TraceID: traceID, Limit: 1000}).Drops) == 500 })
	srv.Stop(t)
	err := filepath.WalkDir(filepath.Join(dir, "jetstream", "midge.state", "history"), func(path string, e fs.DirEntry, err error) error {
		if text, _ := os.ReadFile(path); bytes.Contains(text, []byte("order-")) {
			t.Errorf("%s is not encrypted", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	srv = harness.StartEmbedded(t, config)
	got := find(t, connectAs(t, srv, "a"), drops.Query{ID: "order-0"})
	if len(got.Drops) != 1 || got.Drops[0].From.User != "a" || got.Searched[0].Since.After(got.Drops[0].Time) {
		t.Errorf("after a restart: %+v", got)
	}
	if last := dropz(t, srv, "A").Last["no_interest"]; len(last) != 5 {
		t.Errorf("the last drops after a restart are %+v", last)
	}
}

// A reload that precedes the start leaves the history on disk for the start to read. [I-32]
func TestHistoryAfterReloadBeforeStart(t *testing.T) {
	t.Parallel()
	config := baseConfig + fmt.Sprintf(`http: "127.0.0.1:-1", ui: true, store_dir: %q, trace { history { max_age: 24h } }`, t.TempDir())
	first := harness.StartEmbedded(t, config)
	a := connectAs(t, first, "a")
	harness.PublishMsg(t, a, newMsg("orders.new", "o-1"))
	first.Stop(t)

	opts, _, err := conf.Parse(config, "server.conf")
	if err != nil {
		t.Fatal(err)
	}
	srv, err := server.NewServer(opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(srv.Shutdown)
	if err := srv.ReloadOptions(opts); err != nil {
		t.Fatal(err)
	}
	srv.Start()
	if !srv.ReadyForConnections(time.Minute) {
		t.Fatal(srv.StartError())
	}
	resp, err := http.Get("http://" + srv.MonitorAddr().String() + "/dropz?acc=A")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if page, _ := io.ReadAll(resp.Body); !bytes.Contains(page, []byte("orders.new")) {
		t.Errorf("the drop is not among the last ones: %s", page)
	}
}

// The record of a device's message has the id from its user properties. [I-30]
func TestHistoryOfMQTT(t *testing.T) {
	t.Parallel()
	srv := harness.StartEmbedded(t,
		fmt.Sprintf("server_name: S\nmax_payload: 4096\njetstream { store_dir: %q }\nmqtt { listen: \"127.0.0.1:-1\" }", t.TempDir()))
	d := harness.ConnectDevice(t, srv, harness.MQTTOptions{ID: "device", Version: 5})
	for qos := range byte(3) {
		id := fmt.Sprint("qos", qos)
		d.Publish("to/nobody", "x", qos, harness.UserProperty.EncodeStrings("Nats-Msg-Id", id))
		harness.WaitUntil(t, id+" has a record", func() bool {
			got := searchDropz(t, srv, "id="+id).Items
			return len(got) == 1 && got[0].Subject == "to.nobody" && got[0].From.Name == "device"
		})
	}
	id := harness.UserProperty.EncodeStrings("Nats-Msg-Id", "large")
	d.MustSend(harness.MQTTPacket{Type: harness.MQTTPublish, Topic: "too/large", Payload: strings.Repeat("x", 5000), Properties: id})
	harness.WaitUntil(t, "the oversized packet has a record", func() bool { return len(searchDropz(t, srv, "id=large").Items) == 1 })
}

// A consumer that gives up a flood of messages leaves room for the records of another. [I-31]
func TestHistoryOfGivenUpMessages(t *testing.T) {
	t.Parallel()
	const flood, quiet = 6000, 2000 // a bucket holds 5,000
	srv := harness.StartEmbedded(t, fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir()))
	nc := harness.Connect(t, srv)
	for stream, n := range map[string]int{"BUSY": flood, "QUIET": quiet} {
		harness.Request(t, nc, "$JS.API.STREAM.CREATE."+stream, fmt.Sprintf(`{"name":%q,"storage":"memory"}`, stream))
		for range n - 1 {
			if err := nc.Publish(stream, nil); err != nil {
				t.Fatal(err)
			}
		}
		harness.Request(t, nc, stream, "")
	}
	if _, err := nc.Subscribe("deliver", func(*nats.Msg) {}); err != nil {
		t.Fatal(err)
	}
	giveUp := func(stream string, total int64) {
		harness.Request(t, nc, "$JS.API.CONSUMER.CREATE."+stream+".c", fmt.Sprintf(
			`{"stream_name":%q,"config":{"name":"c","deliver_subject":"deliver","ack_policy":"explicit","ack_wait":1000000,`+
				`"max_deliver":1,"max_ack_pending":-1}}`, stream))
		harness.WaitUntil(t, "all are given up", func() bool { return dropz(t, srv, "$G").Dropped["max_deliveries"] >= total })
	}
	giveUp("BUSY", flood)
	giveUp("QUIET", flood+quiet)
	harness.WaitUntil(t, "the quiet stream has its records", func() bool { return find(t, nc, drops.Query{Stream: "QUIET", Limit: drops.MaxLimit}).More })
}

// Without a store_dir, the history is where the streams are, also for a second server that finds the default one in
// use. [I-32]
func TestHistoryInDefaultStoreDir(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	const config = "jetstream: enabled, trace { history { max_age: 24h, max_bytes: 1GB } }"
	first, second := harness.StartEmbedded(t, config), harness.StartEmbedded(t, config)
	harness.PublishMsg(t, harness.Connect(t, first), newMsg("first", "x"))
	harness.PublishMsg(t, harness.Connect(t, second), newMsg("second", "x"))
	first.Stop(t)
	if got := searchDropz(t, harness.StartEmbedded(t, config), "id=x").Items; len(got) != 1 || got[0].Subject != "first" {
		t.Errorf("after a restart: %+v", got)
	}
}
