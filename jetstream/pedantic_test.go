package jetstream

import (
	"testing"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// A pedantic request is refused unless its mirror_direct equals the origin's allow_direct. [J-107]
func TestPedanticMirrorDirect(t *testing.T) {
	for _, allowed := range []bool{false, true} {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "allow_direct": allowed}))
		for _, action := range []string{"CREATE", "UPDATE"} {
			config := streamConfig{"name": "M", "mirror": map[string]any{"name": "S"}, "mirror_direct": !allowed, "pedantic": true}
			if err := b.requestAPI("STREAM."+action+".M", config, nil); apiErrorCode(err) != 10157 {
				t.Errorf("%s with allow_direct %v: %v", action, allowed, err)
			}
			config["mirror_direct"] = allowed
			must(t, b.requestAPI("STREAM."+action+".M", config, nil))
		}
	}
}

// A pedantic request must state the settings that the flow_control ack policy implies. [J-107]
func TestPedanticFlowControlAckPolicy(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S"}))
	config := map[string]any{"durable_name": "C", "ack_policy": "flow_control", "deliver_subject": "to"}
	expect := func(code uint16) {
		t.Helper()
		if err := b.requestAPI("CONSUMER.CREATE.S.C", map[string]any{"stream_name": "S", "config": config, "pedantic": true}, nil); apiErrorCode(err) != code {
			t.Errorf("%v: %v, want code %d", config, err, code)
		}
	}
	expect(10219)
	config["flow_control"] = true
	expect(10052)
	config["idle_heartbeat"] = 1_000_000_000
	expect(0)
}
