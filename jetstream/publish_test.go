package jetstream

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// Nats-Expected-Last-Msg-Id is compared with the ID of the last message that was given a sequence. A refused message
// does not count, but a message that an interest stream discarded for lack of consumers does. [J-24]
func TestExpectedLastMessageID(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "discard": "new", "max_msgs": 2}))
	must(t, b.createStream(streamConfig{"name": "I", "subjects": []string{"i"}, "retention": "interest"}))
	put := func(subj string, header ...string) string {
		if _, err := b.put(subj, "text", header...); err != nil {
			return err.Error()
		}
		return ""
	}
	for _, step := range []struct {
		subj   string
		header []string
		want   string
	}{
		{"a", []string{"Nats-Msg-Id", "1"}, ""},
		{"a", []string{"Nats-Msg-Id", "2"}, ""},
		{"a", []string{"Nats-Msg-Id", "3"}, "maximum messages exceeded (10077)"},
		{"a", []string{"Nats-Expected-Last-Msg-Id", "3"}, "wrong last msg ID: 2 (10070)"},
		{"i", []string{"Nats-Msg-Id", "1"}, ""},
		{"i", []string{"Nats-Expected-Last-Msg-Id", "1"}, ""},
		{"i", []string{"Nats-Expected-Last-Msg-Id", "1"}, "wrong last msg ID:  (10070)"},
	} {
		if got := put(step.subj, step.header...); got != step.want {
			t.Errorf("%s with %q: %q, want %q", step.subj, step.header, got, step.want)
		}
	}
}

// The messages of an atomic batch are republished like any others, but only once the batch is committed. [J-91] [J-101]
func TestBatchIsRepublished(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{
		"name": "S", "subjects": []string{"a.*"}, "allow_atomic": true, "max_msg_size": 200, "republish": map[string]any{"src": "a.*", "dest": "r.$1"},
	}))
	republished := b.listen("r.*")
	defer republished.close()
	stage := func(batch, seq, payload string, more ...string) error {
		_, err := b.put("a."+seq, payload, append([]string{"Nats-Batch-Id", batch, "Nats-Batch-Sequence", seq}, more...)...)
		return err
	}
	must(t, stage("given-up", "1", "x"))
	if err := stage("given-up", "3", "x"); err == nil {
		t.Error("a gap is taken")
	}
	must(t, stage("stored", "1", "x"))
	if err := stage("stored", "2", strings.Repeat("x", 200)); err == nil || err.Error() != "message size exceeds maximum allowed (10054)" {
		t.Errorf("a message that is too large: %v", err)
	}
	if _, ok := republished.poll(); ok {
		t.Error("a message is republished before the commit")
	}
	must(t, stage("stored", "2", "x", "Nats-Batch-Commit", "1"))
	for _, want := range []string{"r.1", "r.2"} {
		if m, err := republished.next(); err != nil || m.subject != want {
			t.Errorf("republished: %+v, %v; want %s", m, err, want)
		}
	}
}

// A message of a fast batch that does not fit is reported as refused, and the batch goes on. [J-102]
func TestFastBatchIntoFullStream(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "allow_batched": true, "discard": "new", "max_msgs": 1}))
	responses := b.listen("fast.>")
	defer responses.close()
	for _, step := range []struct{ reply, want string }{
		{"fast.b.10.ok.1.0.$FI", `{"type":"ack","seq":0,"msgs":10}`},
		{"fast.b.10.ok.2.1.$FI", `{"type":"err","seq":2,"error":{"code":503,"err_code":10077,"description":"maximum messages exceeded"}}`},
		{"fast.b.10.ok.3.3.$FI", `{"stream":"S","seq":1,"batch":"b","count":2}`},
	} {
		b.send("a", step.reply, "", []byte("text"))
		if m, err := responses.next(); err != nil || m.payload != step.want {
			t.Errorf("%s: %s, %v; want %s", step.reply, m.payload, err, step.want)
		}
	}
}

// If a subject transform changes a message's subject, the message is republished under the transformed subject. [J-90]
// [J-91]
func TestTransformedIsRepublished(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{
		"name": "S", "subjects": []string{"raw.>"}, "subject_transform": map[string]any{"src": "raw.>", "dest": "clean.>"},
		"republish": map[string]any{"src": ">", "dest": ">"},
	}))
	republished := b.listen("clean.>")
	defer republished.close()
	if _, err := b.put("raw.x", "text"); err != nil {
		t.Fatal(err)
	}
	if m, err := republished.next(); err != nil || m.subject != "clean.x" || m.payload != "text" {
		t.Errorf("republished: %+v, %v", m, err)
	}
}

