// Package paho_test runs Eclipse Paho's Go clients against the midge binary that MIDGE_TEST_BIN names. It is a module
// of its own, so that midge does not depend on those clients. "make interop" runs it.
package paho_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	paho5 "github.com/eclipse/paho.golang/paho"
	paho3 "github.com/eclipse/paho.mqtt.golang"
)

// timeout only catches hangs.
const timeout = 30 * time.Second

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func receive[T any](t *testing.T, ch <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-ch:
	case <-time.After(timeout):
		t.Fatal("timeout")
	}
	return v
}

// startServer returns the URLs at which a new server accepts MQTT over TCP and over WebSocket.
func startServer(t *testing.T) (tcp, webSocket string) {
	t.Helper()
	binary, dir := os.Getenv("MIDGE_TEST_BIN"), t.TempDir()
	if binary == "" {
		t.Fatal("set MIDGE_TEST_BIN to the absolute path of a midge binary")
	}
	config := filepath.Join(dir, "server.conf")
	check(t, os.WriteFile(config, fmt.Appendf(nil, `listen: "127.0.0.1:-1", ports_file_dir: %q
		jetstream { store_dir: %[1]q }
		websocket { listen: "127.0.0.1:-1", no_tls: true, handshake_timeout: "20s" }
		mqtt { listen: "127.0.0.1:-1", js_api_timeout: "20s", authorization { timeout: 20 } }`, dir), 0o600))
	cmd := exec.CommandContext(t.Context(), binary, "-c", config)
	cmd.Stderr = t.Output()
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the context has killed the server
	for start := time.Now(); time.Since(start) < timeout; time.Sleep(5 * time.Millisecond) {
		files, err := filepath.Glob(filepath.Join(dir, "*.ports"))
		check(t, err)
		for _, file := range files {
			var ports struct{ MQTT, WebSocket []string }
			if data, err := os.ReadFile(file); err == nil && json.Unmarshal(data, &ports) == nil {
				return ports.MQTT[0], ports.WebSocket[0] + "/mqtt"
			}
		}
	}
	t.Fatal("the server has not written its ports file")
	return "", ""
}

func wait(t *testing.T, token paho3.Token) {
	t.Helper()
	receive(t, token.Done())
	check(t, token.Error())
}

// A persistent session gets stored, retained and live messages.
func TestMQTT3(t *testing.T) {
	tcp, webSocket := startServer(t)
	for name, c := range map[string]struct {
		url   string
		level uint
	}{"3.1": {tcp, 3}, "3.1.1": {tcp, 4}, "WebSocket": {webSocket, 4}} {
		t.Run(name, func(t *testing.T) {
			received := make(chan string, 10)
			connect := func(id string) paho3.Client {
				o := paho3.NewClientOptions().AddBroker(c.url).SetProtocolVersion(c.level).SetClientID(name + id).SetCleanSession(false).SetAutoReconnect(false)
				client := paho3.NewClient(o.SetDefaultPublishHandler(func(_ paho3.Client, m paho3.Message) {
					received <- fmt.Sprintf("%s %s %d %v", m.Topic(), m.Payload(), m.Qos(), m.Retained())
				}))
				wait(t, client.Connect())
				t.Cleanup(func() { client.Disconnect(0) })
				return client
			}
			topic := name + "/living room"
			expect := func(want string) {
				t.Helper()
				if got := receive(t, received); got != topic+" "+want {
					t.Fatalf("got %q, want %q", got, want)
				}
			}
			pub, sub := connect("pub"), connect("sub")
			wait(t, sub.Subscribe(name+"/#", 2, nil))
			sub.Disconnect(uint(timeout.Milliseconds()))
			wait(t, pub.Publish(topic, 2, true, "stored"))
			sub = connect("sub")
			expect("stored 2 false")
			wait(t, sub.Subscribe(name+"/#", 2, nil))
			expect("stored 2 true")
			for qos := range byte(3) {
				wait(t, pub.Publish(topic, qos, false, "live"))
				expect(fmt.Sprint("live ", qos, " false"))
			}
		})
	}
}

// A member of a shared subscription responds to the requests of a persistent session.
func TestMQTT5(t *testing.T) {
	tcp, _ := startServer(t)
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()
	subscribe := func(filter string, sessionExpiry uint32) (*paho5.Client, <-chan *paho5.Publish) {
		nc, err := net.Dial("tcp", strings.TrimPrefix(tcp, "mqtt://"))
		check(t, err)
		t.Cleanup(func() { _ = nc.Close() })
		c, received := paho5.NewClient(paho5.ClientConfig{Conn: nc, PacketTimeout: timeout}), make(chan *paho5.Publish, 10)
		c.AddOnPublishReceived(func(r paho5.PublishReceived) (bool, error) {
			received <- r.Packet
			return true, nil
		})
		_, err = c.Connect(ctx, &paho5.Connect{CleanStart: true, KeepAlive: 60, Properties: &paho5.ConnectProperties{SessionExpiryInterval: &sessionExpiry}})
		check(t, err)
		_, err = c.Subscribe(ctx, &paho5.Subscribe{Subscriptions: []paho5.SubscribeOptions{{Topic: filter, QoS: 2}}})
		check(t, err)
		return c, received
	}
	service, requests := subscribe("$share/workers/echo", 0)
	device, responses := subscribe("responses/+", 60)
	for qos := range byte(3) {
		sent := &paho5.PublishProperties{
			ResponseTopic: "responses/1", CorrelationData: []byte{0, qos}, ContentType: "text/plain",
			User: paho5.UserProperties{{Key: "b", Value: "1"}, {Key: "a b", Value: ""}, {Key: "b", Value: "2"}},
		}
		_, err := device.Publish(ctx, &paho5.Publish{Topic: "echo", QoS: qos, Payload: []byte("x"), Properties: sent})
		check(t, err)
		r := receive(t, requests)
		_, err = service.Publish(ctx, &paho5.Publish{Topic: r.Properties.ResponseTopic, QoS: qos, Payload: r.Payload, Properties: r.Properties})
		check(t, err)
		if got := receive(t, responses); got.QoS != qos || string(got.Payload) != "x" || fmt.Sprint(*got.Properties) != fmt.Sprint(*sent) {
			t.Errorf("got %v, want QoS %d and %+v", got, qos, sent)
		}
	}
}
