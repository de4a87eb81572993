package diagnosis

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func ago(d time.Duration) time.Time { return now.Add(-d) }

// Evidence ages, and the ordinary life of a consumer raises no alarm. test/tracing brings about each cause.
// [I-10]
func TestThresholds(t *testing.T) {
	const long = DefaultStuckAfter + time.Second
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
			f.Config.AckPolicy = api.AckNone
			f.DeliveryDrop = &Drop{At: ago(20 * time.Second)}
			f.LastDelivery = now
		}, api.CauseHealthy},
		{
			"one of several clients is refused", func(f *Facts) { f.Refusal = Refusal{At: ago(time.Second), Accepted: now, IsRecurring: true} },
			api.CausePullRefused,
		},
		{"it no longer is", func(f *Facts) { f.Refusal = Refusal{At: ago(3 * time.Second), Accepted: now, IsRecurring: true} }, api.CauseHealthy},
		{"a stranger may not pull", func(f *Facts) { f.Refusal = Refusal{At: now, Denial: &Drop{}} }, api.CauseHealthy},
		{"the rest of a byte budget", func(f *Facts) {
			f.Refusal, f.LastDelivery = Refusal{At: now, MessageBytes: 9, MaxBytes: 5}, ago(time.Millisecond)
		}, api.CauseHealthy},
		{"a pinned client is between two pulls", func(f *Facts) { f.ArePullsHeld, f.Silence.Progress = true, time.Minute }, api.CauseHealthy},
		{"it has gone", func(f *Facts) { f.ArePullsHeld, f.Silence.Progress = true, long }, api.CausePullRefused},
		{"a long job", func(f *Facts) {
			f.Pulls = 0
			f.Unacked = 1
			f.IsWorkedOn = true
			f.Silence.Client = time.Hour
		}, api.CauseHealthy},
		{"an MQTT device is away", func(f *Facts) { f.Stream, f.Config.DeliverSubject = "$MQTT_msgs", "x" }, api.CauseHealthy},
		{"a stall", func(f *Facts) { f.Lateness = Lateness{Count: 99, Harmful: 1, Rounds: 1, At: now} }, api.CauseHealthy},
		{"two stalls", func(f *Facts) { f.Lateness = Lateness{Count: 99, Rounds: 2, At: now} }, api.CauseHealthy},
		{"late again and again", func(f *Facts) { f.Lateness = Lateness{Count: 3, Rounds: 3, At: now} }, api.CauseAckLate},
		{"some jobs are handled twice", func(f *Facts) {
			f.Lateness = Lateness{Count: 2, Harmful: 2, Rounds: 2, At: ago(time.Second), Took: time.Second, LastTimely: now}
		}, api.CauseAckLate},
		{"timely acks after late ones", func(f *Facts) {
			f.Lateness = Lateness{Count: 9, Harmful: 9, Rounds: 9, At: ago(3 * time.Second), Took: time.Second, LastTimely: now}
		}, api.CauseHealthy},
		{"busy at the limit", func(f *Facts) { f.Unacked, f.Silence.Progress = 10, time.Minute }, api.CauseHealthy},
		{"stalled at the limit", func(f *Facts) { f.Unacked, f.Silence.Progress = 10, long }, api.CauseMaxAckPending},
		{"within a long ack wait", func(f *Facts) {
			f.Unacked = 10
			f.Silence.Progress = long
			f.Config.AckWait = time.Hour
		}, api.CauseHealthy},
		{"waiting for the next message", func(f *Facts) { f.StartSeq, f.StreamLastSeq = 8, 7 }, api.CauseHealthy},
		{"between two pulls", func(f *Facts) { f.Pulls, f.Silence = 0, Silence{time.Minute, time.Minute} }, api.CauseHealthy},
		{"no more pulls", func(f *Facts) { f.Pulls, f.Silence = 0, Silence{long, long} }, api.CauseNoClient},
		{"a young message", func(f *Facts) {
			f.Pulls = 0
			f.Silence = Silence{long, long}
			f.Waited = time.Minute
		}, api.CauseHealthy},
		{"a nightly job", func(f *Facts) {
			f.Pulls = 0
			f.Silence = Silence{long, long}
			f.Config.Metadata = map[string]string{api.StuckAfterKey: "26h"}
		}, api.CauseHealthy},
		{"the client was closed", func(f *Facts) {
			f.Pulls = 0
			f.Silence.Client = 2 * time.Second
			f.WereClientsClosed = true
		}, api.CauseNoClient},
		{"a reader has finished", func(f *Facts) {
			f.Pulls = 0
			f.Silence = Silence{long, long}
			f.Unacked = 10
			f.IsLooping = true
			f.Config.InactiveThreshold = time.Hour
		}, api.CauseHealthy},
		{"delayed retries", func(f *Facts) {
			f.Repeated = 9
			f.Delayed = 9
			f.Unacked = 9
		}, api.CauseHealthy},
		{"one message was given up", func(f *Facts) { f.GivenUpInARow = 1 }, api.CauseHealthy},
		{"all are", func(f *Facts) { f.GivenUpInARow = 2 }, api.CauseRedelivering},
	} {
		f := &Facts{
			Stream: "S", Config: &api.ConsumerConfig{AckPolicy: api.AckExplicit, AckWait: 30 * time.Second}, Now: now,
			Waiting: 100, Waited: 2 * time.Hour, Pulls: 1, MaxAckPending: 10,
		}
		c.change(f)
		if Diagnose(f).Cause != c.want {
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

// People would copy the full stop along with the subject.
func TestNoFullStopFollowsASubject(t *testing.T) {
	stop := regexp.MustCompile(`(SUBJ|>)\.( |$)`)
	check := func(d api.Diagnosis) {
		if stop.MatchString(d.Text) || stop.MatchString(d.Remedy) {
			t.Errorf("%s\n%s", d.Text, d.Remedy)
		}
	}
	for _, d := range []Drop{{}, {IsAtLink: true}, {Reason: "no_interest"}, {Reason: "no_interest", IsForeign: true}, {Rule: "a.conf:1"}} {
		for _, nearest := range [][]string{nil, {"SUBJ"}} {
			d.At, d.Subject = now, "SUBJ"
			f := &Facts{
				Config: &api.ConsumerConfig{DeliverSubject: "SUBJ", FilterSubject: "SUBJ"}, Now: now, StartSeq: 9, NearestSubjects: nearest,
				AckDrop: &d, Refusal: Refusal{At: now, Denial: &d}, Progress: Progress{samples: [3]Sample{2: {At: 1}}},
			}
			for _, r := range rules {
				text, remedy := r.describe(f)
				check(api.Diagnosis{Text: text, Remedy: remedy})
			}
		}
	}
	check(diagnoseSource("S", &SourceFacts{SourceInfo: &api.SourceInfo{Active: time.Hour}}, time.Hour).Diagnosis)
}

// [I-13]
func TestEarlierDeliveriesExcuseAFilterOnlyWhereConsumingRemoves(t *testing.T) {
	for retention, isLookedUp := range map[api.Retention]bool{api.LimitsRetention: true, api.WorkQueueRetention: false} {
		i := &api.ConsumerInfo{Config: &api.ConsumerConfig{FilterSubject: "a"}}
		i.Delivered.Consumer = 1
		f := FromInfo(&api.StreamInfo{Config: &api.StreamConfig{Retention: retention}, State: &api.StreamState{Messages: 1}}, i)
		if f.MayMatchNothing() != isLookedUp || slices.Contains(Diagnose(f).Unknown, api.CauseFilterMatchesNothing) == isLookedUp {
			t.Errorf("%v: %+v", retention, Diagnose(f))
		}
	}
}

// Refusals and terminations are no cause, but the answer begins with them and claims no progress.
func TestFailuresComeFirst(t *testing.T) {
	for want, f := range map[string]*Facts{
		"2 messages have come more than once, up to 16 times, with the last NAK 3s ago; no message has ever been acknowledged. 2 ": {
			Unacked: 2, Delayed: 1, Repeated: 2, MostDeliveries: 16, Deliveries: 20, UnackedDeliveries: 20, LastNak: ago(3 * time.Second), IsWorkedOn: true,
		},
		"1 message has come more than once, up to 3 times. 1 ": {
			Unacked: 1, Delayed: 1, Repeated: 1, MostDeliveries: 3, Deliveries: 4, UnackedDeliveries: 3,
		},
		"64 messages were terminated lately (deliveries in all: 64). No ": {Deliveries: 64, Terminated: Endings{Count: 64, At: now}},
	} {
		f.Config = new(api.ConsumerConfig)
		f.Now = now
		f.Pulls = 1
		s := Diagnose(f)
		if !strings.HasPrefix(s.Text, want) || strings.Contains(s.Text, "progress") || Fails(&s.Diagnosis) || Verdict(&s) != "is not stuck" {
			t.Errorf("%s: %s\nwant %s", Verdict(&s), s.Text, want)
		}
	}
}

// An MQTT client cannot terminate a message, and its consumer's settings are not the user's.
func TestRemedyForMQTTNamesItsPackets(t *testing.T) {
	_, remedy := describeRedeliveries(&Facts{Stream: "$MQTT_msgs", Config: &api.ConsumerConfig{}, IsLooping: true})
	if !strings.Contains(remedy, "PUBACK") || strings.Contains(remedy, "+TERM") {
		t.Errorf("the remedy is %q", remedy)
	}
}
