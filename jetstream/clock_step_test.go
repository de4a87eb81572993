package jetstream

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// clockBench is a bench in a bubble whose wall clock can be set.
type clockBench struct {
	*bench
	t     *testing.T
	disk  *vfs.Mem
	ahead atomic.Int64
}

func runOnClockBench(t *testing.T, name string, test func(b *clockBench)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			b := &clockBench{t: t, disk: vfs.NewMem()}
			b.start()
			test(b)
		})
	})
}

func (b *clockBench) start() {
	b.bench = startBench(b.t, b.disk, func(o *Options) {
		o.WallClock = func(t time.Time) int64 { return t.UnixNano() + b.ahead.Load() }
	})
}

func (b *clockBench) setClock(ahead time.Duration) { b.ahead.Store(int64(ahead)) }

// restart restarts the server with a clock that is ahead by the given duration.
func (b *clockBench) restart(ahead time.Duration, isKilled bool) {
	synctest.Wait()
	if isKilled {
		b.disk = b.disk.Kill()
	}
	b.stop()
	b.setClock(ahead)
	b.start()
}

func (b *clockBench) wait(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (b *clockBench) publish(subject string, header ...string) pubAck {
	b.t.Helper()
	ack, err := b.put(subject, "x", header...)
	must(b.t, err)
	return ack
}

// expect checks for which of the subjects the stream S has a message.
func (b *clockBench) expect(when string, want map[string]bool) {
	b.t.Helper()
	for subject, isWanted := range want {
		if has := b.requestAPI("STREAM.MSG.GET.S", map[string]any{"last_by_subj": subject}, nil) == nil; has != isWanted {
			b.t.Errorf("%s: has a message on %s: %v", when, subject, has)
		}
	}
}

// expectDeliveries checks how many messages the consumer C of S has to deliver.
func (b *clockBench) expectDeliveries(when string, want int) []message {
	b.t.Helper()
	got, err := b.fetch("S", "C", 10)
	must(b.t, err)
	if len(got) != want {
		b.t.Fatalf("%s: %d deliveries, want %d", when, len(got), want)
	}
	return got
}

// Waits keep their lengths through a step in either direction. [J-170]
func TestWaitsIgnoreClockStep(t *testing.T) {
	for _, step := range []time.Duration{2 * time.Hour, -2 * time.Hour} {
		runOnClockBench(t, fmt.Sprint(step), func(b *clockBench) {
			must(b.t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s.*"}, "duplicate_window": time.Minute, "allow_msg_schedules": true}))
			must(b.t, b.createConsumer("S", map[string]any{
				"durable_name": "C", "ack_policy": "explicit", "ack_wait": time.Minute, "inactive_threshold": time.Hour, "filter_subject": "s.job",
			}))
			b.publish("s.job", "Nats-Msg-Id", "id")
			b.publish("s.job")
			b.publish("s.plan", "Nats-Schedule", "@every 1m", "Nats-Schedule-Target", "s.run")
			b.send(b.expectDeliveries("at first", 2)[1].reply, "", "", []byte(`-NAK {"delay":90000000000}`))
			b.wait(30 * time.Second)
			b.setClock(step)

			b.wait(29 * time.Second)
			b.expectDeliveries("within the ack wait", 0)
			b.expect("within the interval", map[string]bool{"s.run": false})
			if !b.publish("s.other", "Nats-Msg-Id", "id").Duplicate {
				b.t.Error("an id is forgotten within the window")
			}
			b.wait(2 * time.Second)
			b.expectDeliveries("after the ack wait", 1)
			b.expect("after the interval", map[string]bool{"s.run": true})
			if b.publish("s.other", "Nats-Msg-Id", "id").Duplicate {
				b.t.Error("an id is known after the window")
			}
			b.wait(30 * time.Second)
			b.expectDeliveries("after the delay", 1)

			b.wait(time.Hour - time.Second)
			_, err := b.consumerInfo("S", "C")
			must(b.t, err)
			b.wait(3 * time.Second)
			if _, err := b.consumerInfo("S", "C"); err == nil {
				b.t.Error("the consumer outlives its inactive threshold")
			}
		})
	}
}

// What names a moment follows the wall clock, also in a stream to which nothing else happens. [J-170]
func TestMomentsFollowClockStep(t *testing.T) {
	runOnClockBench(t, "forward and back", func(b *clockBench) {
		moment := time.Now().Add(time.Hour)
		must(b.t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s.*"}, "allow_msg_schedules": true}))
		must(b.t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "none", "pause_until": moment, "filter_subject": "s.run"}))
		b.publish("s.plan", "Nats-Schedule", "@at "+moment.Format(time.RFC3339), "Nats-Schedule-Target", "s.run")
		pull := func() *inbox { return b.request(api.Prefix+api.PullPrefix+"S.C", "", []byte(`{"batch":1}`)) }
		expectDelivered := func(when string, want uint64) {
			info, err := b.consumerInfo("S", "C")
			must(b.t, err)
			if info.Delivered.Consumer != want {
				b.t.Errorf("%s: %d deliveries, want %d", when, info.Delivered.Consumer, want)
			}
		}
		defer pull().close()
		b.wait(time.Second)
		b.setClock(2 * time.Hour)
		b.wait(2 * time.Second)
		expectDelivered("after the moment", 1)

		b.setClock(0)
		b.publish("s.run")
		defer pull().close()
		b.wait(time.Minute)
		expectDelivered("before the moment", 1)
		b.wait(time.Hour)
		expectDelivered("after the moment has come again", 2)
	})
}

// A clock that is set back delays no expiry. [J-171]
func TestExpiryAfterClockSetBack(t *testing.T) {
	for _, storage := range []string{"file", "memory"} {
		runOnClockBench(t, storage, func(b *clockBench) {
			must(b.t,
				b.createStream(streamConfig{"name": "S", "subjects": []string{"s.*"}, "storage": storage, "max_age": 2 * time.Minute, "allow_msg_ttl": true}))
			b.publish("s.never", "Nats-TTL", "never")
			b.publish("s.old")
			b.publish("s.lock", "Nats-TTL", "1m")
			b.wait(30 * time.Second)
			b.setClock(-24 * time.Hour)
			b.publish("s.new")
			b.wait(29 * time.Second)
			b.expect("within the TTL", map[string]bool{"s.lock": true})
			b.wait(2 * time.Second)
			b.expect("after the TTL", map[string]bool{"s.lock": false})
			b.wait(58 * time.Second)
			b.expect("within max_age", map[string]bool{"s.old": true})
			b.wait(2 * time.Second)
			b.expect("after max_age", map[string]bool{"s.old": false, "s.new": true})
			b.wait(30 * time.Second)
			b.expect("at the end", map[string]bool{"s.new": false, "s.never": true})
		})
	}
}

// The TTLs of many removed messages do not delay the expiry of one that comes after them. [J-97]
func TestExpiryAfterManyRemovedTTLs(t *testing.T) {
	runOnClockBench(t, "memory", func(b *clockBench) {
		must(b.t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s.*"}, "storage": "memory", "allow_msg_ttl": true, "allow_rollup_hdrs": true}))
		for range 20_000 {
			b.publish("s.old", "Nats-TTL", "1m")
		}
		b.publish("s.lock", "Nats-TTL", "1m")
		b.publish("s.old", "Nats-Rollup", "sub")
		b.wait(time.Minute - time.Second)
		b.expect("within the TTL", map[string]bool{"s.lock": true})
		b.wait(time.Second + 20*time.Millisecond)
		b.expect("after the TTL", map[string]bool{"s.lock": false})
	})
}

// What was stored with a clock that was ahead holds up nothing after a restart with the right time. [J-171]
func TestRestartAfterClockWasAhead(t *testing.T) {
	for _, isKilled := range []bool{false, true} {
		runOnClockBench(t, fmt.Sprint("killed ", isKilled), func(b *clockBench) {
			b.setClock(48 * time.Hour)
			must(b.t, b.createStream(streamConfig{
				"name": "S", "subjects": []string{"s.*"}, "max_age": 10 * time.Minute, "duplicate_window": time.Minute,
				"allow_msg_ttl": true, "allow_msg_schedules": true,
			}))
			must(b.t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit", "ack_wait": time.Minute, "filter_subject": "s.job"}))
			b.publish("s.job", "Nats-Msg-Id", "id")
			b.publish("s.job")
			b.publish("s.lock", "Nats-TTL", "1m")
			b.publish("s.plan1", "Nats-Schedule", "@every 1m", "Nats-Schedule-Target", "s.every")
			b.publish("s.plan2", "Nats-Schedule", "0 * * * * *", "Nats-Schedule-Target", "s.cron")
			b.publish("s.plan3", "Nats-Schedule", "@at "+time.Now().Add(time.Minute).Format(time.RFC3339), "Nats-Schedule-Target", "s.at")
			nak := b.request(b.expectDeliveries("at first", 2)[1].reply, "", []byte(`-NAK {"delay":180000000000}`))
			_, err := nak.next()
			must(b.t, err)
			nak.close()
			b.restart(0, isKilled)

			b.publish("s.new")
			b.wait(59 * time.Second)
			b.expect("within a minute", map[string]bool{"s.lock": true, "s.every": false, "s.cron": false, "s.at": false})
			b.expectDeliveries("within the ack wait", 0)
			b.wait(2 * time.Second)
			b.expect("after a minute", map[string]bool{"s.lock": false, "s.every": true, "s.cron": true, "s.at": true})
			b.send(b.expectDeliveries("after the ack wait", 1)[0].reply, "", "", nil)
			if b.publish("s.other", "Nats-Msg-Id", "id").Duplicate {
				b.t.Error("an id is known after the window")
			}

			// Another restart neither shortens the delay, nor lets the first messages hold up the later ones.
			b.wait(time.Second)
			b.restart(0, isKilled)
			b.wait(time.Minute + 57*time.Second)
			b.expectDeliveries("within the delay", 0)
			b.wait(2 * time.Second)
			b.expectDeliveries("after the delay", 1)
			b.wait(7 * time.Minute)
			b.expect("after max_age", map[string]bool{"s.new": false, "s.job": true})
			b.wait(time.Minute + 2*time.Second)
			b.expect("max_age after the last restart", map[string]bool{"s.job": false})
		})
	}
}

// A server that starts with a clock far in the past removes nothing early, also when that clock is corrected. [J-171]
func TestStartWithClockBehindRemovesNothing(t *testing.T) {
	runOnClockBench(t, "ten years", func(b *clockBench) {
		must(b.t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s.*"}, "max_age": time.Hour, "allow_msg_ttl": true}))
		b.publish("s.old")
		b.publish("s.lock", "Nats-TTL", "30m")
		b.restart(-10*365*24*time.Hour, false)
		b.publish("s.early")
		b.wait(time.Minute)
		b.setClock(0)
		b.wait(time.Minute)
		b.expect("after the correction", map[string]bool{"s.old": true, "s.lock": true})
		b.restart(0, false)
		b.wait(time.Minute)
		b.expect("after a restart", map[string]bool{"s.old": true, "s.lock": true})
	})
}

// A daily job does not run again because the clock returns to before its time. [J-171]
func TestCronFiresOnceAfterClockSetBack(t *testing.T) {
	runOnClockBench(t, "an hour", func(b *clockBench) {
		must(b.t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s.*"}, "allow_msg_schedules": true}))
		b.publish("s.plan", "Nats-Schedule", "0 10 0 * * *", "Nats-Schedule-Target", "s.run")
		b.wait(11 * time.Minute)
		b.setClock(-time.Hour)
		b.wait(2 * time.Hour)
		if info, err := b.streamInfo("S"); err != nil || info.State.Messages != 2 {
			b.t.Errorf("want the schedule and one message: %+v, %v", info.State, err)
		}
	})
}

// A read up to a time sees the messages that follow one from the future. [J-171]
func TestReadUpToTimePassesFutureMessage(t *testing.T) {
	for _, storage := range []string{"file", "memory"} {
		runOnClockBench(t, storage, func(b *clockBench) {
			must(b.t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s.*"}, "storage": storage, "allow_direct": true}))
			b.setClock(time.Hour)
			b.publish("s.a")
			b.setClock(0)
			for _, payload := range []string{"before", "after"} {
				_, err := b.put("s.a", payload)
				must(b.t, err)
				b.wait(time.Minute)
			}
			upTo := time.Now().Add(-90 * time.Second).Format(time.RFC3339)
			in := b.request(api.Prefix+"DIRECT.GET.S", "", fmt.Appendf(nil, `{"multi_last":["s.a"],"up_to_time":%q}`, upTo))
			defer in.close()
			if m, err := in.next(); err != nil || m.payload != "before" {
				b.t.Errorf("got %+v, %v", m, err)
			}
		})
	}
}

// A mirror keeps timestamps from the future, but its messages expire. A replay does not wait for such a timestamp.
// [J-171]
func TestCopiesAndReplayOfFutureMessages(t *testing.T) {
	runOnClockBench(t, "a day ahead", func(b *clockBench) {
		must(b.t, b.createStream(streamConfig{"name": "O", "subjects": []string{"o.*"}, "allow_msg_ttl": true}))
		b.publish("o.first")
		b.setClock(24 * time.Hour)
		b.publish("o.lock", "Nats-TTL", "1m")
		b.publish("o.old")
		b.setClock(0)
		must(b.t, b.createStream(streamConfig{"name": "S", "mirror": map[string]any{"name": "O"}, "max_age": 2 * time.Minute, "allow_msg_ttl": true}))
		b.wait(time.Second)
		must(b.t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "none", "replay_policy": "original"}))
		b.expectDeliveries("in a replay", 3)
		b.wait(time.Minute)
		b.expect("after the TTL", map[string]bool{"o.lock": false, "o.old": true})
		b.wait(time.Minute)
		b.expect("after max_age", map[string]bool{"o.old": false})
	})
}

// explain returns what the server says about the stream S and its only consumer.
func (b *clockBench) explain() (api.ConsumerSummary, []api.Note) {
	b.t.Helper()
	var r api.StreamExplainResponse
	must(b.t, b.requestAPI("STREAM.EXPLAIN.S", nil, &r))
	return r.Consumers[0], r.Notes
}

// A time from the future does not hide a consumer without a client, and the alarm stays when the clock gets there.
// [K-4] [I-16]
func TestStuckConsumerIsReportedAfterStepBack(t *testing.T) {
	const step = 20 * time.Minute
	publish := func(b *clockBench) { b.publish("s") }
	create := func(b *clockBench) { must(b.t, b.createConsumer("S", map[string]any{"durable_name": "C"})) }
	stepBack := func(b *clockBench) { b.setClock(-step) }
	restart := func(b *clockBench) { b.restart(-step, false) }
	idle := func(b *clockBench) { b.wait(time.Hour) }
	for name, steps := range map[string][]func(*clockBench){
		"both from the future":       {create, publish, stepBack},
		"consumer from the future":   {create, stepBack, publish},
		"message from the future":    {publish, stepBack, create},
		"restart":                    {create, publish, restart},
		"restart of a long-idle one": {create, idle, publish, restart},
	} {
		runOnClockBench(t, name, func(b *clockBench) {
			must(b.t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s"}}))
			for _, step := range steps {
				step(b)
			}
			b.wait(time.Second)
			for waited := time.Duration(0); waited < 2*step; waited += time.Minute {
				want := api.CauseNoClient
				if waited < 5*time.Minute {
					want = api.CauseHealthy
				}
				// For a minute after a restart or a step of the clock, a refusal of its pulls would not be known.
				if c, _ := b.explain(); c.Cause != want && (waited > 0 || c.Cause != api.CauseUnknown) {
					b.t.Fatalf("after %v: %s, want %s: %s", waited, c.Cause, want, c.Text)
				}
				b.wait(time.Minute)
			}
		})
	}
}

// A removal and a refusal are problems for as long as without a step. [J-170] [I-15]
func TestProblemsAgeThroughClockSteps(t *testing.T) {
	for _, step := range []time.Duration{time.Hour, -time.Hour} {
		for discard, lasts := range map[string]time.Duration{"old": time.Minute, "new": 5 * time.Minute} {
			runOnClockBench(t, fmt.Sprint(step, ",discard ", discard), func(b *clockBench) {
				must(b.t, b.createStream(streamConfig{"name": "S", "subjects": []string{"s"}, "max_msgs": 1, "discard": discard}))
				must(b.t, b.createConsumer("S", map[string]any{"durable_name": "C"}))
				b.publish("s")
				if _, err := b.put("s", "x"); (err != nil) != (discard == "new") {
					b.t.Fatalf("the second publish: %v", err)
				}
				b.setClock(step)
				for _, want := range []bool{true, false} {
					b.wait(lasts * 2 / 3)
					if c, notes := b.explain(); api.HasProblem(append(notes, c.Notes...)) != want {
						b.t.Fatalf("want a problem: %v, got %+v and %+v", want, notes, c.Notes)
					}
				}
			})
		}
	}
}
