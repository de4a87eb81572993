package jetstream

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// However slowly a client uploads a backup, others can create streams. A stream that takes the subjects
// meanwhile keeps them. [J-121]
func TestRestoreDoesNotBlockStreamCreation(t *testing.T) {
	for _, taken := range []bool{false, true} {
		b := startBench(t, vfs.NewMem(), nil)
		var to api.RestoreResponse
		must(t,
			b.requestAPI("STREAM.RESTORE.S", map[string]any{"config": streamConfig{"name": "S", "subjects": []string{"a.*"}}, "state": map[string]any{}}, &to))
		data := archive(archiveMagic, archiveEntry{name: "a.1", seq: 1}, archiveEntry{})
		if m, err := b.request(to.DeliverSubject, "", data[:5]).next(); err != nil || m.payload != "" {
			t.Fatalf("the first chunk: %q, %v", m.payload, err)
		}
		if err := b.createStream(streamConfig{"name": "S", "subjects": []string{"b"}}); err == nil {
			t.Error("there are two streams of one name")
		}
		subject := "c.*"
		if taken {
			subject = "a.*"
		}
		must(t, b.createStream(streamConfig{"name": "T", "subjects": []string{subject}}))
		if m, err := b.request(to.DeliverSubject, "", data[5:]).next(); err != nil || m.payload != "" {
			t.Fatalf("the second chunk: %q, %v", m.payload, err)
		}
		m, err := b.request(to.DeliverSubject, "", nil).next()
		if err != nil || strings.Contains(m.payload, "subjects overlap") != taken {
			t.Errorf("its subjects are taken: %v, the end: %s, %v", taken, m.payload, err)
		}
		if _, err := b.streamInfo("S"); (err != nil) != taken {
			t.Errorf("its subjects are taken: %v, the stream: %v", taken, err)
		}
	}
}

// A new server in a cluster recovers its stream directories only after it has joined the meta group, and may already be
// restoring a stream by then. The recovery must not remove that stream's directory as the leftover of a crash. [J-121]
func TestRecoverySparesARunningRestore(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	to, err := b.beginRestore(streamConfig{"name": "S"})
	must(t, err)
	data := backupContents{consumers: []map[string]any{durableConsumerConfig("C")}}.entriesArchive(t)
	_, err = b.request(to, "", data[:1]).ack()
	must(t, err)
	for _, acc := range b.engine.accountList() {
		acc.catalog.Load()
	}
	must(t, b.upload(to, data[1:]))
}

// A restore ends when its client is silent for five seconds. It leaves nothing behind, and can be repeated. [J-121]
func TestSilentClientAbortsRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		b := startBench(t, disk, nil)
		config, data := streamConfig{"name": "S"}, backupContents{messages: 3, subject: "S"}.entriesArchive(t)
		to, err := b.beginRestore(config)
		must(t, err)
		_, err = b.request(to, "", data[:len(data)-1]).ack()
		must(t, err)
		<-time.After(6 * time.Second)
		if _, err := b.request(to, "", data[len(data)-1:]).ack(); !strings.Contains(fmt.Sprint(err), "restore timed out") {
			t.Errorf("a late chunk: %v", err)
		}
		<-time.After(time.Minute)
		expectNoRestoreLeftovers(t, b, disk)
		must(t, b.restore(config, data))
		expectStreamState(t, b, "after the second restore", 3, 1)
	})
}
