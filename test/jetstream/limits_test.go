package jetstream_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The reservations of an account's streams together stay within its limit, however they were made. [J-123]
func TestReservations(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t)+`
		accounts { A { users [{user: a, password: a}], jetstream { max_mem: 0, max_file: 1000, max_ack_pending: 5 } } }`)
	k := &pipelinedClient{nc: harness.Connect(t, srv, nats.UserInfo("a", "a"))}
	k.sub = harness.Subscribe(t, k.nc, "to.*")
	k.send(t, "$JS.API.STREAM.CREATE.F", `{"name":"F","max_bytes":600}`)
	k.send(t, "$JS.API.STREAM.UPDATE.F", `{"name":"F","max_bytes":1001}`)
	k.send(t, "$JS.API.STREAM.UPDATE.F", `{"name":"F","max_bytes":1000}`)
	k.send(t, "$JS.API.STREAM.CREATE.G", `{"name":"G","max_bytes":1}`)
	k.send(t, "$JS.API.STREAM.CREATE.G", `{"name":"G"}`)
	k.send(t, "$JS.API.STREAM.CREATE.M", `{"name":"M","storage":"memory"}`)
	k.expect(t, "to.1 stream_create", "to.2 stream_update 10047", "to.3 stream_update", "to.4 stream_create 10047", "to.5 stream_create",
		"to.6 stream_create 10028")

	// Without max_bytes a stream may use all that is allowed.
	k.send(t, "$JS.API.CONSUMER.CREATE.G.c", `{"stream_name":"G","config":{"durable_name":"c","ack_policy":"explicit","max_ack_pending":-1}}`)
	k.expect(t, "to.1 consumer_create")
	var want []string
	for i := range 6 {
		k.send(t, "G", fmt.Sprint(i))
		want = append(want, fmt.Sprintf("to.%d stored %d", i+1, i+1))
	}
	k.expect(t, want...)
	k.send(t, "$JS.API.CONSUMER.MSG.NEXT.G.c", `{"batch":6,"expires":300000000}`)
	k.expect(t, "G 0", "G 1", "G 2", "G 3", "G 4", "to.1 408 Request Timeout")
}

// The messages of a burst or an atomic batch count as they arrive, so an account never exceeds its limit. [J-25]
func TestBurstStaysBelowLimit(t *testing.T) {
	const limit, message, burst = 1_000_000, 2000, 2000
	t.Parallel()
	srv := harness.Start(t, withStreams(t)+`
		accounts { A { users [{user: a, password: a}], jetstream { max_mem: 1M, max_file: 1M } } }`)
	nc := harness.Connect(t, srv, nats.UserInfo("a", "a"))
	var account struct{ Storage, Memory int }
	for _, kind := range []string{"file", "memory"} {
		api := "$JS.API.STREAM.%s." + kind
		harness.Request(t, nc, fmt.Sprintf(api, "CREATE"), fmt.Sprintf(`{"name":%q,"storage":%[1]q,"allow_atomic":true}`, kind))
		m := &nats.Msg{Subject: kind, Data: make([]byte, message)}
		for range burst {
			check(t, nc.PublishMsg(m))
		}
		harness.Request(t, nc, kind, "") // its response follows the handling of all earlier messages
		harness.RequestJSON(t, nc, "$JS.API.INFO", "", &account)
		if used := max(account.Memory, account.Storage); used > limit || used < limit-2*message {
			t.Errorf("after a burst the account uses %+v", account)
		}

		harness.Request(t, nc, fmt.Sprintf(api, "PURGE"), "")
		const batch = 600
		for i := range batch {
			m.Header = nats.Header{"Nats-Batch-Id": {"b"}, "Nats-Batch-Sequence": {fmt.Sprint(i + 1)}}
			if i < batch-1 {
				check(t, nc.PublishMsg(m))
			}
		}
		m.Header.Set("Nats-Batch-Commit", "1")
		response := must[*nats.Msg](t)(nc.RequestMsg(m, timeout))
		if !strings.Contains(string(response.Data), "10002") {
			t.Errorf("a batch that is larger than the account's limit: %s", response.Data)
		}
		harness.Request(t, nc, fmt.Sprintf(api, "DELETE"), "")
	}
}

// Names may be as long as nats-server allows, in any script.
func TestLongNames(t *testing.T) {
	t.Parallel()
	config := withStreams(t)
	srv := harness.Start(t, config)
	k := newPipelinedClient(t, srv)
	k.send(t, "$JS.API.STREAM.CREATE.S", `{"name":"S"}`)
	k.expect(t, "to.1 stream_create")
	names := []string{strings.Repeat("n", 255), strings.Repeat("n", 254) + "m", strings.Repeat("ü", 127)}
	for _, name := range names {
		k.send(t, "$JS.API.CONSUMER.CREATE.S."+name, fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":%q}}`, name))
		k.expect(t, "to.1 consumer_create")
	}
	srv.Stop(t)
	k = newPipelinedClient(t, harness.Start(t, config))
	for _, name := range names {
		k.send(t, "$JS.API.CONSUMER.DELETE.S."+name, "")
		k.expect(t, "to.1 consumer_delete")
	}
	k.send(t, "$JS.API.CONSUMER.CREATE.S.x", fmt.Sprintf(`{"stream_name":"S","config":{"durable_name":%q}}`, strings.Repeat("n", 256)))
	k.expect(t, "to.1 consumer_create 10017")
}
