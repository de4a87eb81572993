package security_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/jetstream/api"
)

// maxAllocatedBytes is what all servers together may allocate for one request and its follow-ups.
const maxAllocatedBytes = 128 * megabyte

// extremes sends requests to embedded servers. Its tests do not run in parallel with others, whose
// allocations would count.
type extremes struct {
	t        *testing.T
	rand     *rand.Rand
	servers  []harness.Server
	app, sys *asker
	sent     int
}

// Every request of the API, the system account and the monitoring port is sent with each field at
// its extremes. None may cause a panic, a hang, a large allocation or the end of a route.
func TestExtremeRequests(t *testing.T) {
	for seed, end := testutil.SeedRange(1); seed < end; seed++ {
		for _, size := range []int{1, 3} {
			t.Run(fmt.Sprintf("seed %d, %d servers", seed, size), func(t *testing.T) {
				x := &extremes{t: t, rand: rand.New(rand.NewPCG(seed, 0)), servers: startStreamServers(t, size)}
				harness.Connect(t, x.servers[0], nats.UserInfo("a", "a")) // a client for KICK to disconnect as id 1
				x.app, x.sys = newAsker(t, x.servers[0], "a"), newAsker(t, x.servers[0], "sys")
				routes := linkIDs(t, x.servers[0])
				for _, part := range []func(){x.streamConfigs, x.consumerConfigs, x.pullsAndAcks, x.publishHeaders, x.apiRequests, x.systemRequests, x.pages} {
					x.resetStream()
					part()
				}
				if now := linkIDs(t, x.servers[0]); !slices.Equal(now, routes) {
					t.Errorf("the routes were %v, and are %v", routes, now)
				}
				t.Logf("%d requests", x.sent)
			})
		}
	}
}

// try runs one case, and checks what it has allocated and logged.
func (x *extremes) try(subject string, body any, f func()) {
	x.t.Helper()
	allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(allocated)
	before := allocated[0].Value.Uint64()
	x.app.about = fmt.Sprintf("%.200s %.600s", subject, asJSON(body))
	x.sys.about = x.app.about
	f()
	metrics.Read(allocated)
	if allocated[0].Value.Uint64()-before > maxAllocatedBytes {
		x.t.Errorf("%s allocates %d MB", x.app.about, (allocated[0].Value.Uint64()-before)/megabyte)
	}
	x.sent++
	if x.sent%64 != 0 {
		return
	}
	for _, srv := range x.servers {
		if strings.Contains(srv.Log(), "Panic in ") {
			x.t.Fatalf("a panic, up to 64 requests before %s", x.app.about)
		}
	}
}

// shouldSkipCase reports whether to skip a case. Cases take longer in a cluster, so a cluster runs only a random
// quarter of them.
func (x *extremes) shouldSkipCase() bool { return len(x.servers) > 1 && x.rand.IntN(4) > 0 }

// createVariants returns the variants of a request that creates something. A cluster gets few of them.
func (x *extremes) createVariants(valid object, fields []field) []any {
	return slices.DeleteFunc(variants(x.rand, valid, fields), func(any) bool { return len(x.servers) > 1 && x.rand.IntN(20) > 0 })
}

func (x *extremes) streamConfig(name string) object {
	return object{"name": name, "subjects": []any{name + ".>"}, "num_replicas": len(x.servers), "allow_direct": true}
}

// resetStream creates the stream S with messages and the consumer C.
func (x *extremes) resetStream() {
	x.app.ask("$JS.API.STREAM.DELETE.S", "")
	cfg := x.streamConfig("S")
	for _, flag := range []string{"allow_msg_ttl", "allow_atomic", "allow_batched", "allow_msg_schedules", "allow_rollup_hdrs"} {
		cfg[flag] = true
	}
	x.app.retryUntilSuccess("$JS.API.STREAM.CREATE.S", cfg)
	for i := range 5 {
		x.app.retryUntilSuccess(fmt.Sprint("S.", i), "data")
	}
	x.app.retryUntilSuccess("$JS.API.CONSUMER.CREATE.S.C", object{"stream_name": "S", "config": object{"durable_name": "C", "ack_policy": "explicit"}})
}

