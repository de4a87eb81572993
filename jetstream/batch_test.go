package jetstream

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// Uncommitted batches are bounded by MaxBufferedBytes, and stop counting against the server's limit when their
// stream is deleted. [J-101]
func TestOpenBatchesAreBounded(t *testing.T) {
	b := startBench(t, vfs.NewMem(), func(o *Options) {
		o.MaxBufferedBytes = 10_000
		o.Limits.MaxBatchInflightTotal = 5
	})
	config := streamConfig{"name": "S", "subjects": []string{"a"}, "allow_atomic": true, "allow_batched": true}
	stage := func(id string, seq, size int) error {
		_, err := b.put("a", string(make([]byte, size)), "Nats-Batch-Id", id, "Nats-Batch-Sequence", fmt.Sprint(seq))
		return err
	}
	const tooMany = "atomic publish too many inflight (10210)"
	for round := range 3 {
		must(t, b.createStream(config))
		must(t, stage("one", 1, 4000))
		must(t, stage("two", 1, 4000))
		if err := stage("two", 2, 4000); err == nil || err.Error() != tooMany {
			t.Fatalf("round %d: 12,000 bytes are staged: %v", round, err)
		}
		must(t, stage("three", 1, 4000)) // the second batch was abandoned
		must(t, stage("four", 1, 0))
		must(t, stage("five", 1, 0))
		must(t, stage("six", 1, 0))
		if err := stage("seven", 1, 0); err == nil || err.Error() != tooMany {
			t.Fatalf("round %d: six batches are open: %v", round, err)
		}
		must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
	}
	if n := b.engine.batches.Atomic.Load(); n != 0 {
		t.Errorf("%d batches of no stream are open", n)
	}
}

// A consumer's pending count excludes messages that were replaced within their own batch. [J-33]
func TestBatchReplacesItsOwn(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "allow_atomic": true, "max_msgs_per_subject": 1}))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C"}))
	for seq := range 3 {
		if i, err := b.consumerInfo("S", "C"); err != nil || i.NumPending != 0 {
			t.Fatalf("before the batch: %+v, %v", i, err)
		}
		header := []string{"Nats-Batch-Id", "one", "Nats-Batch-Sequence", fmt.Sprint(seq + 1)}
		if seq == 2 {
			header = append(header, "Nats-Batch-Commit", "1")
		}
		_, err := b.put("a", "text", header...)
		must(t, err)
	}
	if i, err := b.consumerInfo("S", "C"); err != nil || i.NumPending != 1 {
		t.Errorf("three messages have replaced one another: %d are pending, %v", i.NumPending, err)
	}
}

// A batch that exceeds the per-subject limit is refused as a whole, even if the subject was below its limit
// before. [J-25] [J-101]
func TestBatchOverSubjectLimit(t *testing.T) {
	for _, storage := range []string{"file", "memory"} {
		b := startBench(t, vfs.NewMem(), nil)
		must(t, b.createStream(streamConfig{
			"name": "S", "subjects": []string{"a", "b"}, "allow_atomic": true, "storage": storage,
			"discard": "new", "discard_new_per_subject": true, "max_msgs_per_subject": 2,
		}))
		fill(t, b, "a")
		commit := func(id string, subjects ...string) (err error) {
			for i, subject := range subjects {
				header := []string{"Nats-Batch-Id", id, "Nats-Batch-Sequence", fmt.Sprint(i + 1)}
				if i == len(subjects)-1 {
					header = append(header, "Nats-Batch-Commit", "1")
				}
				_, err = b.put(subject, "text", header...)
			}
			return err
		}
		if err := commit("one", "a", "a", "b"); err == nil || err.Error() != "maximum messages per subject exceeded (10077)" {
			t.Errorf("%s: three messages where two fit: %v", storage, err)
		}
		holds(t, b, storage+", after the batch that was refused", 1, 1)
		must(t, commit("two", "a", "b", "b"))
		holds(t, b, storage+", after one that fits", 4, 1)
	}
}
