package jetstream

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/vfs"
)

// expectRefusal checks that err has the text want, or is nil if want is empty.
func expectRefusal(t *testing.T, what any, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%v: got %v, want %q", what, err, want)
	}
}

// An update cannot give a work queue's job to a second consumer. [J-27] [J-32]
func TestUpdateKeepsWorkQueueConsumersApart(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a.>"}, "retention": "workqueue"}))
	must(t, b.createConsumer("S", durableConsumerConfig("A")))
	must(t, b.createConsumer("S", durableConsumerConfig("A", "filter_subject", "a.1")))
	must(t, b.createConsumer("S", durableConsumerConfig("B", "filter_subject", "a.2")))
	for _, step := range []struct {
		config map[string]any
		want   string
	}{
		{durableConsumerConfig("B", "filter_subject", "a.*"), "not unique"},
		{durableConsumerConfig("B", "filter_subject", "a.1"), "not unique"},
		{durableConsumerConfig("B", "filter_subjects", []string{"a.2", "*.1"}), "not unique"},
		{durableConsumerConfig("B"), "multiple non-filtered"},
		{durableConsumerConfig("B", "filter_subject", "a.2", "sourcing", true), "sourcing can not be updated"},
		{durableConsumerConfig("B", "filter_subjects", []string{"a.2", "a.3.x"}), ""},
		{durableConsumerConfig("B", "filter_subject", "a.3.*"), ""},
		{durableConsumerConfig("A", "filter_subject", "a.3.y"), "not unique"},
		{durableConsumerConfig("A", "filter_subject", "a.*"), ""},
	} {
		expectRefusal(t, step.config, b.createConsumer("S", step.config), step.want)
	}
}

// Consumers that overlap already are restored and opened, and can be separated one at a time. [J-32]
func TestOverlappingWorkQueueConsumersKeepWorking(t *testing.T) {
	disk := vfs.NewMem()
	b := startBench(t, disk, nil)
	backup := backupContents{
		consumers: []map[string]any{durableConsumerConfig("A", "filter_subject", "a.*"), durableConsumerConfig("B", "filter_subject", "a.*")},
	}
	must(t, b.restore(streamConfig{"name": "S", "subjects": []string{"a.>"}, "retention": "workqueue"}, backup.entriesArchive(t)))
	b.stop()
	b = startBench(t, disk, nil)
	for _, name := range []string{"A", "B"} {
		_, err := b.consumerInfo("S", name)
		must(t, err)
	}
	must(t, b.createConsumer("S", durableConsumerConfig("A", "filter_subject", "a.*", "max_deliver", 5)))
	expectRefusal(t, "a wider filter", b.createConsumer("S", durableConsumerConfig("A", "filter_subject", "a.>")), "not unique")
	must(t, b.createConsumer("S", durableConsumerConfig("A", "filter_subject", "a.1")))
	must(t, b.createConsumer("S", durableConsumerConfig("B", "filter_subject", "a.2")))
}

// A client can repeat a create whose response it has missed, also if the consumer is not durable. [J-32]
func TestRepeatedCreateOfNamedConsumer(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S"}))
	create := func(description string) error {
		cfg := map[string]any{"name": "C", "description": description, "inactive_threshold": time.Hour}
		return b.requestAPI("CONSUMER.CREATE.S.C", map[string]any{"stream_name": "S", "action": "create", "config": cfg}, nil)
	}
	must(t, create("one"))
	must(t, create("one"))
	expectRefusal(t, "another configuration", create("two"), "already exists")
}

// An update does not lead to a state that a create refuses. [J-12]
func TestStreamUpdateIsCheckedLikeCreate(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	must(t, b.createStream(streamConfig{"name": "S", "subjects": []string{"a"}}))
	must(t, b.createConsumer("S", durableConsumerConfig("P", "deliver_subject", "d.1")))
	for want, cfg := range map[string]streamConfig{
		"deliver subject of consumers: P": {"name": "S", "subjects": []string{"a", "d.*"}},
		"has no mirror":                   {"name": "S", "subjects": []string{"a"}, "mirror_direct": true},
	} {
		expectRefusal(t, cfg, b.requestAPI("STREAM.UPDATE.S", cfg, nil), want)
	}
	if info, err := b.streamInfo("S"); err != nil || len(info.Config.Subjects) != 1 || info.Config.MirrorDirect {
		t.Errorf("after the refused updates: %+v, %v", info, err)
	}
	must(t, b.requestAPI("STREAM.UPDATE.S", streamConfig{"name": "S", "subjects": []string{"a", "d.2"}}, nil))
}

// A stream without max_bytes cannot be scaled into a tier that allows no storage. [JC-65]
func TestUpdateIntoTierWithoutStorage(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	memoryOnly := api.Unlimited
	memoryOnly.MaxStore = 0
	must(t, b.engine.EnableAccount(b.account, api.Unlimited, Tiers{"R1": api.Unlimited, "R3": memoryOnly}))
	acc := b.engine.account(b.account.Name())
	for storage, want := range map[api.Storage]*api.Error{api.FileStorage: api.ErrStorageResourcesExceeded, api.MemoryStorage: nil} {
		old, next := &api.StreamConfig{Name: "S", Storage: storage, Replicas: 1}, &api.StreamConfig{Name: "S", Storage: storage, Replicas: 3}
		if err := acc.checkAccountReservation(next, old); err != want {
			t.Errorf("%s: got %v, want %v", storage, err, want)
		}
	}
}

// Sealing changes settings that some features need. The result still passes the checks of an update or a restore.
// [J-12]
func TestSealedConfigurationStaysValid(t *testing.T) {
	b := startBench(t, vfs.NewMem(), nil)
	for feature, value := range map[string]any{"allow_msg_counter": true, "allow_msg_schedules": true, "subject_delete_marker_ttl": time.Minute} {
		cfg := streamConfig{"name": feature, feature: value}
		must(t, b.createStream(cfg))
		cfg["sealed"] = true
		must(t, b.requestAPI("STREAM.UPDATE."+feature, cfg, nil))
		info, err := b.streamInfo(feature)
		must(t, err)
		expectRefusal(t, feature, b.requestAPI("STREAM.UPDATE."+feature, info.Config, nil), "")
	}
}
