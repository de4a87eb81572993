package server_test

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// investigateAsDevices returns which of a message's subject and its holder a device of each user learns from
// STREAM.FIND and STREAM.EXPLAIN. more is added to the configuration.
func investigateAsDevices(t *testing.T, more string) map[string]string {
	t.Helper()
	srv := startMQTT(t, more+`
		accounts {
			A {
				jetstream: true, exports: [{service: "$JS.API.>"}]
				users: [{user: a, password: pw}, {user: blind, password: pw, permissions: {publish: {deny: "$JS.API.STREAM.MSG.GET.>"}}}]
			}
			B { jetstream: true, users: [{user: b, password: pw}], imports: [{service: {account: A, subject: "$JS.API.>"}, to: "$JS.A.API.>"}] }
		}`, "")
	nc := harness.Connect(t, srv, nats.UserInfo("a", "pw"), nats.Name("the-worker"))
	callAPI(t, nc, "STREAM.CREATE.S", `{"name":"S","subjects":["s.*"]}`)
	callAPI(t, nc, "CONSUMER.CREATE.S.c",
		`{"stream_name":"S","config":{"durable_name":"c","filter_subject":"s.*","ack_policy":"explicit","ack_wait":3600000000000}}`)
	harness.Request(t, nc, "s.the-key", "")
	harness.Request(t, nc, "$JS.API.CONSUMER.MSG.NEXT.S.c", "1")

	learned := make(map[string]string)
	for user, prefix := range map[string]string{"a": "$JS/API/", "blind": "$JS/API/", "b": "$JS/A/API/"} {
		d := connect(t, srv, as(user, clean5(user))).Subscribe("response/"+user, 0)
		send := func(name, body, header, value string) string {
			d.Publish(prefix+strings.ReplaceAll(name, ".", "/"), body, 0,
				append(userProperty(header, value), harness.ResponseTopic.EncodeStrings("response/"+user)...))
			return d.Next().Payload
		}
		var said string
		for name, body := range map[string]string{"STREAM.FIND.S": `{"seq":1}`, "STREAM.EXPLAIN.S.c": "{}"} {
			if user != "blind" {
				send("STREAM.MSG.GET.S", "", api.PermitDigestHeader, api.PermitDigest("nonce", name, []byte(body)))
			}
			said += send(name, body, api.PermitNonceHeader, "nonce")
		}
		if !strings.Contains(said, `"deliveries":1`) {
			t.Errorf("the device of %s gets no answer: %s", user, said)
		}
		for _, name := range []string{"the-key", "the-worker"} {
			if strings.Contains(said, name) {
				learned[user] += name + " "
			}
		}
	}
	return learned
}

// [I-3]
func TestDeviceInvestigatesWithinItsPermissions(t *testing.T) {
	if got := investigateAsDevices(t, ""); got["a"] != "the-key the-worker " || got["blind"] != "the-worker " || got["b"] != "the-key " {
		t.Errorf("the devices learn %q", got)
	}
}

// [I-3]
func TestDeviceInvestigatesInTracingDomain(t *testing.T) {
	if got := investigateAsDevices(t, "trace { domain: inner, view: opaque }"); got["a"] != "the-key " || got["blind"] != "" {
		t.Errorf("the devices learn %q", got)
	}
}
