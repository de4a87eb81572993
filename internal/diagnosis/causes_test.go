package diagnosis

import (
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func ago(d time.Duration) time.Time { return now.Add(-d) }

// progress returns samples that are half a second apart, from pairs of arrived and finished messages.
func progress(counts ...int64) (list []Sample) {
	for i := 0; i < len(counts); i += 2 {
		list = append(list, Sample{ago(time.Duration(len(counts)-i-2) / 2 * SampleInterval), counts[i], counts[i+1]})
	}
	return list
}

// Evidence ages, and the ordinary life of a consumer raises no alarm. test/stuck brings about each cause. [I-10]
func TestThresholds(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(f *Facts)
		want   api.Cause
	}{
		{"a denied ack", func(f *Facts) { f.AckDrop = &Drop{At: ago(80 * time.Second), IsOutstanding: true} }, api.CauseAckDenied},
		{"an old denied ack", func(f *Facts) { f.AckDrop = &Drop{At: ago(100 * time.Second), IsOutstanding: true} }, api.CauseHealthy},
		{"acks after a denied one", func(f *Facts) { f.AckDrop, f.LastAck = &Drop{At: ago(6 * time.Second), IsOutstanding: true}, now }, api.CauseHealthy},
		{"acks after a message that is too large", func(f *Facts) {
			f.DeliveryDrop, f.LastAck = &Drop{At: ago(20 * time.Second), Reason: "link_limit", IsOutstanding: true}, now
		}, api.CauseDeliveryLost},
		{"a loss without acks", func(f *Facts) {
			f.Config.AckPolicy, f.DeliveryDrop = api.AckNone, &Drop{At: ago(20 * time.Second)}
		}, api.CauseDeliveryLost},
		{"deliveries after it", func(f *Facts) {
			f.Config.AckPolicy, f.DeliveryDrop, f.LastDelivery = api.AckNone, &Drop{At: ago(20 * time.Second)}, now
		}, api.CauseHealthy},
		{"one of several clients is refused", func(f *Facts) { f.Refusal = Refusal{At: ago(time.Second), Accepted: now, IsRecurring: true} }, api.CausePullRefused},
		{"it no longer is", func(f *Facts) { f.Refusal = Refusal{At: ago(3 * time.Second), Accepted: now, IsRecurring: true} }, api.CauseHealthy},
		{"a stranger may not pull", func(f *Facts) { f.Refusal = Refusal{At: now, Denial: &Drop{}} }, api.CauseHealthy},
		{"the rest of a byte budget", func(f *Facts) {
			f.Refusal, f.LastDelivery = Refusal{At: now, MessageBytes: 9, MaxBytes: 5}, ago(time.Millisecond)
		}, api.CauseHealthy},
		{"a pinned client has gone", func(f *Facts) { f.ArePullsHeld = true }, api.CausePullRefused},
		{"a long job", func(f *Facts) { f.Pulls, f.Unacked, f.IsWorkedOn, f.LastPull = 0, 1, true, ago(time.Hour) }, api.CauseHealthy},
		{"an MQTT device is away", func(f *Facts) { f.Stream, f.Config.DeliverSubject = "$MQTT_msgs", "x" }, api.CauseHealthy},
		{"one late ack", func(f *Facts) { f.Lateness = Lateness{Count: 1, At: now} }, api.CauseHealthy},
		{"timely acks after late ones", func(f *Facts) {
			f.Lateness = Lateness{Count: 9, At: ago(3 * time.Second), Took: time.Second, LastTimely: now}
		}, api.CauseHealthy},
		{"busy at the limit", func(f *Facts) { f.Unacked, f.LastAck = 10, ago(time.Millisecond) }, api.CauseHealthy},
		{"stalled at the limit", func(f *Facts) { f.Unacked, f.LastAck = 10, ago(time.Second) }, api.CauseMaxAckPending},
		{"a slow reader with a large window", func(f *Facts) {
			f.IsBound, f.FlowRequested, f.LastFlowResponseTime = true, ago(3*time.Second), 2*time.Second
		}, api.CauseHealthy},
		{"waiting for the next message", func(f *Facts) { f.StartSeq, f.StreamLastSeq = 8, 7 }, api.CauseHealthy},
		{"a growing lag", func(f *Facts) { f.Progress = progress(0, 0, 50, 10, 100, 20, 150, 30) }, api.CauseFallingBehind},
		{"a burst that is worked off", func(f *Facts) { f.Progress = progress(0, 0, 1000, 100, 1001, 200, 1002, 300) }, api.CauseHealthy},
		{"a burst after keeping up", func(f *Facts) { f.Progress = progress(0, 0, 10, 10, 20, 20, 1000, 30) }, api.CauseHealthy},
		{"the publishers have stopped", func(f *Facts) {
			f.Progress, f.LastArrival = progress(0, 0, 50, 10, 100, 20, 150, 30), ago(2*time.Second)
		}, api.CauseHealthy},
	} {
		f := &Facts{
			Stream: "S", Config: &api.ConsumerConfig{AckPolicy: api.AckExplicit, AckWait: 30 * time.Second}, Now: now,
			Waiting: 100, Pulls: 1, MaxAckPending: 10, LastArrival: now,
		}
		if c.change(f); Diagnose(f).Cause != c.want {
			t.Errorf("%s: want %s, got %+v", c.name, c.want, Diagnose(f))
		}
	}
}

func TestRulesFollowTheOrderOfTheCauses(t *testing.T) {
	all := api.Causes()
	if len(rules) != len(all)-2 {
		t.Fatalf("%d rules for %d causes", len(rules), len(all))
	}
	for i, r := range rules {
		if r.cause != all[i+1] {
			t.Errorf("rule %d is for %s, want %s", i, r.cause, all[i+1])
		}
	}
}

func TestStrangersTextIsQuoted(t *testing.T) {
	const nasty = "a\x1b[2J\nb"
	d := &Drop{At: now, IsOutstanding: true, Subject: nasty, Rule: nasty, Client: &api.ClientIdentity{Name: nasty, User: nasty, Server: nasty}}
	s := Diagnose(&Facts{Config: new(api.ConsumerConfig), Now: now, AckDrop: d})
	if s.Cause != api.CauseAckDenied || strings.ContainsAny(s.Text+s.Remedy, "\x1b\n") {
		t.Errorf("%+v", s)
	}
}
