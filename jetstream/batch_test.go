package jetstream

import (
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/base/memlimit"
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

// The open batches of all streams share the memory budget, and give it back when they end.
func TestOpenBatchesShareBudget(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	memlimit.SizeBuffers(3 << 20)
	defer memlimit.SizeBuffers(memlimit.None)
	stage := func(stream string) error {
		_, err := b.put(stream, string(make([]byte, 400_000)), "Nats-Batch-Id", "id", "Nats-Batch-Sequence", "1")
		return err
	}
	for _, name := range []string{"A", "B", "C"} {
		must(t, b.createStream(streamConfig{"name": name, "allow_atomic": true}))
	}
	must(t, stage("A"))
	must(t, stage("B"))
	if err := stage("C"); err == nil || err.Error() != "atomic publish too many inflight (10210)" {
		t.Fatalf("a third batch: %v", err)
	}
	must(t, b.requestAPI("STREAM.DELETE.A", nil, nil))
	must(t, stage("C"))
}

// A consumer's pending count excludes messages that were replaced within their own batch. [J-33]
func TestPendingExcludesMessagesReplacedInBatch(t *testing.T) {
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
		expectStreamState(t, b, storage+", after the batch that was refused", 1, 1)
		must(t, commit("two", "a", "b", "b"))
		expectStreamState(t, b, storage+", after one that fits", 4, 1)
	}
}

// A batch that is abandoned stores nothing, cannot be committed later, and is reported in an advisory. [J-101]
func TestAbandonedBatches(t *testing.T) {
	for _, c := range []struct {
		reason   string
		then     func(*testing.T, *bench) // runs after two messages were staged
		third    []string                 // further headers of the third message
		wantCode uint16                   // error code in the response to the third message
	}{
		{reason: "large", wantCode: 10199},
		{reason: "unsupported", third: []string{"Nats-Required-Api-Level", "999"}, wantCode: 10185},
		{reason: "timeout", then: func(*testing.T, *bench) { <-time.After(11 * time.Second) }, wantCode: 10176},
		{reason: "incomplete", wantCode: 10176, then: func(t *testing.T, b *bench) {
			for _, allow := range []bool{false, true} {
				must(t, b.requestAPI("STREAM.UPDATE.S", streamConfig{"name": "S", "subjects": []string{"a"}, "allow_atomic": allow}, nil))
			}
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := startBench(t, vfs.NewMem(), func(o *Options) { o.Limits.MaxBatchSize = 2 })
			must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}, "allow_atomic": true}))
			advisories := b.listen("$JS.EVENT.ADVISORY.STREAM.BATCH_ABANDONED.S")
			stage := func(seq string, more ...string) error {
				_, err := b.put("a", "text", append([]string{"Nats-Batch-Id", "one", "Nats-Batch-Sequence", seq}, more...)...)
				return err
			}
			must(t, stage("1"))
			must(t, stage("2"))
			if c.then != nil {
				c.then(t, b)
			}
			if err := stage("3", c.third...); apiErrorCode(err) != c.wantCode {
				t.Errorf("%s: the third message: %v, want %d", c.reason, err, c.wantCode)
			}
			var got struct{ Account, Stream, Batch, Reason string }
			must(t, json.Unmarshal([]byte(expectStatus(t, advisories, "").payload), &got))
			if got.Account != "" || got.Stream != "S" || got.Batch != "one" || got.Reason != c.reason {
				t.Errorf("%s: advisory %+v", c.reason, got)
			}
			if err := stage("3", "Nats-Batch-Commit", "eob"); apiErrorCode(err) != 10176 {
				t.Errorf("%s: a later commit: %v", c.reason, err)
			}
			expectStreamState(t, b, c.reason, 0, 0)
		})
	}
}