// A rollup that replaces the only message of its subject fits into a full stream, and
// another message does not. [J-25] [J-28]
func TestRollupIntoFullStream(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	for name, perSubject := range map[string]bool{"S": false, "P": true} {
		must(t, b.createStream(streamConfig{
			"name": name, "subjects": []string{name + ".*"}, "discard": "new", "discard_new_per_subject": perSubject,
			"max_msgs": 2, "max_msgs_per_subject": 1, "allow_rollup_hdrs": true,
		}))
		fill(t, b, name+".a", name+".b")
		if _, err := b.put(name+".a", "new", "Nats-Rollup", "sub"); err != nil {
			t.Errorf("%s: the rollup: %v", name, err)
		}
		if _, err := b.put(name+".c", "new", "Nats-Rollup", "sub"); err == nil {
			t.Errorf("%s: a rollup that replaces nothing is stored in a full stream", name)
		}
		if info, err := b.streamInfo(name); err != nil || info.State.Messages != 2 || info.State.LastSeq != 3 {
			t.Errorf("%s: after the rollup %+v, %v", name, info.State, err)
		}
	}
}

// A fast batch needs a valid reply subject. The batch ends if it stays idle, or if a message is refused in gap mode
// "fail". [J-102]
func TestFastBatchRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "allow_batched": true}))
		responses := b.listen("fast.>")
		expect := func(reply, header string, want ...string) {
			t.Helper()
			b.send("a", "fast."+reply+".$FI", header, []byte("text"))
			for _, part := range want {
				if m, err := responses.next(); err != nil || !strings.Contains(m.payload, part) {
					t.Errorf("%s: %s, %v; want %s", reply, m.payload, err, part)
				}
			}
			expectSilence(t, responses, reply)
		}
		expect("b.10.ok.0.1", "", `"err_code":10206`) // sequences start at 1
		expect("b.10.ok.1.5", "", `"err_code":10206`) // no such operation
		expect(strings.Repeat("b", 65)+".10.ok.1.0", "", `"err_code":10207`)

		expect("b.10.fail.1.0", "", `"type":"ack"`)
		expect("b.10.fail.2.1", headerBlock("Nats-Expected-Last-Sequence", "9"), `"type":"err","seq":2`, `"seq":1,"batch":"b","count":1`)
		expect("b.10.fail.3.1", "", `"err_code":10208`)

		expect("idle.10.ok.1.0", "", `"type":"ack"`)
		<-time.After(11 * time.Second)
		expect("idle.10.ok.2.1", "", `"err_code":10208`)
		expectStreamState(t, b, "with the first message of each batch", 2, 1)
	})
}

// A message TTL that is shorter than subject_delete_marker_ttl is raised to that value, unless the stream keeps only
// one message per subject. [J-98]
func TestTTLIsRaisedToMarkerTTL(t *testing.T) {
	for perSubject, want := range map[int]string{1: "2s", 5: "60"} {
		synctest.Test(t, func(t *testing.T) {
			b := startBench(t, vfs.NewMem(), nil)
			must(t, b.createStream(streamConfig{
				"name": "S", "subjects": []string{"a"}, "allow_msg_ttl": true, "subject_delete_marker_ttl": time.Minute, "max_msgs_per_subject": perSubject,
			}))
			_, err := b.put("a", "text", "Nats-TTL", "2s")
			must(t, err)
			var got struct{ Message struct{ Hdrs []byte } }
			must(t, b.requestAPI("STREAM.MSG.GET.S", map[string]any{"seq": 1}, &got))
			if string(got.Message.Hdrs) != headerBlock("Nats-TTL", want) {
				t.Errorf("%d per subject: header %q, want the TTL %s", perSubject, got.Message.Hdrs, want)
			}
			<-time.After(30 * time.Second)
			if err := b.requestAPI("STREAM.MSG.GET.S", map[string]any{"seq": 1}, nil); (err == nil) != (want == "60") {
				t.Errorf("%d per subject: after 30 seconds: %v", perSubject, err)
			}
		})
	}
}
