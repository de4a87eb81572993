package simulation

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/test/faults/outages"
)

// withWaitingPulls runs three servers with streams S0, S1 and so on, which the first one leads. Each stream has a pull
// that waits for one message. The scenario gets a client of the second server. Afterwards each pull must still be open.
func withWaitingPulls(t *testing.T, numStreams int, scenario func(w *world, nc *nats.Conn)) {
	w := simulate(t, newMaintenance(0).newPlan(), func(w *world) {
		nc := w.machines[1].process.Load().connect("app")
		defer nc.Close()
		pulls, err := nc.SubscribeSync("pull.*")
		for i := 0; i < numStreams && err == nil; i++ {
			err = openPull(nc, fmt.Sprint("S", i), w.machines[0].name)
		}
		if err != nil {
			t.Error(err)
			return
		}
		w.sleep(time.Second)
		scenario(w, nc)
		for i := range numStreams {
			_, err := nc.Request(fmt.Sprint("S", i, ".wanted"), []byte("text"), time.Second)
			m, pullErr := pulls.NextMsg(time.Second)
			if err := errors.Join(err, pullErr); err != nil || string(m.Data) != "text" {
				t.Errorf("the pull of S%d gets %+v, %v", i, m, err)
				return
			}
		}
	})
	if w.failure != nil {
		t.Error(w.failure)
	}
}

func openPull(nc *nats.Conn, stream, leader string) error {
	ask := func(subject, body string) error { return outages.Ask(nc, "$JS.API."+subject, []byte(body)) }
	err := errors.Join(
		ask("STREAM.CREATE."+stream, fmt.Sprintf(`{"name":%q,"subjects":["%[1]s.*"],"num_replicas":3}`, stream)),
		ask("CONSUMER.CREATE."+stream+".C",
			fmt.Sprintf(`{"stream_name":%q,"config":{"name":"C","filter_subject":"%[1]s.wanted","inactive_threshold":%d}}`, stream, time.Hour)),
	)
	_ = ask("STREAM.LEADER.STEPDOWN."+stream, fmt.Sprintf(`{"placement":{"preferred":%q}}`, leader)) // fails if that server leads already
	return errors.Join(err, nc.PublishRequest("$JS.API.CONSUMER.MSG.NEXT."+stream+".C", "pull."+stream, nil))
}

// A server stops with more streams than it transfers at a time. No pull is ended. [JC-122] [JC-127]
func TestStopHandsManyStreamsOver(t *testing.T) {
	withWaitingPulls(t, 150, func(w *world, _ *nats.Conn) {
		p, began := w.machines[0].process.Load(), time.Now()
		p.server.DrainAndShutdown()
		if time.Since(began) > time.Second {
			t.Errorf("the stop takes %v", time.Since(began))
		}
		p.die("now", nil)
	})
}

// A follower freezes just before a step-down, and still counts as online. The stream goes to the other, and hardly
// waits. [JC-127]
func TestStepDownPassesOverAFrozenServer(t *testing.T) {
	withWaitingPulls(t, 1, func(w *world, nc *nats.Conn) {
		w.freeze(w.machines[2], fault{lasts: 10 * time.Second})
		if err := nc.Publish("$JS.API.STREAM.LEADER.STEPDOWN.S0", nil); err != nil {
			t.Error(err)
		}
		for end := time.Now().Add(3 * time.Second); time.Now().Before(end); w.sleep(50 * time.Millisecond) {
			if _, err := nc.Request("S0.other", nil, 700*time.Millisecond); err != nil {
				t.Errorf("a publish: %v", err)
			}
		}
		m, err := nc.Request("$JS.API.STREAM.INFO.S0", nil, time.Second)
		if err != nil || !strings.Contains(string(m.Data), fmt.Sprintf(`"leader":%q`, w.machines[1].name)) {
			t.Errorf("the stream's info is %+v, %v", m, err)
		}
	})
}
