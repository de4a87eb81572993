package jetstream

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/vfs"
)

// backUp returns the archive of stream S.
func (b *bench) backUp(t *testing.T) (archive []byte) {
	t.Helper()
	chunks := b.listen("chunks")
	defer chunks.close()
	must(t, b.requestAPI("STREAM.SNAPSHOT.S", map[string]any{"deliver_subject": chunks.subject}, nil))
	for {
		m, err := chunks.next()
		must(t, err)
		if m.payload == "" {
			return archive
		}
		archive = append(archive, m.payload...)
		if m.reply != "" {
			b.send(m.reply, "", "", nil)
		}
	}
}

// A stream stores messages that no client could have published to it. Its backup is restored nevertheless. [J-121]
func TestWhatAStreamStoresIsRestored(t *testing.T) {
	const maxPayload = 100_000
	long := strings.Repeat("x", 3000)
	for name, c := range map[string]struct {
		config   streamConfig
		subjects []string
		payload  int
	}{
		"transformed subjects": {
			config:   streamConfig{"subjects": []string{"a.*"}, "subject_transform": map[string]any{"src": "a.*", "dest": "{{split(1,-)}}"}},
			subjects: []string{"a.-", "a.>-b", "a.*-b"},
		},
		"header of a source": {
			config:   streamConfig{"sources": []any{map[string]any{"name": "ORIGIN", "filter_subject": "o." + long}}},
			subjects: []string{"o." + long}, payload: maxPayload,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := startBench(t, vfs.NewMem(), func(o *Options) { o.MaxPayload = maxPayload })
				c.config["name"] = "S"
				must(t, b.createStream(streamConfig{"name": "ORIGIN", "subjects": []string{"o.*"}}))
				must(t, b.createStream(c.config))
				for _, subject := range c.subjects {
					_, err := b.put(subject, strings.Repeat("p", c.payload))
					must(t, err)
				}
				<-time.After(time.Second)
				archive := b.backUp(t)
				synctest.Wait()
				must(t, b.requestAPI("STREAM.DELETE.ORIGIN", nil, nil))
				must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
				must(t, b.restore(c.config, archive))
				if s, err := b.streamInfo("S"); err != nil || s.State.Messages != uint64(len(c.subjects)) {
					t.Errorf("restored: %+v, %v", s.State, err)
				}
			})
		})
	}
}

// A delete that fails leaves the stream as it was, with the consumers that exist only in memory. [J-73]
func TestFailedDeleteKeepsConsumers(t *testing.T) {
	disk := &vfs.Faults{FS: vfs.NewMem()}
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	must(t, b.createConsumer("S", durableConsumerConfig("C", "mem_storage", true)))
	fill(t, b, "a", "a")
	_, err := b.fetch("S", "C", 1)
	must(t, err)
	deletions := b.listen("$JS.EVENT.ADVISORY.CONSUMER.DELETED.>")
	disk.SetHook(func(_ int, op vfs.Op, name string) error {
		if op == vfs.OpRename && strings.Contains(name, "/S/") {
			return fmt.Errorf("%s cannot be renamed", name)
		}
		return nil
	})
	if err := b.requestAPI("STREAM.DELETE.S", nil, nil); !strings.Contains(fmt.Sprint(err), "the stream stays") {
		t.Fatalf("the delete gets %v", err)
	}
	if info, err := b.consumerInfo("S", "C"); err != nil || info.NumAckPending != 1 {
		t.Errorf("the consumer is %+v, %v", info, err)
	}
	if m, isSent := deletions.poll(); isSent {
		t.Errorf("%s was published", m.subject)
	}
	disk.SetHook(func(int, vfs.Op, string) error { return nil })
	must(t, b.requestAPI("STREAM.DELETE.S", nil, nil))
}
