package jetstream

// Large restores run on fake time, which stands still while they compute, so that no request times out on a busy
// machine.

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/internal/backup"
	"github.com/midge-nats/midge/jetstream/natsstore/samples"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// A larger upload does not raise the memory bound, and a bad file is refused on its first byte or its size.
// [J-121]
func TestRestoreMemoryDoesNotGrowWithTheUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		noise := tarFile{name: "other", data: make([]byte, 2<<20)}
		_, _ = rand.NewChaCha8([32]byte{}).Read(noise.data) // never fails
		consumer := tarFile{name: "obs/C/meta.inf", data: []byte(`{}`)}
		pending := binary.AppendUvarint([]byte{22, 2, 0, 0, 1, 1}, 2<<20)
		for want, file := range map[string]tarFile{
			`o.dat" does not begin`:    {name: "obs/C/o.dat", megabytes: 100, pattern: "\x00"},
			`meta.inf" does not begin`: {name: "obs/C/meta.inf", megabytes: 100, pattern: "\x00"},
			"more than 1048576 bytes":  {name: "obs/C/meta.inf", data: []byte("{"), megabytes: 100, pattern: " "},
			"more than 8388608 bytes":  {name: "meta.inf", data: []byte("{"), megabytes: 100, pattern: " "},
			"without its consumers":    {name: "obs/C/o.dat", data: pending, megabytes: 100, pattern: "\x01"},
			"what its messages need":   {name: "obs/C/o.dat", data: pending, megabytes: 7, pattern: "\x01"},
		} {
			disk, data := vfs.NewMem(), tarOf(t, noise, consumer, file)
			b := startBench(t, disk, nil)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			err := b.restore(streamConfig{"name": "S"}, data)
			runtime.ReadMemStats(&after)
			if allocated := (after.TotalAlloc - before.TotalAlloc) >> 20; !strings.Contains(fmt.Sprint(err), want) || allocated > 40 {
				t.Errorf("%d MB allocated, got %v, want %q", allocated, err, want)
			}
			expectNoRestoreLeftovers(t, b, disk)
		}
	})
}

// All restores on a server share one memory limit, and each releases its memory whether it succeeds or fails.
func TestRestoresShareTheServersMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBench(t, vfs.NewMem(), nil)
		others := b.engine.restoreMemory.NewReservation()
		contents := backupContents{consumers: consumersWithMetadata(30)}
		for i, data := range [][]byte{contents.entriesArchive(t), contents.tar(t)} {
			cfg := streamConfig{"name": fmt.Sprint("S", i)}
			must(t, others.Resize(backup.PoolBytes-10<<20))
			if err := b.restore(cfg, data); !strings.Contains(fmt.Sprint(err), "retry when the others have ended") {
				t.Errorf("with little memory left: %v", err)
			}
			others.Release()
			must(t, b.restore(cfg, data))
			must(t, others.Resize(backup.PoolBytes))
		}
	})
}

func consumersWithMetadata(n int) (all []map[string]any) {
	metadata := map[string]string{"k": strings.Repeat("v", 100_000)}
	for i := range n {
		all = append(all, durableConsumerConfig(fmt.Sprint("C", i), "metadata", metadata))
	}
	return all
}

// Consumers that a create accepts are restored, however well they compress. [J-121]
func TestRestoreOfManyLargeConsumers(t *testing.T) {
	if testing.Short() {
		t.Skip("with the race detector, decoding 25 MB of JSON is slow")
	}
	synctest.Test(t, func(t *testing.T) {
		contents := backupContents{consumers: consumersWithMetadata(250)}
		for _, data := range [][]byte{contents.entriesArchive(t), contents.tar(t)} {
			b := startBench(t, vfs.NewMem(), nil)
			must(t, b.restore(streamConfig{"name": "S", "storage": "memory"}, data))
			if s, err := b.streamInfo("S"); err != nil || s.State.Consumers != len(contents.consumers) {
				t.Errorf("restored: %+v, %v", s.State, err)
			}
		}
	})
}

