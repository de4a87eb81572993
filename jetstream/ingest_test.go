package jetstream

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/store"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// The tests in this file are about the places where two features meet on the way into a stream. [J-180]

// ingestBench is a server on fake time.
type ingestBench struct {
	*bench
	t       *testing.T
	disk    *vfs.Mem
	configs map[string]streamConfig
}

func runIngestTest(t *testing.T, test func(b *ingestBench)) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		test(&ingestBench{startBench(t, disk, nil), t, disk, map[string]streamConfig{}})
	})
}

func (b *ingestBench) restartAfter(d time.Duration) {
	b.stop()
	b.wait(d)
	b.bench = startBench(b.t, b.disk, nil)
}

func (b *ingestBench) wait(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// create creates a stream. One that copies no other gets the subjects below its name in lower case.
func (b *ingestBench) create(name string, cfg streamConfig) {
	b.t.Helper()
	cfg["name"], b.configs[name] = name, cfg
	if cfg["mirror"] == nil && cfg["sources"] == nil {
		cfg["subjects"] = []string{strings.ToLower(name) + ".>"}
	}
	must(b.t, b.createStream(cfg))
}

func (b *ingestBench) update(name string, changes streamConfig) {
	b.t.Helper()
	maps.Copy(b.configs[name], changes)
	must(b.t, b.requestAPI("STREAM.UPDATE."+name, b.configs[name], nil))
}

func (b *ingestBench) publish(subj, payload string, header ...string) {
	b.t.Helper()
	_, err := b.put(subj, payload, header...)
	must(b.t, err)
}

// expect checks the messages of a stream that match filter, each written as "subject=payload".
func (b *ingestBench) expect(name, filter, want string) {
	b.t.Helper()
	var got []string
	var rec store.Record
	messages, f := b.engine.account("APP").stream(name).Messages, store.NewFilter(filter)
	for seq, err := messages.Next(f, 1, &rec); err == nil; seq, err = messages.Next(f, seq+1, &rec) {
		got = append(got, fmt.Sprintf("%s=%s", rec.Subject, rec.Payload))
	}
	if strings.Join(got, " ") != want {
		b.t.Errorf("%s has %q, want %q", name, strings.Join(got, " "), want)
	}
}

func delayed(d time.Duration, target string, more ...string) []string {
	at := time.Now().Add(d).UTC().Format(time.RFC3339Nano)
	return append([]string{"Nats-Schedule", "@at " + at, "Nats-Schedule-Target", target}, more...)
}

func cancelling(schedule string, more ...string) []string {
	return append([]string{"Nats-Scheduler", schedule, "Nats-Schedule-Next", "purge"}, more...)
}

func inBatch(seq int, commits bool) []string {
	h := []string{"Nats-Batch-Id", "b", "Nats-Batch-Sequence", fmt.Sprint(seq)}
	if commits {
		h = append(h, "Nats-Batch-Commit", "1")
	}
	return h
}

type fields = map[string]any

// A marker is stored only when a subject has become empty, and so removes nothing. [J-98]
func TestMarkerLeavesOlderMessages(t *testing.T) {
	runIngestTest(t, func(b *ingestBench) {
		b.create("S", streamConfig{"subject_delete_marker_ttl": 10 * time.Second})
		b.publish("s.plain", "stays")
		b.publish("s.never", "stays", "Nats-TTL", "never")
		b.publish("s.hour", "stays", "Nats-TTL", "1h")
		for _, subj := range []string{"s.plain", "s.never", "s.hour"} {
			b.publish(subj, "note", "Nats-TTL", "10s")
		}
		b.wait(11 * time.Second)
		b.expect("S", ">", "s.plain=stays s.never=stays s.hour=stays")
		b.wait(time.Hour - 10*time.Second)
		b.expect("S", ">", "s.plain=stays s.never=stays s.hour=")
	})
}

// A marker is neither transformed nor counted, and its counter starts again, also from a source. [J-98] [J-99]
func TestMarkerEndsCounter(t *testing.T) {
	runIngestTest(t, func(b *ingestBench) {
		b.create("N", streamConfig{"allow_msg_counter": true})
		b.create("S", streamConfig{
			"allow_msg_counter": true, "max_age": 3 * time.Second, "subject_delete_marker_ttl": time.Minute,
			"subjects": []string{"s.a"}, "sources": []fields{{"name": "N"}}, "subject_transform": fields{"src": ">", "dest": "x.>"},
		})
		b.publish("s.a", "", "Nats-Incr", "+5")
		b.publish("n.a", "", "Nats-Incr", "+5")
		b.wait(4 * time.Second)
		b.expect("S", ">", "x.s.a= x.n.a=")
		b.publish("s.a", "", "Nats-Incr", "+1")
		b.publish("n.a", "", "Nats-Incr", "+1")
		b.wait(time.Second)
		b.expect("S", ">", `x.s.a= x.n.a= x.s.a={"val":"1"} x.n.a={"val":"6"}`)
	})
}

// A cancellation concerns only what came before it. [J-100]
func TestCancelLeavesLaterSchedule(t *testing.T) {
	runIngestTest(t, func(b *ingestBench) {
		b.create("S", streamConfig{"allow_msg_schedules": true, "allow_atomic": true})
		b.publish("s.plan.1", "old", delayed(time.Second, "s.run")...)
		b.publish("s.plan.2", "old", delayed(time.Second, "s.run")...)
		sent := make(chan struct{})
		b.engine.account("APP").stream("S").Enqueue(func() { <-sent }) // so that one turn has both
		b.send("s.cancel", "", headerBlock(cancelling("s.plan.1")...), nil)
		b.send("s.plan.1", "", headerBlock(delayed(2*time.Second, "s.run")...), []byte("turn"))
		close(sent)
		b.send("s.cancel", "", headerBlock(cancelling("s.plan.2", inBatch(1, false)...)...), nil)
		b.publish("s.plan.2", "batch", delayed(2*time.Second, "s.run", inBatch(2, true)...)...)
		b.wait(time.Minute)
		b.expect("S", "s.run", "s.run=turn s.run=batch")

		b.send("s.plain", "", headerBlock(inBatch(1, false)...), nil)
		if _, err := b.put("s.cancel", "", cancelling("s.plain", inBatch(2, true)...)...); apiErrorCode(err) != 10212 {
			b.t.Errorf("a batch cancels its own ordinary message: %v", err)
		}
		b.send("s.plan.3", "", headerBlock(delayed(time.Second, "s.run", inBatch(1, false)...)...), nil)
		b.publish("s.cancel", "", cancelling("s.plan.3", inBatch(2, true)...)...)
		b.wait(time.Minute)
		b.expect("S", "s.run", "s.run=turn s.run=batch")
	})
}

// Interest decides whether a message of any origin is stored, but not whether it ends a schedule. [J-27] [J-100]
func TestUnwantedMessages(t *testing.T) {
	runIngestTest(t, func(b *ingestBench) {
		b.create("S", streamConfig{"allow_msg_schedules": true, "retention": "interest"})
		must(b.t, b.createConsumer("S", fields{"durable_name": "C", "filter_subjects": []string{"s.plan.*", "s.run"}, "ack_policy": "explicit"}))
		b.publish("s.plan.1", "cancelled", delayed(time.Second, "s.run")...)
		b.publish("s.plan.2", "unwanted", delayed(time.Second, "s.other")...)
		b.publish("s.plan.3", "wanted", delayed(time.Second, "s.run")...)
		b.publish("s.cancel", "", cancelling("s.plan.1")...)
		b.wait(time.Minute)
		b.expect("S", ">", "s.run=wanted")

		b.create("O", streamConfig{})
		b.create("M", streamConfig{"mirror": fields{"name": "O"}, "retention": "interest"})
		must(b.t, b.createConsumer("M", fields{"durable_name": "C", "filter_subject": "o.b", "ack_policy": "explicit"}))
		for _, subj := range []string{"o.a", "o.b", "o.a"} {
			b.publish(subj, "")
		}
		b.wait(time.Second)
		b.expect("M", ">", "o.b=")
		if st := b.engine.account("APP").stream("M").Messages.State(); st.FirstSeq != 2 || st.LastSeq != 3 {
			b.t.Errorf("the mirror has the sequences %d to %d", st.FirstSeq, st.LastSeq)
		}
	})
}

// A copy that begins to allow schedules fires the pending ones, and none that has ended in its origin. [J-92] [J-100]
func TestPromotedCopyFiresOnlyPendingSchedules(t *testing.T) {
	for i := range 8 {
		isMirror := i&1 != 0
		rollsUp := i&2 != 0
		restarts := i&4 != 0
		t.Run(fmt.Sprintf("mirror=%v,rollups=%v,restart=%v", isMirror, rollsUp, restarts), func(t *testing.T) {
			runIngestTest(t, func(b *ingestBench) {
				b.create("S", streamConfig{"allow_msg_schedules": true})
				cfg := streamConfig{"sources": []fields{{"name": "S"}}, "allow_rollup_hdrs": rollsUp}
				if isMirror {
					cfg["mirror"], cfg["sources"] = fields{"name": "S"}, nil
				}
				b.create("COPY", cfg)
				b.publish("s.plan.1", "fired", delayed(2*time.Second, "s.run")...)
				b.publish("s.plan.2", "cancelled", delayed(time.Minute, "s.run")...)
				b.publish("s.plan.3", "moved", delayed(time.Minute, "s.run")...)
				b.wait(time.Second)
				b.publish("s.cancel", "", cancelling("s.plan.2")...)
				b.publish("s.cancel", "", cancelling("s.plan.3", "Nats-Msg-Id", "id")...)
				b.publish("s.plan.3", "pending", delayed(time.Minute, "s.run")...)
				b.wait(5 * time.Second)
				if restarts {
					b.restartAfter(0) // which saves the message ids of a stream without a duplicate window
				}
				must(b.t, b.requestAPI("STREAM.DELETE.S", nil, nil))
				b.update("COPY", streamConfig{"mirror": nil, "sources": nil, "subjects": []string{"s.>"}, "allow_msg_schedules": true})
				if restarts {
					b.restartAfter(0)
				}
				if ack, err := b.put("s.run", "again", "Nats-Msg-Id", "id"); err != nil || !ack.Duplicate {
					b.t.Errorf("the id of a copied message is forgotten: %+v, %v", ack, err)
				}
				b.wait(time.Hour)
				b.expect("COPY", "s.run", "s.run=fired s.run=pending")
				b.expect("COPY", "s.plan.*", "")
			})
		})
	}
}

// A promoted mirror goes on with a recurring schedule where its origin has left off. [J-100]
func TestPromotedMirrorRepeatsNoOccurrence(t *testing.T) {
	for _, storage := range []string{"file", "memory"} {
		runIngestTest(t, func(b *ingestBench) {
			b.create("S", streamConfig{"allow_msg_schedules": true})
			b.create("COPY", streamConfig{"mirror": fields{"name": "S"}, "storage": storage})
			b.publish("s.plan", storage, "Nats-Schedule", "@every 10s", "Nats-Schedule-Target", "s.run")
			b.wait(15 * time.Second)
			must(b.t, b.requestAPI("STREAM.DELETE.S", nil, nil))
			b.update("COPY", streamConfig{"mirror": nil, "subjects": []string{"s.>"}, "allow_msg_schedules": true})
			b.wait(4 * time.Second)
			b.expect("COPY", "s.run", "s.run="+storage)
			b.wait(2 * time.Second)
			b.expect("COPY", "s.run", "s.run="+storage+" s.run="+storage)
		})
	}
}

// A schedule that a later message has replaced stays stopped when that message is gone. [J-100]
func TestReplacedScheduleStaysStopped(t *testing.T) {
	runIngestTest(t, func(b *ingestBench) {
		b.create("S", streamConfig{"allow_msg_schedules": true, "allow_msg_ttl": true})
		b.publish("s.plan", "replaced", delayed(time.Minute, "s.run")...)
		b.publish("s.plan", "note", "Nats-TTL", "1s")
		b.wait(2 * time.Second)
		b.restartAfter(time.Hour)
		b.wait(time.Second)
		b.expect("S", ">", "s.plan=replaced")
		must(b.t, b.requestAPI("STREAM.PURGE.S", nil, nil))
		b.restartAfter(0)
		b.wait(time.Second)
		if left := b.engine.account("APP").stream("S").Messages.Consumers(); len(left) != 0 {
			b.t.Errorf("the store still has %q", left)
		}
	})
}

// Schedules fire in the order in which they are due, and then in that of the stream, however many turns it takes.
// [J-100]
func TestSchedulesFireInOrder(t *testing.T) {
	runIngestTest(t, func(b *ingestBench) {
		b.create("S", streamConfig{"allow_msg_schedules": true})
		var same, apart []string
		for i := range 8 {
			b.publish(fmt.Sprint("s.plan.same.", i), fmt.Sprint(i), delayed(time.Second, "s.same")...)
			b.publish(fmt.Sprint("s.plan.apart.", i), fmt.Sprint(7-i), delayed(time.Minute-time.Duration(i), "s.apart")...)
			b.publish(fmt.Sprint("s.plan.large.", i), strings.Repeat("x", 400<<10), delayed(time.Minute-time.Duration(i), "s.large")...)
			same, apart = append(same, fmt.Sprint("s.same=", i)), append(apart, fmt.Sprint("s.apart=", i))
		}
		b.wait(2 * time.Second)
		b.expect("S", "s.same", strings.Join(same, " "))
		b.restartAfter(time.Hour)
		b.wait(time.Second)
		b.expect("S", "s.apart", strings.Join(apart, " "))
		b.expect("S", "s.plan.>", "")
	})
}

// The subjects in a schedule's headers mean what they mean in a publish. [J-90] [J-100]
func TestScheduleFollowsTransform(t *testing.T) {
	runIngestTest(t, func(b *ingestBench) {
		b.create("S", streamConfig{"allow_msg_schedules": true, "subject_transform": fields{"src": "s.>", "dest": "s.x.>"}})
		b.publish("s.sensor", "sample")
		b.publish("s.plan.1", "own", delayed(time.Second, "s.run")...)
		b.publish("s.plan.2", "own", delayed(time.Second, "s.run", "Nats-Schedule-Source", "s.sensor")...)
		b.publish("s.plan.3", "cancelled", delayed(time.Second, "s.run")...)
		b.publish("s.cancel", "", cancelling("s.plan.3")...)
		if _, err := b.put("s.plan.4", "", delayed(time.Second, "s.plan.4")...); apiErrorCode(err) != 10190 {
			b.t.Errorf("a schedule is its own target: %v", err)
		}
		b.wait(time.Minute)
		b.expect("S", ">", "s.x.sensor=sample s.x.cancel= s.x.run=own s.x.run=sample")
	})
}

// A sample that is too large waits or is left out. A schedule on a subject with wildcards removes only itself. [J-100]
func TestScheduleKeepsToLimits(t *testing.T) {
	runIngestTest(t, func(b *ingestBench) {
		b.create("S", streamConfig{"allow_msg_schedules": true, "max_msg_size": 200})
		b.publish("s.plan.*", "wild", delayed(time.Second, "s.run")...)
		b.publish("s.sensor", strings.Repeat("x", 200))
		b.publish("s.plan.1", "", delayed(time.Second, "s.run", "Nats-Schedule-Source", "s.sensor")...)
		b.wait(5 * time.Second)
		b.expect("S", "s.run", "s.run=wild")
		b.publish("s.sensor", "small")
		b.wait(5 * time.Second)
		b.expect("S", "s.run", "s.run=wild s.run=small")
		b.expect("S", "s.plan.*", "")
	})
}

// A mirror applies its stream's transform, and republishes no condition that was about its origin. [J-90] [J-91]
func TestMirrorTransformsAndRepublishes(t *testing.T) {
	runIngestTest(t, func(b *ingestBench) {
		b.create("S", streamConfig{"allow_atomic": true})
		b.create("AUDIT", streamConfig{})
		b.create("COPY", streamConfig{
			"mirror": fields{"name": "S"}, "subject_transform": fields{"src": "s.>", "dest": "eu.>"},
			"republish": fields{"src": ">", "dest": "audit.>"},
		})
		b.publish("s.a", "1")
		b.publish("s.a", "2", "Nats-Expected-Last-Sequence", "1", "Nats-Expected-Stream", "S")
		b.publish("s.b", "3", inBatch(1, true)...)
		b.wait(time.Second)
		b.expect("COPY", ">", "eu.a=1 eu.a=2 eu.b=3")
		b.expect("AUDIT", ">", "audit.eu.a=1 audit.eu.a=2 audit.eu.b=3")
	})
}

// Nothing enters a sealed stream, and nothing in it expires. [J-181]
func TestSealedStreamStaysAsItIs(t *testing.T) {
	runIngestTest(t, func(b *ingestBench) {
		b.create("S", streamConfig{
			"allow_msg_schedules": true, "allow_batched": true, "subject_delete_marker_ttl": time.Minute, "max_msgs_per_subject": 1,
			"allow_msg_ttl": true,
		})
		b.publish("s.report", "sealed")
		b.publish("s.every", "later", "Nats-Schedule", "@every 2s", "Nats-Schedule-Target", "s.report")
		b.publish("s.once", "later", delayed(time.Second, "s.report")...)
		b.publish("s.key", "sealed", "Nats-TTL", "2s")
		b.update("S", streamConfig{"sealed": true})
		const reply = "fast.id.10.ok.1.0.$FI"
		responses := b.listen(reply)
		b.send("s.fast", reply, "", nil)
		if _, err := responses.ack(); apiErrorCode(err) != 10109 {
			b.t.Errorf("a fast batch starts: %v", err)
		}
		for range 2 {
			b.wait(10 * time.Second)
			b.expect("S", ">", "s.report=sealed s.every=later s.once=later s.key=sealed")
			b.restartAfter(0)
		}
	})
}

// A source that an update only writes differently goes on where it was. [J-93]
func TestRewrittenSourceCopiesNothingAgain(t *testing.T) {
	a, c := fields{"src": "s.a"}, fields{"src": "s.c", "dest": "s.c"}
	for name, forms := range map[string][2]fields{
		"order":  {{"subject_transforms": []fields{a, c}}, {"subject_transforms": []fields{c, a}}},
		"filter": {{"filter_subject": "s.a"}, {"subject_transforms": []fields{a}}},
		"all":    {{}, {"filter_subject": ">"}},
	} {
		for _, retention := range []string{"limits", "interest"} {
			t.Run(name+","+retention, func(t *testing.T) {
				runIngestTest(t, func(b *ingestBench) {
					forms[0]["name"], forms[1]["name"] = "S", "S"
					b.create("S", streamConfig{"retention": retention})
					b.create("COPY", streamConfig{"sources": forms[:1]})
					b.wait(time.Second)
					for i := range 3 {
						b.publish("s.a", fmt.Sprint(i))
						b.update("COPY", streamConfig{"sources": []fields{forms[(i+1)%2]}})
						if i == 0 {
							b.restartAfter(0)
						}
						b.wait(5 * time.Second)
					}
					b.expect("COPY", ">", "s.a=0 s.a=1 s.a=2")
					b.update("COPY", streamConfig{"sources": nil})
					b.wait(30 * time.Second)
					if info, err := b.streamInfo("S"); err != nil || info.State.Consumers != 0 {
						b.t.Errorf("a consumer is left on the origin: %+v, %v", info, err)
					}
				})
			})
		}
	}
}

// An atomic batch is reported as abandoned once, and not at all if it was stored. [J-101]
func TestBatchIsAbandonedOnce(t *testing.T) {
	runIngestTest(t, func(b *ingestBench) {
		b.create("S", streamConfig{"allow_atomic": true})
		advisories := b.listen("$JS.EVENT.ADVISORY.STREAM.BATCH_ABANDONED.S")
		for _, seq := range []int{1, 3, 4, 5, 1} {
			b.send("s.a", "", headerBlock(inBatch(seq, false)...), nil)
		}
		b.publish("s.a", "", inBatch(2, true)...)
		if _, err := b.put("s.a", "", inBatch(2, true)...); apiErrorCode(err) != 10176 {
			b.t.Errorf("the repeated commit: %v", err)
		}
		b.wait(time.Minute)
		n := 0
		for _, ok := advisories.poll(); ok; _, ok = advisories.poll() {
			n++
		}
		if n != 1 {
			b.t.Errorf("%d advisories, want 1", n)
		}
	})
}

// A republished marker names the message that it replaces. [J-91] [J-98]
func TestRepublishedMarkerNamesItsPredecessor(t *testing.T) {
	runIngestTest(t, func(b *ingestBench) {
		changes := b.listen("changes.>")
		b.create("S", streamConfig{
			"max_age": 2 * time.Second, "subject_delete_marker_ttl": time.Minute, "republish": fields{"src": "s.>", "dest": "changes.>"},
		})
		b.publish("s.a", "old")
		b.publish("s.a", "new")
		b.wait(3 * time.Second)
		for want := range 3 {
			m, _ := changes.poll()
			if !strings.Contains(m.header, fmt.Sprintf("Nats-Last-Sequence: %d\r\n", want)) {
				b.t.Errorf("change %d has the header %q", want+1, m.header)
			}
		}
	})
}

// A full stream takes a marker that is larger than the expired message, but no publish. [J-98]
func TestFullStreamTakesMarker(t *testing.T) {
	for _, storage := range []string{"file", "memory"} {
		runIngestTest(t, func(b *ingestBench) {
			b.create("S", streamConfig{"storage": storage, "discard": "new", "max_bytes": 110, "subject_delete_marker_ttl": 10 * time.Second})
			b.publish("s.a", "1", "Nats-TTL", "10")
			b.publish("s.b", "2")
			b.wait(11 * time.Second)
			if _, err := b.put("s.c", "3"); err == nil {
				b.t.Error("the full stream has stored a publish")
			}
			b.expect("S", ">", "s.b=2 s.a=")
		})
	}
}

// A mirror or source without allow_msg_ttl keeps a message that never expires, and ignores other TTLs. [J-97]
func TestCopyKeepsMessageThatNeverExpires(t *testing.T) {
	runIngestTest(t, func(b *ingestBench) {
		b.create("S", streamConfig{"allow_msg_ttl": true})
		b.create("M", streamConfig{"mirror": fields{"name": "S"}, "max_age": time.Minute})
		b.create("C", streamConfig{"sources": []fields{{"name": "S"}}, "max_age": time.Minute})
		b.publish("s.never", "1", "Nats-TTL", "never")
		b.publish("s.short", "2", "Nats-TTL", "10s")
		b.wait(30 * time.Second)
		b.expect("M", ">", "s.never=1 s.short=2")
		b.restartAfter(time.Minute)
		b.wait(2 * time.Minute)
		b.expect("M", ">", "s.never=1")
		b.expect("C", ">", "s.never=1")
	})
}

// What one schedule produces on the subject of another does not stop that one, unlike a publish. [J-100]
func TestScheduleOutlivesProducedMessage(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		runIngestTest(t, func(b *ingestBench) {
			b.create("S", streamConfig{"allow_msg_schedules": true})
			for _, subj := range []string{"s.kept", "s.stopped"} {
				b.publish(subj, subj, delayed(time.Hour, "s.out")...)
				b.publish(subj+".first", "", delayed(time.Minute, subj)...)
				b.publish(subj+".second", "", delayed(2*time.Minute, subj)...)
			}
			b.publish("s.stopped", "")
			b.wait(3 * time.Minute)
			if restarts {
				b.restartAfter(time.Minute)
			}
			b.wait(2 * time.Hour)
			b.expect("S", "s.out", "s.out=s.kept")
		})
	}
}
