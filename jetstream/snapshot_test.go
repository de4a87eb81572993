package jetstream

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// beginSnapshot stores a message that fills several chunks in stream S, and requests a snapshot with a window of one
// chunk. It returns the inbox of the chunks.
func beginSnapshot(t *testing.T, b *bench) *inbox {
	t.Helper()
	incompressible := make([]byte, 5000)
	_, err := rand.NewChaCha8([32]byte{}).Read(incompressible)
	must(t, err)
	_, err = b.put("a", string(incompressible))
	must(t, err)
	chunks := b.listen("chunks")
	must(t, b.requestAPI("STREAM.SNAPSHOT.S", map[string]any{"deliver_subject": chunks.subject, "chunk_size": 1024, "window_size": 1024}, nil))
	return chunks
}

// A snapshot is sent as fast as its client acknowledges the chunks. After a restore, a consumer has the same
// unacknowledged messages and delivery counts. Each step publishes an advisory. [J-120] [J-121]
func TestSnapshotRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		config := streamConfig{"name": "S", "subjects": []string{"a"}}
		must(t, b.createStream(config))
		must(t, b.createConsumer("S", durableConsumerConfig("C")))
		fill(t, b, "a", "a")
		got, err := b.fetch("S", "C", 2)
		must(t, err)
		for i, ack := range []string{"-NAK", "+ACK"} {
			expectStatus(t, b.request(got[i].reply, "", []byte(ack)), "")
		}
		_, err = b.fetch("S", "C", 1)
		must(t, err)

		advisories := b.listen("$JS.EVENT.ADVISORY.STREAM.*.S")
		chunks := beginSnapshot(t, b)
		m := expectStatus(t, chunks, "")
		expectSilence(t, chunks, "while the window is full")
		var data []byte
		for m.status() != "204" {
			data = append(data, m.payload...)
			if m.reply != "" {
				b.send(m.reply, "", "", nil)
			}
			m, err = chunks.next()
			must(t, err)
		}
		synctest.Wait()
		must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
		must(t, b.restore(config, data))
		expectStreamState(t, b, "after the restore", 3, 1)

		synctest.Wait()
		published := map[string]string{}
		for m, some := advisories.poll(); some; m, some = advisories.poll() {
			published[m.subject] = m.payload
		}
		for event, want := range map[string]string{
			"SNAPSHOT_CREATE": `"messages":3`, "SNAPSHOT_COMPLETE": `"end":`, "RESTORE_CREATE": `"stream":"S"`,
			"RESTORE_COMPLETE": fmt.Sprint(`"bytes":`, len(data)),
		} {
			if text := published["$JS.EVENT.ADVISORY.STREAM."+event+".S"]; !strings.Contains(text, want) || strings.Contains(text, `"error"`) {
				t.Errorf("%s: advisory %q, want %s and no error", event, text, want)
			}
		}

		<-time.After(time.Minute) // longer than the ack wait
		got, err = b.fetch("S", "C", 5)
		if err != nil || len(got) != 2 || !strings.HasPrefix(got[0].reply, "$JS.ACK.S.C.3.1.") || got[1].seq() != 3 {
			t.Errorf("got %.80q, %v; want the third delivery of message 1, and message 3", got, err)
		}
	})
}

// A snapshot begins at the moment when its client subscribes. A wildcard may be the client's subscription for all
// inboxes, so it counts only after two seconds, which a client on a slow link may need to subscribe. [J-120]
func TestSnapshotWaitsForItsSubscriber(t *testing.T) {
	for _, c := range []struct {
		subject           string
		subscribes, begin time.Duration
	}{
		{"to.chunks", time.Millisecond, time.Millisecond},
		{"to.*", time.Millisecond, 2 * time.Second},
		{"to.chunks", 1900 * time.Millisecond, 1900 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := startBench(t, vfs.NewMem(), nil)
			must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
			requested := time.Now()
			must(t, b.requestAPI("STREAM.SNAPSHOT.S", map[string]any{"deliver_subject": "to.chunks"}, nil))
			<-time.After(c.subscribes)
			expectStatus(t, b.listen(c.subject), "")
			if got := time.Since(requested); got != c.begin {
				t.Errorf("a subscriber to %s after %v gets the first chunk after %v, want %v", c.subject, c.subscribes, got, c.begin)
			}
		})
	}
}

// A snapshot fails if its client stops acknowledging chunks or unsubscribes. [J-120]
func TestSnapshotLosesItsClient(t *testing.T) {
	for _, want := range []string{"408 No Flow Response", "408 No Interest"} {
		synctest.Test(t, func(t *testing.T) {
			b := startBench(t, vfs.NewMem(), nil)
			must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
			advisories := b.listen("$JS.EVENT.ADVISORY.STREAM.SNAPSHOT_COMPLETE.S")
			chunks := beginSnapshot(t, b)
			first := expectStatus(t, chunks, "")
			if want == "408 No Interest" {
				chunks.close()
				b.send(first.reply, "", "", nil)
			} else {
				expectStatus(t, chunks, want)
			}
			var got struct{ Error string }
			must(t, json.Unmarshal([]byte(expectStatus(t, advisories, "").payload), &got))
			if got.Error != want {
				t.Errorf("the advisory has the error %q, want %q", got.Error, want)
			}
		})
	}
}

// Keys that are overwritten during a backup are in it with their old values, and their publishers do not wait for it.
// [J-120]
func TestSnapshotHasOverwrittenKeys(t *testing.T) {
	const numKeys, valueBytes = 40, 64 << 10 // more than the compressor buffers
	for _, storage := range []string{"file", "memory"} {
		synctest.Test(t, func(t *testing.T) {
			b := startBench(t, vfs.NewMem(), nil)
			config := streamConfig{"name": "S", "subjects": []string{"key.*"}, "storage": storage, "max_msgs_per_subject": 1}
			must(t, b.createStream(config))
			putAll := func(size int) {
				for i := range numKeys {
					value := make([]byte, size)
					_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(value) // never fails
					_, err := b.put(fmt.Sprint("key.", i), string(value))
					must(t, err)
				}
			}
			putAll(valueBytes)
			chunks := b.listen("chunks")
			must(t, b.requestAPI("STREAM.SNAPSHOT.S", map[string]any{"deliver_subject": chunks.subject, "window_size": 1024}, nil))
			m := expectStatus(t, chunks, "")
			putAll(1)
			var data []byte
			for m.status() == "" {
				data = append(data, m.payload...)
				if m.reply != "" {
					b.send(m.reply, "", "", nil)
				}
				var err error
				m, err = chunks.next()
				must(t, err)
			}
			if m.status() != "204" {
				t.Fatalf("%s: the backup ends with %s", storage, m.status())
			}
			must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
			must(t, b.restore(config, data))
			expectStreamState(t, b, storage, numKeys, 1) // the old values
		})
	}
}