// streamConfigs creates and updates streams, and uses those that are accepted.
func (x *extremes) streamConfigs() {
	fields := fieldsOf[api.StreamRequest]()
	use := func() {
		x.app.send("X.a", "1")
		x.app.send("X.a", "2")
		x.app.ask("$JS.API.STREAM.INFO.X", "")
		x.app.ask("$JS.API.STREAM.DELETE.X", "")
	}
	mirror := object{"name": "X", "num_replicas": len(x.servers), "mirror": object{"name": "S"}}
	sourcing := object{"name": "X", "num_replicas": len(x.servers), "sources": []any{object{"name": "S"}}}
	within := func(member string) []field {
		return slices.DeleteFunc(slices.Clone(fields), func(f field) bool { return f.path[0] != member })
	}
	for _, body := range slices.Concat(x.createVariants(x.streamConfig("X"), fields), x.createVariants(mirror, within("mirror")),
		x.createVariants(sourcing, within("sources"))) {
		x.try("create stream", body, func() {
			if x.app.ask("$JS.API.STREAM.CREATE.X", body) == "" {
				use()
			}
		})
	}
	x.app.retryUntilSuccess("$JS.API.STREAM.CREATE.X", x.streamConfig("X"))
	for _, body := range x.createVariants(x.streamConfig("X"), fields) {
		x.try("update stream", body, func() {
			if x.app.ask("$JS.API.STREAM.UPDATE.X", body) == "" {
				use()
				x.app.retryUntilSuccess("$JS.API.STREAM.CREATE.X", x.streamConfig("X"))
			}
		})
	}
}

// consumerConfigs creates pull and push consumers, and makes each consumer that is accepted deliver messages.
func (x *extremes) consumerConfigs() {
	pull := object{"stream_name": "S", "config": object{"name": "X", "ack_policy": "explicit"}}
	push := with(pull, []string{"config", "deliver_subject"}, x.app.inbox+"push").(object)
	fields := fieldsOf[api.ConsumerRequest]()
	for _, body := range slices.Concat(x.createVariants(pull, fields), x.createVariants(push, fields)) {
		x.try("create consumer", body, func() {
			if x.app.ask("$JS.API.CONSUMER.CREATE.S.X", body) == "" {
				x.app.send("$JS.API.CONSUMER.MSG.NEXT.S.X", "2")
				x.app.ask("$JS.API.CONSUMER.INFO.S.X", "")
				x.app.ask("$JS.API.CONSUMER.DELETE.S.X", "")
			}
		})
	}
}

// sendAll sends requests that need not get a response, each followed by one that must.
func (x *extremes) sendAll(from *asker, subject string, bodies []any, then string) {
	for _, body := range bodies {
		if x.shouldSkipCase() {
			continue
		}
		x.try(subject, body, func() {
			from.send(subject, body)
			from.await(then, "")
		})
	}
}

func (x *extremes) pullsAndAcks() {
	const info = "$JS.API.CONSUMER.INFO.S.C"
	pull := fieldsIn(x.t, "internal/pubsub/pullmsg/pullmsg.go")
	x.sendAll(x.app, "$JS.API.CONSUMER.MSG.NEXT.S.C", append(variants(x.rand, object{"batch": 1, "expires": time.Second}, pull), extremeNumbers...), info)
	x.resetStream()
	x.app.send("$JS.API.CONSUMER.MSG.NEXT.S.C", "5")
	for _, n := range extremeNumbers {
		bodies := []any{"+ACK", "+WPI", "+TERM", fmt.Sprintf(`-NAK {"delay":%v}`, n), fmt.Sprintf("-NAK %vh", n), fmt.Sprintf("+NXT %v", n)}
		for i := range 5 {
			tokens := []any{1, 2, 2, 1, 0}
			tokens[i] = n
			x.sendAll(x.app, fmt.Sprintf("$JS.ACK.S.C.%v.%v.%v.%v.%v", tokens...), bodies, info)
		}
	}
	for _, valid := range []object{{"seq": 1}, {"seq": 1, "batch": 2}, {"next_by_subj": "S.>"}, {"multi_last": []any{"S.>"}}} {
		x.sendAll(x.app, "$JS.API.DIRECT.GET.S", variants(x.rand, valid, fieldsOf[api.MsgGetRequest]()), "$JS.API.DIRECT.GET.S.S.1")
	}
}

