package server_test

// This file tests wills that have to wait for storage.

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The wills that a full account refuses are stored once there is space, unless their devices are back.
func TestRetainedWillWaitsForStorage(t *testing.T) {
	t.Parallel()
	for name, links := range map[string]string{"alone": "", "with links": hubListener} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := harness.StartEmbedded(t, links+"\n"+accountWithLimits("max_file: 16KB")+jetStreamBlock(t)+listener(""))
			nc, pub := harness.Connect(t, srv), connect(t, srv, clean5("pub"))
			log := newLiveStatusLog(t, srv, clean5("live"))
			stored := newStatusLog(t, srv, clean5("stored"))
			lost := announcers("lost")[0]
			back := announcers("back")[0]
			conns := []*harness.Device{lost.connect(t, srv), back.connect(t, srv)}
			connect(t, srv, persistent5("away")).Subscribe("a", 1).Disconnect()
			for _, size := range []int{2000, 200, 1} {
				for code := byte(0); code == 0; {
					code = pub.TryPublish(packet{Topic: "a", Payload: strings.Repeat("x", size), QoS: 1}).Code
				}
			}
			for i, a := range []announcer{lost, back} {
				conns[i].CloseAbruptly()
				check(t, a.will.Topic, log.await(a.will.Topic, 2), "[online offline]")
			}
			connect(t, srv, back.options)
			expectStatus(t, srv, []announcer{lost, back}, "online")
			connect(t, srv, clean5("away"))
			harness.WaitUntil(t, "the will is retained", func() bool {
				return string(loadStored(nc, "$MQTT_rmsgs", "$MQTT.rmsgs.status."+lost.ID).Data) == "offline"
			})
			check(t, "with QoS 1", stored.await(lost.will.Topic, 2), "[online offline]")
			expectStatus(t, srv, []announcer{back}, "online")
		})
	}
}
