package server_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

type (
	options = harness.MQTTOptions
	packet  = harness.MQTTPacket
)

// The options of a subscription, which are combined with its QoS.
const (
	noLocal           = 0x04
	retainAsPublished = 0x08
	retainedIfNew     = 0x10
	noRetained        = 0x20
)

// timeout only catches hangs.
const timeout = 20 * time.Second

// listener returns an mqtt block with further settings. Unless those set the timeouts, they suit a loaded machine.
func listener(settings string) string {
	for key, value := range map[string]string{"js_api_timeout": `"15s"`, "authorization": "{ timeout: 15 }"} {
		if !strings.Contains(settings, key) {
			settings += "\n" + key + ": " + value
		}
	}
	return "\nmqtt {\n listen: \"127.0.0.1:-1\"\n" + settings + "\n}\n"
}

// jetStreamBlock returns a jetstream block with a new store directory.
func jetStreamBlock(t *testing.T, settings ...string) string {
	return fmt.Sprintf("\njetstream { store_dir: %q, sync_interval: \"1m\"\n%s }\n", t.TempDir(), strings.Join(settings, "\n"))
}

// startMQTT makes the test parallel, and starts a server with JetStream and MQTT.
func startMQTT(t *testing.T, config, mqttSettings string) harness.Server {
	t.Helper()
	t.Parallel()
	return harness.StartEmbedded(t, config+jetStreamBlock(t)+listener(mqttSettings))
}

// clean3, clean5, persistent3 and persistent5 return the CONNECT for a kind of session, in MQTT 3.1.1 or 5.
func clean3(id string) options      { return options{ID: id} }
func clean5(id string) options      { return options{ID: id, Version: 5} }
func persistent3(id string) options { return options{ID: id, Resume: true} }
func persistent5(id string) options {
	return with(options{ID: id, Version: 5, Resume: true}, harness.SessionExpiry.EncodeInt(3600))
}

// with adds properties to a CONNECT.
func with(o options, properties ...[]byte) options {
	o.Properties = append(slices.Concat(properties...), o.Properties...)
	return o
}

// as adds a user to a CONNECT. All users of these tests have the password "pw".
func as(user string, o options) options {
	o.User, o.Password = user, "pw"
	return o
}

func withWill(o options, will packet) options {
	o.Will = &will
	return o
}

var (
	connect      = harness.ConnectDevice
	userProperty = harness.UserProperty.EncodeStrings
)

func connectNATS(t *testing.T, srv harness.Server, user string) *nats.Conn {
	t.Helper()
	return harness.Connect(t, srv, nats.UserInfo(user, "pw"))
}

// natsMsg returns a message with headers, which are given as pairs of name and value.
func natsMsg(subject, data string, headers ...string) *nats.Msg {
	m := &nats.Msg{Subject: subject, Data: []byte(data), Header: nats.Header{}}
	for pair := range slices.Chunk(headers, 2) {
		m.Header.Add(pair[0], pair[1])
	}
	return m
}

func must[T any](v T, err error) T { return testutil.Must(v, err) }

// countReceived returns the number of unread messages that the server has sent to a subscription so far.
func countReceived(nc *nats.Conn, sub *nats.Subscription) int {
	must(0, nc.FlushTimeout(timeout))
	n, _, err := sub.Pending()
	return must(n, err)
}

// dial opens a socket to the MQTT listener.
func dial(t *testing.T, srv harness.Server) net.Conn {
	t.Helper()
	nc := must(net.Dial("tcp", harness.MQTTAddr(t, srv)))
	t.Cleanup(func() { _ = nc.Close() })
	_ = nc.SetReadDeadline(time.Now().Add(timeout))
	return nc
}

// expectConnack checks the code with which the server responds to o, in MQTT 3.1.1 and then in MQTT 5.
func expectConnack(t *testing.T, srv harness.Server, o options, code3, code5 byte) {
	t.Helper()
	for i, want := range []byte{code3, code5} {
		o.Version = byte(4 + i)
		c := must(harness.DialMQTT(harness.MQTTAddr(t, srv), o))
		t.Cleanup(func() { _ = c.Close() })
		check(t, fmt.Sprintf("CONNACK for %+v", o), c.Connack.Code, want)
	}
}

// check compares two values as they are printed.
func check(t *testing.T, what string, got, want any) {
	t.Helper()
	if g, w := fmt.Sprint(got), fmt.Sprint(want); g != w {
		t.Errorf("%s: got %.500q, want %.500q", what, g, w)
	}
}

// expectInAnyOrder is like Device.ExpectMessages, for messages whose order is not defined.
func expectInAnyOrder(t *testing.T, d *harness.Device, want ...string) {
	t.Helper()
	var got []string
	for range want {
		got = append(got, d.Next().Summary())
	}
	check(t, "messages", slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want)))
}

// member returns the value at a path such as "a.0.b" in a JSON document, or nil.
func member(document []byte, path string) (v any) {
	d := json.NewDecoder(bytes.NewReader(document))
	d.UseNumber()
	if d.Decode(&v) != nil {
		return nil
	}
	for key := range strings.SplitSeq(path, ".") {
		object, _ := v.(map[string]any)
		list, _ := v.([]any)
		v = object[key]
		if i, err := strconv.Atoi(key); err == nil && i < len(list) {
			v = list[i]
		}
	}
	return v
}

// checkJSON checks members of a JSON document, each given as "path=value".
func checkJSON(t *testing.T, document []byte, members ...string) {
	t.Helper()
	for _, m := range members {
		path, want, _ := strings.Cut(m, "=")
		check(t, fmt.Sprintf("%s in %.700s", path, document), member(document, path), want)
	}
}

func getPage(t *testing.T, srv harness.Server, path string) []byte {
	t.Helper()
	_, body := harness.Get(t, srv, path)
	return body
}

// callAPI sends a request to the JetStream API, which must succeed.
func callAPI(t *testing.T, nc *nats.Conn, endpoint, body string) []byte {
	t.Helper()
	response := harness.Request(t, nc, "$JS.API."+endpoint, body).Data
	if member(response, "error") != nil {
		t.Fatalf("%s: %s", endpoint, response)
	}
	return response
}

// awaitStreamState waits until a member of a stream's state has the given value.
func awaitStreamState(t *testing.T, nc *nats.Conn, stream, name string, want int) {
	t.Helper()
	harness.WaitUntil(t, fmt.Sprint(stream, " has ", name, " ", want), func() bool {
		return fmt.Sprint(member(harness.Request(t, nc, "$JS.API.STREAM.INFO."+stream, "").Data, "state."+name)) == fmt.Sprint(want)
	})
}

// loadStored returns the last message of a subject in a stream.
func loadStored(nc *nats.Conn, stream, subject string) *nats.RawStreamMsg {
	return must(must(nc.JetStream(nats.MaxWait(timeout))).GetLastMsg(stream, subject))
}

// awaitDrops waits until the ledger of the global account has exactly the given counts, such as "expired:1 mapping:2".
func awaitDrops(t *testing.T, srv harness.Server, want string) {
	t.Helper()
	var got map[string]any
	defer func() { t.Log("drops:", got) }()
	harness.WaitUntil(t, "the drops are "+want, func() bool {
		got, _ = member(getPage(t, srv, "/dropz?acc=$G"), "accounts.0.dropped").(map[string]any)
		return fmt.Sprint(got) == "map["+want+"]"
	})
}
