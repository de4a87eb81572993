package jetstream

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
	"github.com/midge-nats/midge/internal/testkit/testutil"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// Creating a short-lived consumer does not wait for a sync. It survives a kill, and may or may not survive a
// power cut; neither is a health problem. A long-lived consumer survives both. [J-60] [J-71]
func TestShortLivedConsumers(t *testing.T) {
	disk := vfs.NewMem()
	faults := &vfs.Faults{FS: disk}
	b := startBench(t, faults, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	make1 := func(name string, threshold time.Duration) {
		must(t, b.requestAPI("CONSUMER.CREATE.S."+name, map[string]any{"stream_name": "S", "config": map[string]any{
			"name": name, "ack_policy": "explicit", "inactive_threshold": threshold,
		}}, nil))
	}
	make1("long", time.Hour)
	resume := make(chan struct{})
	faults.SetHook(func(_ int, op vfs.Op, _ string) error {
		if op == vfs.OpSync {
			<-resume
		}
		return nil
	})
	make1("short", layout.ShortLivedThreshold)
	killed := disk.Clone()
	var cut []*vfs.Mem
	seed := testutil.Seed(t)
	for i := range 50 {
		cut = append(cut, disk.Crash(rand.New(rand.NewPCG(seed, uint64(i)))))
	}
	close(resume)
	make1("short", time.Hour) // a longer threshold moves the consumer to the directory of long-lived consumers
	for _, name := range disk.Files() {
		if strings.Contains(name, "/passing/") {
			t.Errorf("left behind: %s", name)
		}
	}

	after := func(disk *vfs.Mem) (short bool) {
		b := startBench(t, disk, nil)
		defer b.stop()
		if _, err := b.consumerInfo("S", "long"); err != nil {
			t.Errorf("the one that lives longer: %v", err)
		}
		if problems := b.engine.Health("", "", ""); len(problems) > 0 {
			t.Errorf("health problems: %+v", problems)
		}
		_, err := b.consumerInfo("S", "short")
		return err == nil
	}
	if !after(killed) {
		t.Error("it is gone when the process was killed")
	}
	for _, disk := range cut {
		after(disk)
	}
}

// An ephemeral memory consumer is lost with the server. An interest stream then removes the messages that it kept only
// for that consumer, as on a delete, and keeps those that others need. [J-27]
func TestLostMemoryConsumerReleasesMessages(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a.*"}, "retention": "interest"}))
	config := map[string]any{"name": "M", "ack_policy": "explicit", "mem_storage": true, "inactive_threshold": time.Hour}
	must(t, b.requestAPI("CONSUMER.CREATE.S.M", map[string]any{"stream_name": "S", "config": config}, nil))
	must(t, b.createConsumer("S", map[string]any{"durable_name": "C", "ack_policy": "explicit"}))
	fill(t, b, "a.1", "a.1", "a.2")
	got, err := b.fetch("S", "C", 2)
	must(t, err)
	for _, m := range got {
		_, err := b.request(m.reply, "", nil).next()
		must(t, err)
	}
	expectStreamState(t, b, "while both consumers are there", 3, 1)
	killed := disk.Clone()
	b.stop()
	for how, disk := range map[string]*vfs.Mem{"stopped": disk, "killed": killed} {
		b := startBench(t, disk, nil)
		expectStreamState(t, b, "after the server was "+how, 1, 3)
		if _, err := b.consumerInfo("S", "M"); err == nil {
			t.Errorf("%s: the consumer in memory is still there", how)
		}
		for _, name := range disk.Files() {
			if strings.Contains(name, "/passing/") {
				t.Errorf("%s: left behind: %s", how, name)
			}
		}
		b.stop()
	}
}
