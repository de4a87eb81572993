package jetstream

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Every metadata file has a bit flipped at each byte, and is truncated at each length. The server still
// starts, and either nothing has changed, or the damaged part is offline and reported and its files are left
// alone. Damaged messages are tested with the store. [J-66] [J-68]
func TestDamagedAnywhere(t *testing.T) {
	// The message ids of the first run have to stay within the duplicate window, however long the others take.
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		b := startBench(t, disk, nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
		must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
		for i := range 3 {
			_, err := b.put("a", fmt.Sprint(i), "Nats-Msg-Id", fmt.Sprint("id", i))
			must(t, err)
		}
		b.stop()
		for _, name := range disk.Files() {
			if strings.Contains(name, "/msgs/") {
				continue
			}
			for at := range disk.Bytes(name) {
				flipped, cut := disk.Clone(), disk.Clone()
				flipped.Bytes(name)[at] ^= 1 << (at % 8)
				cut.Cut(name, int64(at))
				for how, d := range map[string]*vfs.Mem{"flipped": flipped, "cut": cut} {
					if err := checkIntactOrUnhealthy(d); err != nil {
						t.Fatalf("%s %s at byte %d: %v", name, how, at, err)
					}
				}
			}
		}
	})
}

// checkIntactOrUnhealthy starts a server on disk, and returns an error unless the server either serves exactly what was
// stored or reports a health problem.
func checkIntactOrUnhealthy(disk *vfs.Mem) error {
	b, err := newBench(disk, nil)
	if err != nil {
		return err
	}
	defer b.stop()
	if len(b.engine.Health("", "", "")) > 0 {
		if err := b.requestAPI("STREAM.DELETE.S", nil, nil); err == nil && b.engine.account("APP").offlineReason("S") != "" {
			return fmt.Errorf("a stream that is offline can be deleted")
		}
		return nil
	}
	for i := range 3 {
		var m api.MsgGetResponse
		if err := b.requestAPI("STREAM.MSG.GET.S", map[string]any{"seq": i + 1}, &m); err != nil || string(m.Message.Data) != fmt.Sprint(i) {
			return fmt.Errorf("message %d: %v", i+1, err)
		}
		if a, err := b.put("a", "again", "Nats-Msg-Id", fmt.Sprint("id", i)); err != nil || !a.Duplicate || a.Seq != uint64(i+1) {
			return fmt.Errorf("message %d published again: %+v, %v", i+1, a, err)
		}
	}
	if info, err := b.consumerInfo("S", "C"); err != nil || info.NumPending != 3 {
		return fmt.Errorf("consumer: %+v, %v", info, err)
	}
	if a, err := b.put("a", "new"); err != nil || a.Seq != 4 {
		return fmt.Errorf("a new message: %+v, %v", a, err)
	}
	return nil
}

// Damage that is found at startup is logged with its offset and the lost sequences. The other messages
// survive. [J-66]
func TestDamageAtStart(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "allow_direct": true}))
	for _, text := range []string{"first", "second", "third"} {
		_, err := b.put("a", text)
		must(t, err)
	}
	disk = disk.Clone() // the process is killed
	b.stop()
	for _, name := range disk.Files() {
		if at := bytes.Index(disk.Bytes(name), []byte("second")); at >= 0 {
			disk.Bytes(name)[at] ^= 4
		}
	}
	b = startBench(t, disk, nil)
	if log := b.logged.String(); !strings.Contains(log, "0000000000000001.seg: record does not verify at offset ") || !strings.Contains(log, ", lost 2-2") {
		t.Errorf("the log says\n%s", log)
	}
	info, err := b.streamInfo("S")
	must(t, err)
	if st := info.State; st.Lost == nil || !slices.Equal(st.Lost.Msgs, []uint64{2}) || st.Messages != 2 || st.LastSeq != 3 {
		t.Errorf("state %+v, lost %+v", st, st.Lost)
	}
	if problems := b.engine.Health("", "", ""); len(problems) != 1 {
		t.Errorf("health says %v", problems)
	}
	for body, want := range map[string]string{`{"seq":1}`: "first", `{"seq":2}`: "", `{"seq":2,"next_by_subj":"a"}`: "third"} {
		var m api.MsgGetResponse
		err := b.requestAPI("STREAM.MSG.GET.S", json.RawMessage(body), &m)
		if (want == "" && apiErrorCode(err) != 10051) || (want != "" && (err != nil || string(m.Message.Data) != want)) {
			t.Errorf("get %s: %v", body, err)
		}
		in := b.request("$JS.API.DIRECT.GET.S", "", []byte(body))
		if got, err := in.next(); err != nil || got.payload != want || (want == "" && got.status() != "500 message is damaged on disk") {
			t.Errorf("direct get %s: %+v, %v", body, got, err)
		}
	}
	// Deleting a lost message confirms the loss, and the stream is healthy again.
	for _, seen := range []struct {
		subj string
		body any
	}{{"STREAM.MSG.DELETE.S", map[string]any{"seq": 2}}, {"STREAM.PURGE.S", map[string]any{"seq": 3}}} {
		after := disk.Clone()
		b := startBench(t, after, nil)
		must(t, b.requestAPI(seen.subj, seen.body, nil))
		for _, when := range []string{"at once", "after a kill", "after a stop"} {
			info, err := b.streamInfo("S")
			must(t, err)
			if problems := b.engine.Health("", "", ""); len(problems) > 0 || info.State.Lost != nil || info.State.LastSeq != 3 {
				t.Errorf("%s, %s: health says %v, the stream %+v", seen.subj, when, problems, info.State)
			}
			if when == "at once" {
				after = after.Clone()
			}
			b.stop()
			b = startBench(t, after, nil)
		}
	}
}

// When the newest value of a key is damaged, a get fails rather than return the previous value, also after a
// restart, until the key is written again. [J-66]
func TestDamagedValue(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k.*"}, "max_msgs_per_subject": 5}))
	for _, text := range []string{"old value", "new value"} {
		_, err := b.put("k.a", text)
		must(t, err)
	}
	b.stop()
	for _, name := range disk.Files() {
		if at := bytes.Index(disk.Bytes(name), []byte("new value")); at >= 0 {
			disk.Bytes(name)[at] ^= 4
		}
	}
	get := func() (string, error) {
		var m api.MsgGetResponse
		if err := b.requestAPI("STREAM.MSG.GET.S", map[string]any{"last_by_subj": "k.a"}, &m); err != nil {
			return "", err
		}
		return string(m.Message.Data), nil
	}
	for start := range 2 {
		b = startBench(t, disk, nil)
		for range 2 {
			if v, err := get(); apiErrorCode(err) != 10051 {
				t.Errorf("start %d: %q, %v", start, v, err)
			}
		}
		b.stop()
	}
	b = startBench(t, disk, nil)
	if _, err := b.put("k.a", "another", "Nats-Expected-Last-Subject-Sequence", "2"); err != nil {
		t.Errorf("a publish that expects the lost revision: %v", err)
	}
	if v, err := get(); v != "another" {
		t.Errorf("%q, %v", v, err)
	}
}
