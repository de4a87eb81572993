package security_test

import (
	"encoding/base64"
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// Watches and traces show no payload and no redacted header in any spelling. [D-12]
func TestWatches(t *testing.T) {
	runBesideBystander(t, mqttListener+redaction, func(t *testing.T, s *system) {
		nc, _ := s.connect(t, 0, "app")
		receiver, _ := s.connect(t, 1, "app")
		d, sub := s.device(t, 0, clean("d")), harness.Subscribe(t, receiver, "secret.watched")
		s.awaitInterest(t, 0, 1)
		admin, _ := s.connect(t, 0, "sys")
		results := harness.Subscribe(t, admin, "$SYS.TRACE.WATCH.w")
		watch := fmt.Sprintf("$SYS.REQ.SERVER.%s.WATCH", admin.ConnectedServerId())
		encode := base64.RawURLEncoding.EncodeToString
		traced := func(name, value string) {
			// The traces go to a subject that the bystander may read.
			header := nats.Header{name: {value}, "Nats-Trace-Dest": {"traces"}}
			harness.PublishMsg(t, nc, &nats.Msg{Subject: sub.Subject, Header: header, Data: []byte(secret(0))})
		}
		for _, publish := range []func(){
			func() { traced("Authorization", secret(1)) },
			func() { traced("Nmqtt-Prop", encode([]byte("authorization"))+"."+encode([]byte(secret(2)))) },
			// The server wraps a value that ends with a space.
			func() {
				d.Publish("secret/watched", secret(0), 1, harness.UserProperty.EncodeStrings("Authorization", secret(3)+" "))
			},
		} {
			harness.Request(t, admin, watch, `{"id":"w","account":"APP","subject":"secret.watched","rate":100}`) // renews the lease
			publish()
			expectEqual(t, "message", string(harness.Next(t, sub).Data), secret(0))
			if result := string(harness.Next(t, results).Data); harness.HasCanary(result) {
				t.Errorf("a result has the canary: %.600s", result)
			}
		}
		if s.audience != nil {
			s.audience.AwaitSeen(t, "traces")
		}
		s.settle(t)
		harness.ExpectNothing(t, receiver, sub)
	})
}
