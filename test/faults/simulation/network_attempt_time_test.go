package simulation

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/api"
)

// With max_deliver, each delivery is replicated before it is sent. That is no time of the client. [I-90]
func TestAttemptsLeaveOutReplication(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const roundTrip, workTime = 100 * time.Millisecond, 5 * time.Millisecond
		n := newCluster(t).nodes[0]
		n.createStream("S", object{"subjects": []string{"a"}})
		n.callAPI("CONSUMER.CREATE.S.c", object{"stream_name": "S", "config": object{"durable_name": "c", "ack_policy": "explicit", "max_deliver": 5}})
		n.limitLinks(0, roundTrip)
		n.publish("a", 1, 1)
		nc := n.connect()
		for _, answer := range []string{"-NAK", "+ACK"} {
			m := testutil.Must(ask(nc, api.Prefix+api.PullPrefix+"S.c", "1"))
			<-time.After(workTime)
			testutil.Must(ask(nc, m.Reply, answer))
		}
		attempts := findAttempts(t, nc)
		if len(attempts) != 2 || attempts[0].Duration != workTime || attempts[1].Duration != workTime {
			t.Errorf("want two attempts of %v, got %+v", workTime, attempts)
		}
	})
}

func findAttempts(t *testing.T, nc *nats.Conn) []api.Attempt {
	var found api.FindResponse
	if err := json.Unmarshal(testutil.Must(ask(nc, api.Prefix+"STREAM.FIND.S", `{"seq":1}`)).Data, &found); err != nil {
		t.Fatal(err)
	}
	return found.Messages[0].Consumers[0].Attempts
}