// In a backup, a consumer's number of pending messages is bounded by the stream's number of messages. The bound applies
// to each consumer separately, not to their sum.
func TestRestoreOfManyPendingMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const messages, consumers = 10_000, 40
		var block []byte
		var stored []archiveEntry
		var members []string
		state := binary.AppendUvarint(binary.AppendUvarint([]byte{22, 2, 0, 0}, messages), messages)
		state = append(binary.AppendUvarint(state, messages), 0)
		for seq := uint64(1); seq <= messages; seq++ {
			block = samples.AppendRecord(block, "S-1", seq, 1, "S", "", "")
			stored = append(stored, archiveEntry{name: "S", seq: seq, time: 1})
			state = append(binary.AppendUvarint(binary.AppendUvarint(state, seq), seq), 0)
			members = append(members, fmt.Sprintf(`"%d":{"Sequence":%[1]d,"Timestamp":1}`, seq))
		}
		const config = `{"ack_policy":"explicit","max_ack_pending":-1}`
		text := fmt.Appendf(nil, `{"config":%s,"state":{"delivered":{"consumer_seq":%d,"stream_seq":%[2]d},"pending":{%s}}}`,
			config, messages, strings.Join(members, ","))
		files := []tarFile{{name: "msgs/1.blk", data: block}}
		entries := []archiveEntry{{name: "state.json", payload: fmt.Appendf(nil, `{"messages":%d}`, messages)}}
		for i := range consumers {
			dir := fmt.Sprint("obs/C", i)
			files = append(files, tarFile{name: dir + "/meta.inf", data: []byte(config)}, tarFile{name: dir + "/o.dat", data: append(state, 0)})
			entries = append(entries, archiveEntry{name: fmt.Sprint("consumers/C", i), payload: text})
		}
		for _, data := range [][]byte{tarOf(t, files...), archive(archiveMagic, append(append(entries, stored...), archiveEntry{})...)} {
			b := startBench(t, vfs.NewMem(), nil)
			must(t, b.restore(streamConfig{"name": "S", "storage": "memory"}, data))
			var info api.ConsumerInfo
			if err := b.requestAPI("CONSUMER.INFO.S.C39", nil, &info); err != nil || info.NumAckPending != messages {
				t.Errorf("%d are pending: %v", info.NumAckPending, err)
			}
		}
		b := startBench(t, vfs.NewMem(), nil)
		err := b.restore(streamConfig{"name": "S"}, archive(archiveMagic, append(entries[1:], archiveEntry{})...))
		if !strings.Contains(fmt.Sprint(err), "what its messages need") {
			t.Errorf("without the messages: %v", err)
		}
	})
}

// A client that keeps uploading after an error gets the error in response to every further chunk, including the final
// empty one. [J-121]
func TestFailedRestoreRespondsToEveryChunk(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	to, err := b.beginRestore(streamConfig{"name": "S"})
	must(t, err)
	_, err = b.request(to, "", []byte("this is no archive")).ack()
	must(t, err)
	for i, data := range []string{"more", "more", "more", ""} {
		if _, err := b.request(to, "", []byte(data)).ack(); apiErrorCode(err) != 10062 {
			t.Errorf("chunk %d: %v", i, err)
		}
	}
}

// A stream may begin at any sequence that a create accepts, and be full. [J-121]
func TestRestoreOfHighSequences(t *testing.T) {
	for _, first := range []uint64{1<<62 + 1, api.MaxSeq} {
		for _, storage := range []string{"file", "memory"} {
			b := startBench(t, vfs.NewMem(), nil)
			state := archiveEntry{name: "state.json", payload: fmt.Appendf(nil, `{"last_seq":%d}`, first+1)}
			data := archive(archiveMagic, state, archiveEntry{name: "S", seq: first, time: 1}, archiveEntry{name: "S", seq: first + 1, time: 1}, archiveEntry{})
			must(t, b.restore(streamConfig{"name": "S", "storage": storage, "first_seq": first, "discard": "new", "max_msgs": 2}, data))
			if s, err := b.streamInfo("S"); err != nil || s.State.Messages != 2 || s.State.FirstSeq != first || s.State.LastSeq != first+1 {
				t.Errorf("%s from %d: %+v, %v", storage, first, s.State, err)
			}
		}
	}
}

// The backup of a replicated stream and its consumers can be restored as a stream with one replica.
func TestRestoredConsumerFollowsTheStreamsReplicas(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	contents := backupContents{consumers: []map[string]any{durableConsumerConfig("A", "num_replicas", 3)}}
	must(t, b.restore(streamConfig{"name": "S", "num_replicas": 1}, contents.entriesArchive(t)))
	var info api.ConsumerInfo
	if err := b.requestAPI("CONSUMER.INFO.S.A", nil, &info); err != nil || info.Config.Replicas != 0 {
		t.Errorf("restored: %+v, %v", info.Config, err)
	}
}
