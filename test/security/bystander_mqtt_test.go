package security_test

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// runMQTT is like run, and adds a hub with a leafnode that keeps the state of its devices there.
func runMQTT(t *testing.T, scenario func(t *testing.T, s *system)) {
	runBesideBystander(t, mqttListener, scenario, topology{"leafnode", startHubAndLeafnode, true})
}

func startHubAndLeafnode(t *testing.T, config string) *system {
	hub := harness.Start(t, config+fmt.Sprintf(`server_name: hub, jetstream { domain: hub, store_dir: %q, sync_interval: "1m" }
		leafnodes { listen: "127.0.0.1:-1" }`, t.TempDir()))
	leaf := harness.Start(t, strings.Replace(config, "mqtt {", "mqtt { js_domain: hub,", 1)+fmt.Sprintf(`server_name: leaf
		leafnodes { remotes: [{ url: "nats://app:app@%s", account: APP }] }`, hub.LeafAddr()))
	return &system{servers: []harness.Server{hub, leaf}}
}

// clean returns the CONNECT of an MQTT 5 device in the account APP.
func clean(id string) harness.MQTTOptions {
	return harness.MQTTOptions{Version: 5, ID: id, User: "app", Password: "app"}
}

// persistent is like clean, for a session that outlives its connection.
func persistent(id string) harness.MQTTOptions {
	o := clean(id)
	o.Resume, o.Properties = true, harness.SessionExpiry.EncodeInt(3600)
	return o
}

func (s *system) device(t *testing.T, i int, o harness.MQTTOptions) *harness.Device {
	t.Helper()
	return harness.ConnectDevice(t, s.server(i), o)
}

// awaitInterest waits until the subscriptions on server to have reached server from.
func (s *system) awaitInterest(t *testing.T, from, to int) {
	t.Helper()
	publisher, _ := s.connect(t, from, "app")
	subscriber, _ := s.connect(t, to, "app")
	harness.AwaitDelivery(t, publisher, subscriber, nats.NewInbox())
}

// expectOnly checks that the device has no message waiting. A message of the publisher goes through the streams behind
// anything that the bystander may have got stored.
func expectOnly(t *testing.T, s *system, publisher *harness.Device, devices ...*harness.Device) {
	t.Helper()
	s.settle(t)
	publisher.Publish("secret/end", "end", 1)
	for _, d := range devices {
		d.ExpectMessages("secret/end end q1")
		d.ExpectNothing()
	}
}

// Each message of QoS 1 and 2 is acknowledged and arrives once, between every kind of session.
func TestMQTTQoS(t *testing.T) {
	runMQTT(t, func(t *testing.T, s *system) {
		stored, live := s.device(t, 0, persistent("stored")).Subscribe("secret/#", 2), s.device(t, 0, clean("live")).Subscribe("secret/#", 2)
		s.awaitInterest(t, 1, 0)
		old := harness.MQTTOptions{ID: "old", Resume: true, User: "app", Password: "app"}
		for _, o := range []harness.MQTTOptions{clean("clean"), persistent("persistent"), old} {
			publisher := s.device(t, 1, o)
			for i := range 10 {
				qos := byte(1 + i%2)
				publisher.Publish("secret/a", secret(i), qos)
				stored.ExpectMessages(fmt.Sprintf("secret/a %s q%d", secret(i), qos))
				live.ExpectMessages(fmt.Sprintf("secret/a %s q%d", secret(i), qos))
			}
			expectOnly(t, s, publisher, stored, live)
		}
	})
}

// A message that was replaced or removed does not come back, and the bystander retains none of its own.
func TestMQTTRetained(t *testing.T) {
	runMQTT(t, func(t *testing.T, s *system) {
		publisher := s.device(t, 0, clean("publisher"))
		publisher.PublishRetained("secret/kept", secret(1), 1)
		publisher.PublishRetained("secret/kept", secret(2), 1)
		publisher.PublishRetained("secret/removed", secret(3), 1)
		publisher.PublishRetained("secret/removed", "", 1)
		s.settle(t)
		publisher.PublishRetained("secret/last", secret(4), 1) // stored after anything that the bystander has sent
		s.awaitInterest(t, 0, 1)
		d := s.device(t, 1, clean("late")).Subscribe("secret/#", 1)
		d.ExpectMessages("secret/kept "+secret(2)+" q1 retained", "secret/last "+secret(4)+" q1 retained")
		s.awaitInterest(t, 0, 1)
		expectOnly(t, s, publisher, d)
	})
}