// publishHeaders publishes with each header that streams read, alone, in a batch and in a schedule.
func (x *extremes) publishHeaders() {
	values := slices.Concat(extremeNumbers, extremeTexts[1:4],
		[]any{"S." + strings.Repeat("x", 60_000), "@every 2562047h", "@at 9999-12-31T23:59:59Z", "2562047h"})
	for _, m := range findInSource(x.t, `case "([A-Za-z-]+)":\s+return &h\.`, "jetstream/internal/headers/*.go") {
		for _, value := range values {
			for _, header := range []nats.Header{
				{}, {"Nats-Batch-Id": {"b"}, "Nats-Batch-Sequence": {"1"}, "Nats-Batch-Commit": {"1"}},
				{"Nats-Schedule": {"@at 2000-01-01T00:00:00Z"}, "Nats-Schedule-Target": {"S.target"}},
			} {
				if x.shouldSkipCase() {
					continue
				}
				header.Set("Nats-"+m[1], fmt.Sprint(value))
				x.try("publish", header, func() {
					harness.PublishMsg(x.t, x.app.nc, &nats.Msg{Subject: "S.h", Reply: x.app.inbox + "sink", Header: header})
					x.app.await("$JS.API.STREAM.INFO.S", "")
				})
			}
		}
	}
}

// apiRequest describes how an API request is tried. Without fields it is sent with bodies that fit no request.
type apiRequest struct {
	subject string
	valid   object
	fields  []field
}

