package jetstream_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// pipelinedClient is a client that pipelines requests. All responses arrive on one subscription, in the order in which
// the server sends them.
type pipelinedClient struct {
	nc      *nats.Conn
	sub     *nats.Subscription
	numSent int
}

func newPipelinedClient(t *testing.T, srv harness.Server) *pipelinedClient {
	nc := harness.Connect(t, srv)
	return &pipelinedClient{nc: nc, sub: harness.Subscribe(t, nc, "to.*")}
}

// send publishes a request. The first request gets the reply subject "to.1", the second "to.2", and so on.
func (k *pipelinedClient) send(t *testing.T, subject, data string) {
	t.Helper()
	k.numSent++
	harness.PublishMsg(t, k.nc, &nats.Msg{Subject: subject, Reply: fmt.Sprintf("to.%d", k.numSent), Data: []byte(data)})
}

// expect checks the next messages. Each line is a message's subject, a space, and its summary as summarizeMessage
// returns it. Afterwards say numbers its reply subjects from 1 again.
func (k *pipelinedClient) expect(t *testing.T, lines ...string) {
	t.Helper()
	for _, want := range lines {
		m := harness.Next(t, k.sub)
		if got := m.Subject + " " + summarizeMessage(m); got != want {
			t.Fatalf("heard %q, want %q", got, want)
		}
	}
	k.numSent = 0
}

// summarizeMessage summarizes a message: its status, the type and error of an API response, the sequence of a publish,
// or else the payload.
func summarizeMessage(m *nats.Msg) string {
	if status := m.Header.Get("Status"); status != "" {
		return strings.TrimSpace(status + " " + m.Header.Get("Description"))
	}
	var a struct {
		Type  string `json:"type"`
		Seq   uint64 `json:"seq"`
		Error struct {
			Code int `json:"err_code"`
		} `json:"error"`
	}
	if json.Unmarshal(m.Data, &a) != nil || (a.Type == "" && a.Seq == 0 && a.Error.Code == 0) {
		return string(m.Data)
	}
	a.Type = strings.TrimSuffix(a.Type[strings.LastIndexByte(a.Type, '.')+1:], "_response")
	switch {
	case a.Error.Code != 0:
		return strings.TrimSpace(fmt.Sprintf("%s %d", a.Type, a.Error.Code))
	case a.Seq != 0:
		return fmt.Sprintf("stored %d", a.Seq)
	}
	return a.Type
}

// Pipelined requests of a client are executed and responded to in order. [J-7]
func TestRequestsKeepTheirOrder(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	k := newPipelinedClient(t, srv)
	k.send(t, "$JS.API.STREAM.CREATE.A", `{"name":"A","subjects":["a.*"],"allow_direct":true}`)
	k.send(t, "$JS.API.STREAM.CREATE.A", `{"name":"A","subjects":["b.*"]}`)
	k.send(t, "$JS.API.CONSUMER.CREATE.A.c", `{"stream_name":"A","config":{"durable_name":"c"}}`)
	k.send(t, "$JS.API.STREAM.PURGE.A", "")
	k.send(t, "$JS.API.CONSUMER.DELETE.A.c", "")
	k.send(t, "$JS.API.CONSUMER.INFO.A.c", "")
	k.expect(t, "to.1 stream_create", "to.2 stream_create 10058", "to.3 consumer_create", "to.4 stream_purge", "to.5 consumer_delete",
		"to.6 consumer_info 10014")

	const n = 50
	for i := range n {
		harness.Publish(t, k.nc, fmt.Sprintf("a.%d", i), fmt.Sprint("m", i))
	}
	harness.Request(t, k.nc, "a.last", "")
	var want []string
	for i := range n {
		k.send(t, fmt.Sprintf("$JS.API.DIRECT.GET.A.a.%d", i), "")
		want = append(want, fmt.Sprintf("to.%d m%d", i+1, i))
	}
	k.expect(t, want...)
}

// The response to a consumer's creation precedes its deliveries, and a waiting pull gets a final status. [J-31] [J-48]
func TestResponsesBeforeDeliveries(t *testing.T) {
	t.Parallel()
	srv := harness.Start(t, withStreams(t))
	k := newPipelinedClient(t, srv)
	k.send(t, "$JS.API.STREAM.CREATE.A", `{"name":"A","subjects":["a"]}`)
	k.expect(t, "to.1 stream_create")
	k.send(t, "a", "one")
	k.expect(t, "to.1 stored 1")
	for i := range 10 {
		harness.Subscribe(t, k.nc, fmt.Sprintf("to.push%d", i)) // a subscription to to.* is not interest in the deliver subject
		k.send(t, fmt.Sprintf("$JS.API.CONSUMER.CREATE.A.p%d", i),
			fmt.Sprintf(`{"stream_name":"A","config":{"deliver_subject":"to.push%d","inactive_threshold":60000000000}}`, i))
		k.expect(t, "to.1 consumer_create", "a one")
	}
	k.send(t, "$JS.API.CONSUMER.CREATE.A.c", `{"stream_name":"A","config":{"durable_name":"c","deliver_policy":"new","ack_policy":"explicit"}}`)
	k.expect(t, "to.1 consumer_create")
	k.send(t, "$JS.API.CONSUMER.MSG.NEXT.A.c", `1`)
	k.send(t, "$JS.API.CONSUMER.DELETE.A.c", "")
	k.expect(t, "to.1 409 Consumer Deleted", "to.2 consumer_delete")
}