// A session keeps its messages while its device is away, although the bystander subscribes to the subjects of its
// consumers.
func TestMQTTSessions(t *testing.T) {
	runMQTT(t, func(t *testing.T, s *system) {
		publisher := s.device(t, 0, persistent("publisher"))
		d := s.device(t, 0, persistent("sleeper")).Subscribe("secret/#", 2)
		for i := range 3 {
			d.Disconnect()
			publisher.Publish("secret/a", secret(i), 2)
			s.settle(t)
			d = s.device(t, i+1, persistent("sleeper"))
			expectEqual(t, "Session Present", d.Connack.Present, true)
			d.ExpectMessages("secret/a " + secret(i) + " q2")
		}
		expectOnly(t, s, publisher, d)
	})
}

// Wills arrive once, with and without a delay.
func TestMQTTWills(t *testing.T) {
	runMQTT(t, func(t *testing.T, s *system) {
		heir := s.device(t, 0, persistent("heir")).Subscribe("secret/#", 1)
		for delay := range 2 {
			o := persistent(fmt.Sprint("mortal", delay))
			o.Will = &harness.MQTTPacket{
				Topic: "secret/will", Payload: secret(delay), QoS: 1, Retain: true, Properties: harness.WillDelay.EncodeInt(uint32(delay)),
			}
			d := s.device(t, 1, o)
			s.settle(t)
			d.CloseAbruptly()
			heir.ExpectMessages("secret/will " + secret(delay) + " q1")
		}
		expectOnly(t, s, heir, heir)
	})
}

// Only a device's own new connection ends the old one, and the new one stays.
func TestMQTTTakeover(t *testing.T) {
	runMQTT(t, func(t *testing.T, s *system) {
		d := s.device(t, 0, persistent("roamer")).Subscribe("secret/#", 1)
		for i := range 3 {
			next := s.device(t, i+1, persistent("roamer"))
			expectEqual(t, "DISCONNECT", d.AwaitClose(), 0x8E)
			d = next
			s.settle(t)
			d.Ping()
		}
		expectOnly(t, s, d, d)
	})
}

// NATS clients publish to devices and answer them, on subjects under $MQTT that stand for denied ones.
func TestMQTTWithNATSClients(t *testing.T) {
	runMQTT(t, func(t *testing.T, s *system) {
		d := s.device(t, 0, persistent("d")).Subscribe("secret/in/#", 1).Subscribe("secret/end", 1)
		nc, _ := s.connect(t, 1, "app")
		harness.Respond(t, nc, "secret.help", func(*nats.Msg) []byte { return []byte(secret(2)) })
		s.awaitInterest(t, 0, 1)
		s.awaitInterest(t, 1, 0)
		expectEqual(t, "response", string(harness.Request(t, nc, "$MQTT.pub.secret.in.a", secret(0)).Data), "{}")
		d.ExpectMessages("secret/in/a " + secret(0) + " q1")
		d.Publish("secret/help", secret(1), 0, harness.ResponseTopic.EncodeStrings("secret/in/response"), harness.CorrelationData.EncodeStrings(secret(3)))
		d.ExpectMessages("secret/in/response " + secret(2) + " q0")
		expectOnly(t, s, d, d)
	})
}

// A refused login shows its credentials nowhere, even if a bearer token is entered as the user name.
func TestMQTTRefusedLogins(t *testing.T) {
	claims := jwt.NewUserClaims(testutil.Must(testutil.Must(nkeys.CreateUser()).PublicKey()))
	claims.Audience, claims.BearerToken = harness.Canary, true // the first claim, so that a truncated token has it too
	token := testutil.Must(claims.Encode(testutil.Must(nkeys.CreateAccount())))
	runMQTT(t, func(t *testing.T, s *system) {
		for user, password := range map[string]string{"app": secret(0), token: "unused"} {
			nc := testutil.Must(net.Dial("tcp", harness.MQTTAddr(t, s.server(0))))
			d := harness.NewDevice(t, nc, harness.MQTTOptions{ID: "stranger", User: user, Password: password})
			expectEqual(t, "CONNACK", d.Connack.Code, 5)
			d.AwaitClose()
		}
		harness.WaitUntil(t, "both connections are listed as closed", func() bool {
			return len(harness.Connz(t, s.server(0), "state=closed&mqtt_client=stranger")) == 2
		})
	})
}

// A session outlives its server. The bystander joins with one line, without an entry in the configuration.
func TestMQTTServerStops(t *testing.T) {
	t.Parallel()
	s := startCluster(t, mqttListener)
	s.audience = harness.Bystander{Denied: []string{"secret.>"}}.Join(t, s.servers...)
	o := harness.MQTTOptions{ID: "d", Resume: true, Will: &harness.MQTTPacket{Topic: "secret/will", Payload: secret(0), QoS: 1}}
	s.device(t, 2, o).Subscribe("secret/#", 1)
	s.server(2).Stop(t)
	d := s.device(t, 1, o)
	expectEqual(t, "will", d.Next().Payload, secret(0))
	expectOnly(t, s, d, d)
}