// apiRequests sends the requests that create nothing. It fails for a request that it does not know.
func (x *extremes) apiRequests() {
	list := fieldsOf[api.ListRequest]()
	step := fieldsOf[api.StepDownRequest]()
	peer := fieldsOf[api.PeerRequest]()
	nowhere := object{"placement": object{"preferred": "nobody"}}
	requests := []apiRequest{
		{"INFO", nil, nil}, {"STREAM.CREATE.N", nil, nil}, {"STREAM.UPDATE.N", nil, nil}, {"STREAM.DELETE.N", nil, nil},
		{"CONSUMER.CREATE.S", nil, nil}, {"CONSUMER.CREATE.S.N", nil, nil}, {"CONSUMER.CREATE.S.N.f", nil, nil}, {"CONSUMER.DURABLE.CREATE.S.N", nil, nil},
		{"CONSUMER.INFO.S.C", nil, nil}, {"CONSUMER.DELETE.S.N", nil, nil}, {"STREAM.CANCEL_MOVE.S", nil, nil},
		{"STREAM.NAMES", object{}, list}, {"STREAM.LIST", object{}, list}, {"CONSUMER.NAMES.S", object{}, list}, {"CONSUMER.LIST.S", object{}, list},
		{"STREAM.INFO.S", object{"subjects_filter": ">"}, fieldsOf[api.StreamInfoRequest]()},
		{"STREAM.MSG.GET.S", object{"seq": 1}, fieldsOf[api.MsgGetRequest]()},
		{"STREAM.FIND.S", object{"seq": 1}, fieldsOf[api.FindRequest]()},
		{"STREAM.EXPLAIN.S", object{}, fieldsOf[api.StreamExplainRequest]()}, {"STREAM.EXPLAIN.S.C", nil, nil},
		{"STREAM.SNAPSHOT.S", object{"deliver_subject": x.app.inbox + "snapshot"}, fieldsOf[api.SnapshotRequest]()},
		{"STREAM.RESTORE.R", object{"config": object{"name": "R"}}, fieldsOf[api.RestoreRequest]()},
		{"CONSUMER.PAUSE.S.C", object{}, fieldsOf[api.PauseRequest]()},
		{"CONSUMER.UNPIN.S.C", object{}, fieldsOf[api.UnpinRequest]()},
		{"CONSUMER.RESET.S.C", object{}, fieldsOf[api.ResetRequest]()},
		{"CONSUMER.FAILED.S.C", object{}, fieldsOf[api.FailedRequest]()},
		{"CONSUMER.RETRY.S.C", object{"ranges": [][2]int{{1, 2}}}, fieldsOf[api.RetryRequest]()},
		{"STREAM.MSG.DELETE.S", object{"seq": 1}, fieldsOf[api.MsgDeleteRequest]()},
		{"STREAM.PURGE.S", object{"filter": "S.2"}, fieldsOf[api.PurgeRequest]()},
		{"STREAM.PEER.REMOVE.S", object{}, peer}, {"STREAM.PEER.EVACUATE.S", object{}, peer}, {"CONSUMER.PEER.EVACUATE.S.C", object{}, peer},
		{"CONSUMER.PEER.REMOVE.S.C", object{}, peer},
		{"SERVER.REMOVE", object{}, peer}, {"SERVER.ADMIT", object{}, peer}, {"SERVER.EVACUATE", object{}, peer}, {"ACCOUNT.PURGE.B", nil, nil},
		{"ACCOUNT.STREAM.MOVE.A.S", object{"server": "nobody"}, fieldsOf[api.MoveRequest]()}, {"ACCOUNT.STREAM.CANCEL_MOVE.A.S", nil, nil},
		{"STREAM.LEADER.STEPDOWN.S", nowhere, step}, {"CONSUMER.LEADER.STEPDOWN.S.C", nowhere, step}, {"META.LEADER.STEPDOWN", nowhere, step},
	}
	for _, m := range findInSource(x.t, `(?:pattern: |Endpoint\()"([^"]+)"([^{}]*systemOnly)?`, "jetstream/endpoints.go") {
		pattern := strings.Split(m[1], ".")
		i := slices.IndexFunc(requests, func(c apiRequest) bool {
			return slices.EqualFunc(pattern, strings.Split(c.subject, "."), func(p, s string) bool { return p == s || p == "*" || p == ">" })
		})
		if i < 0 {
			x.t.Errorf("$JS.API.%s is not tried: add it to the requests of this test", m[1])
			continue
		}
		bodies := variants(x.rand, requests[i].valid, requests[i].fields)
		if strings.Contains(m[1], "STEPDOWN") && len(x.servers) > 1 { // each may take an election
			bodies = bodies[:len(bodies)/4]
		}
		if m[2] == "" {
			x.sendAll(x.app, api.Prefix+requests[i].subject, bodies, "$JS.API.STREAM.INFO.S")
		} else {
			x.sendAll(x.sys, api.Prefix+requests[i].subject, bodies, "$JS.API.INFO")
		}
	}
}

