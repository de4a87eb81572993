package server_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The protocol level of a bridge with MQTT 3.1.1.
const bridgeLevel = 0x84

//
func TestBridgeGetsNoEchoAndKeepsRetain(t *testing.T) {
	srv := startMQTT(t, "", "")
	pub := connect(t, srv, clean3("pub"))
	for _, resume := range []bool{false, true} {
		bridge := connect(t, srv, options{ID: "bridge", Version: bridgeLevel, Resume: resume}).Subscribe("site/#", 2)
		for qos := range byte(3) {
			bridge.Publish("site/up", "x", qos)
			pub.PublishRetained("site/down", "", qos)
			bridge.ExpectMessages(fmt.Sprint("site/down  q", qos, " retained"))
		}
		bridge.ExpectNothing()
		bridge.Subscribe("$share/g/jobs", 0).Publish("jobs", "x", 0)
		bridge.ExpectMessages("jobs x q0")
		bridge.Disconnect()
	}
	pub.PublishRetained("site/stored", "x", 1)
	bridge := connect(t, srv, options{ID: "bridge", Version: bridgeLevel, Resume: true})
	bridge.Publish("site/up", "x", 1)
	pub.Publish("site/last", "x", 1)
	bridge.ExpectMessages("site/stored x q1 retained", "site/last x q1")
}

//
func TestMosquittoBridge(t *testing.T) {
	t.Parallel()
	mosquitto := harness.RequireTool(t, "mosquitto")
	for name, setting := range map[string]string{"default": "", "3.1": "bridge_protocol_version mqttv31", "5": "bridge_protocol_version mqttv50"} {
		t.Run(name, func(t *testing.T) {
			srv := startMQTT(t, "", "")
			addr := harness.FreeAddr(t)
			file := filepath.Join(t.TempDir(), "mosquitto.conf")
			here := connect(t, srv, clean3("here")).Subscribe("$SYS/broker/connection/+/state", 1).Subscribe("site/up", 1)
			here.PublishRetained("site/old", "x", 1)
			host, port, _ := net.SplitHostPort(addr)
			must(0, os.WriteFile(file,
				fmt.Appendf(nil, "listener %s %s\nallow_anonymous true\nconnection midge\nremote_clientid bridge\naddress %s\ntopic site/# both 1\n%s\n",
					port, host, harness.MQTTAddr(t, srv), setting), 0o600))
			cmd := exec.CommandContext(t.Context(), mosquitto, "-c", file)
			must(0, cmd.Start())
			t.Cleanup(func() { _ = cmd.Wait() }) // it is killed when the test ends
			here.ExpectMessages("$SYS/broker/connection/bridge/state 1 q1")
			var nc net.Conn
			harness.WaitUntil(t, "Mosquitto listens", func() bool {
				nc, _ = net.Dial("tcp", addr)
				return nc != nil
			})
			there := harness.NewDevice(t, nc, clean3("there")).Subscribe("site/#", 1)
			check(t, "retained before the bridge", there.Next().Topic, "site/old")
			there.Publish("site/up", "x", 1)
			here.ExpectMessages("site/up x q1")
			here.PublishRetained("site/down", "x", 1)
			there.ExpectMessages("site/up x q1", "site/down x q1")
			there.Subscribe("site/down", 1).ExpectMessages("site/down x q1 retained")
			must(0, cmd.Process.Kill())
			here.ExpectMessages("$SYS/broker/connection/bridge/state 0 q1")
		})
	}
}
