package jetstream

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// getMany sends a direct get of several messages to stream S. It returns their payloads and the status that ends them.
func getMany(t *testing.T, b *bench, request string) (payloads []string, status string) {
	t.Helper()
	in := b.request("$JS.API.DIRECT.GET.S", "", []byte(request))
	defer in.close()
	for {
		m, err := in.next()
		must(t, err)
		if m.status() != "" {
			return payloads, m.status()
		}
		payloads = append(payloads, m.payload)
	}
}

// forEachStorage runs a test for file storage and for memory storage.
func forEachStorage(t *testing.T, test func(t *testing.T, storage string)) {
	for _, storage := range []string{"file", "memory"} {
		t.Run(storage, func(t *testing.T) { test(t, storage) })
	}
}

// Atomic batches keep giving all keys a new value. Every read has all keys, with the values of one batch. [J-20]
// [J-101]
func TestReadOfManyKeysIsOneView(t *testing.T) {
	const keys = 100
	forEachStorage(t, func(t *testing.T, storage string) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{
			"name": "S", "subjects": []string{"k.*"}, "storage": storage, "max_msgs_per_subject": 1, "allow_direct": true, "allow_atomic": true,
		}))
		writer, acks := b.broker.NewPublisher(core.KindJetStream), b.listen("acks")
		write := func(round int) error {
			for i := 1; i <= keys; i++ {
				header, reply := []string{"Nats-Batch-Id", "b", "Nats-Batch-Sequence", fmt.Sprint(i)}, ""
				if i == keys {
					header, reply = append(header, "Nats-Batch-Commit", "1"), "acks"
				}
				writer.PublishWithIntent(core.IntentServer, b.account, fmt.Append(nil, "k.", i), []byte(reply),
					[]byte(headerBlock(header...)), fmt.Append(nil, round))
			}
			writer.EndBatch()
			_, err := acks.next()
			return err
		}
		must(t, write(0))
		var done atomic.Bool
		failed := make(chan error, 1)
		go func() {
			defer done.Store(true)
			var err error
			for round := 1; round < 300 && err == nil; round++ {
				err = write(round)
			}
			failed <- err
		}()
		for !done.Load() && !t.Failed() {
			for _, request := range []string{
				`{"multi_last":["k.*"]}`, `{"multi_last":["k.*"],"up_to_time":"2200-01-01T00:00:00Z"}`,
				`{"seq":1,"batch":1000}`, `{"next_by_subj":"k.*","batch":100}`,
			} {
				values, status := getMany(t, b, request)
				if n := len(values); n != keys || len(slices.Compact(values)) != 1 || status != "204 EOB" {
					t.Errorf("%s: %d keys with the values %q, then %q", request, n, values, status)
				}
			}
		}
		must(t, <-failed)
	})
}

// An empty subject in multi_last matches nothing. [J-20]
func TestEmptySubjectInReadOfManyKeys(t *testing.T) {
	forEachStorage(t, func(t *testing.T, storage string) {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k.*"}, "storage": storage, "allow_direct": true}))
		fill(t, b, "k.a", "k.b")
		for list, want := range map[string]string{`""`: "0 404 No Results", `"",null`: "0 404 No Results", `"","k.b"`: "1 204 EOB"} {
			if values, status := getMany(t, b, `{"multi_last":[`+list+`]}`); fmt.Sprint(len(values), " ", status) != want {
				t.Errorf("%s: %q, then %q; want %s", list, values, status, want)
			}
		}
	})
}

// A read of many keys fails rather than leave out a damaged key or return its previous value. [J-66]
func TestDamagedValueInReadOfManyKeys(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"k.*"}, "allow_direct": true}))
	put := func(key, value string) {
		_, err := b.put(key, value)
		must(t, err)
	}
	put("k.a", "old value")
	put("k.a", "new value")
	put("k.b", "other")
	b.stop()
	for _, name := range disk.Files() {
		if at := bytes.Index(disk.Bytes(name), []byte("new value")); at >= 0 {
			disk.Bytes(name)[at] ^= 4
		}
	}
	b = startBench(t, disk, nil)
	expect := func(request, want string) {
		t.Helper()
		if values, status := getMany(t, b, request); strings.Join(append(values, status), ", ") != want {
			t.Errorf("%s: %q, then %q; want %s", request, values, status, want)
		}
	}
	for range 2 { // the first read finds the damage
		expect(`{"multi_last":["k.*"]}`, "500 message is damaged on disk")
	}
	expect(`{"multi_last":["k.b"]}`, "other, 204 EOB")
	expect(`{"multi_last":["k.*"],"up_to_seq":1}`, "old value, 204 EOB")
	put("k.a", "another")
	expect(`{"multi_last":["k.*"]}`, "other, another, 204 EOB")
}