// systemRequests sends every request that the server subscribes to in the system account.
func (x *extremes) systemRequests() {
	common := fieldsIn(x.t, "internal/monitor/system/services.go", "internal/monitor/system/commands.go",
		"internal/monitor/system/profile.go", "internal/monitor/system/subscribers.go")
	byName := map[string][]field{
		"SUBSZ": fieldsOf[monitor.SubszOptions](), "CONNZ": fieldsOf[monitor.ConnzOptions](), "ROUTEZ": fieldsOf[monitor.LinkOptions](),
		"LEAFZ": fieldsOf[monitor.LinkOptions](), "GATEWAYZ": fieldsOf[monitor.GatewayzOptions](), "DROPZ": fieldsOf[monitor.DropzOptions](),
		"HEALTHZ": fieldsOf[monitor.HealthzOptions](), "JSZ": fieldsOf[api.JszOptions](), "RAFTZ": fieldsOf[api.RaftzOptions](),
		"EXPLAIN": fieldsOf[explain.Question](), "RESCUE": fieldsOf[api.RescueRequest](), "RELOAD": {},
		"ACCOUNTZ": {{[]string{"account"}, extremeTexts}}, "WATCH": fieldsOf[watch.Request](),
	}
	valid := map[string]object{
		"WATCH": {"id": "w", "account": "A", "subject": ">"}, "EXPLAIN": {"subject": "a", "account": "A"}, "PROFILEZ": {"name": "threadcreate"},
	}
	var subsz monitor.Subsz
	harness.GetJSON(x.t, x.servers[0], "/subsz?subs=1&acc=SYS", &subsz)
	tried := map[string]bool{}
	for _, sub := range subsz.Subs {
		subject := strings.ReplaceAll(sub.Subject, "*", "A")
		tokens := strings.Split(subject, ".")
		if !strings.HasPrefix(subject, "$SYS.REQ.") && !strings.HasPrefix(subject, "$SYS.DEBUG.") {
			continue
		}
		name := tokens[len(tokens)-1]
		if tried[tokens[2]+name] { // a service is the same under PING and under each server id
			continue
		}
		tried[tokens[2]+name] = true
		fields, ok := byName[name]
		if !ok {
			fields = common
		}
		x.sendAll(x.sys, subject, variants(x.rand, valid[name], fields), "$SYS.REQ.SERVER."+subsz.ID+".IDZ")
	}
	if !tried["SERVERJSZ"] || !tried["ACCOUNTSUBSZ"] {
		x.t.Errorf("only these services were found: %v", tried)
	}
}

// pages asks for every monitoring page with every parameter that any of them reads.
func (x *extremes) pages() {
	queries := []string{}
	all := url.Values{}
	for _, m := range findInSource(x.t, `q\.(bool|int|uint64|text)\("([^"]+)"\)`, "internal/monitor/*.go") {
		if all.Has(m[2]) {
			continue
		}
		all.Set(m[2], "")
		values := map[string][]any{"bool": {1}, "text": extremeTexts[1:7]}[m[1]]
		if values == nil {
			values = extremeNumbers
		}
		for _, v := range values {
			query := m[2] + "=" + url.QueryEscape(fmt.Sprint(v))
			queries = append(queries, query)
			if m[1] == "int" {
				queries = append(queries, query+"&subs=1&accounts=1&streams=1&offset=1&limit=1")
			}
		}
	}
	for _, m := range findInSource(x.t, `"(/\w+)"[:,]`, "internal/monitor/http.go") {
		for _, query := range queries {
			if x.shouldSkipCase() {
				continue
			}
			x.try(m[1], query, func() {
				if code, body := harness.Get(x.t, x.servers[0], m[1]+"?"+query); code == http.StatusInternalServerError && m[1] != "/healthz" {
					x.t.Errorf("%s?%.200s: %.200s", m[1], query, body)
				}
			})
		}
	}
}

// asJSON returns a request's body. A string is sent as it is.
func asJSON(body any) []byte {
	if s, ok := body.(string); ok {
		return []byte(s)
	}
	text, _ := json.Marshal(body) // of maps, lists and numbers
	return text
}

// The largest limit means all. Adding an offset to it must not overflow.
func TestPagingWithLargestLimit(t *testing.T) {
	t.Parallel()
	srv := startStreamServers(t, 1)[0]
	sys := harness.Connect(t, srv, nats.UserInfo("sys", "sys"))
	for subject, list := range map[string]string{"$SYS.REQ.ACCOUNT.A.SUBSZ": "subscriptions_list", "$SYS.REQ.SERVER.PING.JSZ": "account_details"} {
		count := func(offset int) int {
			var page struct{ Data object }
			harness.RequestJSON(t, sys, subject, fmt.Sprintf(`{"accounts":true,"offset":%d,"limit":9223372036854775807}`, offset), &page)
			items, _ := page.Data[list].([]any)
			return len(items)
		}
		if all, rest := count(0), count(1); all < 2 || rest != all-1 {
			t.Errorf("%s lists %d, and %d from the second on", subject, all, rest)
		}
	}
}
