package jetstream_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// This file is about what a store has besides file streams: memory streams, MQTT sessions, the history and flows.

const (
	// stateConfig asks for the history on disk, which a simulated server does not keep by default.
	stateConfig = "mqtt { listen: \"127.0.0.1:-1\" }\ntrace { history { max_bytes: 1MB } }"
	// recordedAtFile is the file in an archive that says when its servers had stopped.
	recordedAtFile = "recorded"
	// memorySecret is in the body and the id of each message of a memory stream.
	memorySecret = "secret-of-a-memory-stream"
)

func recordedDevice(id string, isPersistent bool) harness.MQTTOptions {
	return harness.MQTTOptions{ID: id, Resume: isPersistent, User: "a", Password: "a"}
}

// fillState stores what TestStateOfReleasesOpens looks for. It follows fillSample.
func (s *jsCluster) fillState(replicas int) {
	t, js := s.t, s.clients[0]
	ctx := t.Context()
	for _, name := range []string{"MEM", "SHRUNK"} {
		config := jetstream.StreamConfig{Name: name, Replicas: replicas, Storage: jetstream.MemoryStorage}
		retry(t, name+" is created", func(ctx context.Context) error { return errOf(js.CreateStream(ctx, config)) })
		for seq := 1; seq <= 3; seq++ {
			text := fmt.Sprint(memorySecret, seq)
			retry(t, "a message is stored", func(ctx context.Context) error {
				return errOf(js.Publish(ctx, name, []byte(text), jetstream.WithMsgID(text)))
			})
		}
		if name == "SHRUNK" && replicas > 1 {
			s.scale(config, 1)
		}
	}
	must[jetstream.Consumer](t)(js.CreateConsumer(ctx, "MEM", jetstream.ConsumerConfig{Durable: "C"}))
	s.takeNext("MEM", "C", 1)

	harness.ConnectDevice(t, s.servers[0], recordedDevice("reader", true)).Subscribe("lamp", 2).Disconnect()
	harness.ConnectDevice(t, s.servers[0], recordedDevice("worker", true)).Subscribe("$share/g/jobs", 1).Disconnect()
	publisher := harness.ConnectDevice(t, s.servers[0], recordedDevice("publisher", false))
	publisher.Publish("lamp", "on", 1)
	publisher.Publish("lamp", "off", 2)
	publisher.PublishRetained("door", "open", 1)
	publisher.Disconnect()

	shop := harness.Connect(t, s.servers[0], nats.UserInfo("a", "a"), nats.Name("shop"))
	for range 3 {
		harness.Publish(t, shop, "news", "nobody listens")
	}
	harness.Flush(t, shop)
	must[*jetstream.PubAck](t)(js.Publish(ctx, "S", []byte("another body"), jetstream.WithMsgID("id1")))
}

// The memory streams, MQTT sessions, history and flows of a release open too. Those of 0.6.0 are migrated: it has kept
// replicated memory streams in files, no consumers for shared subscriptions, and some facts of a drop only as words.
// [J-120] [JC-59] [JC-115]
func TestStateOfReleasesOpens(t *testing.T) {
	for _, release := range []string{"0.6.0-full", "0.7.0"} {
		is060 := release == "0.6.0-full"
		for _, size := range []int{1, 3} {
			t.Run(fmt.Sprint(release, " on ", size), func(t *testing.T) {
				simulateAfterRecording(t, release, size, func(s *jsCluster) {
					s.expectHistory()
					if !is060 {
						s.expectRecordedFlow()
					}
					s.expectDevices()
					switch {
					case s.alone:
						if _, err := s.clients[0].Stream(s.t.Context(), "MEM"); !errors.Is(err, jetstream.ErrStreamNotFound) {
							s.t.Errorf("a standalone server's memory stream has not ended with the process: %v", err)
						}
					case is060:
						s.expectWholeMemoryStreams()
					default:
						s.expectEmptyMemoryStreams()
					}
					s.expectNoMemoryMessagesOnDisk()
				})
			})
		}
	}
}

// simulateAfterRecording opens the stores of a release at the time of their recording, because flows expire.
func simulateAfterRecording(t *testing.T, release string, size int, scenario func(*jsCluster)) {
	if os.Getenv("MIDGE_REAL_TIME") != "" {
		t.Skip("it sets the clock")
	}
	harness.Simulate(t, func(t *testing.T) {
		dir := t.TempDir()
		unpack(t, filepath.Join("testdata", "releases", release+".tgz"), dir)
		var recordedAt time.Time
		check(t, recordedAt.UnmarshalText(must[[]byte](t)(os.ReadFile(filepath.Join(dir, recordedAtFile)))))
		time.Sleep(time.Until(recordedAt))
		s := releaseCluster(t, dir, size)
		s.extraConfig = stateConfig
		s.startAllWith(harness.StartEmbedded)
		s.awaitAllHealthy()
		scenario(s)
	})
}

func (s *jsCluster) expectHistory() {
	find := func(q drops.Query) []drops.Entry {
		var a drops.Answer
		harness.RequestJSON(s.t, s.conns[0], api.Prefix+drops.FindRequest, string(must[[]byte](s.t)(json.Marshal(q))), &a)
		return a.Drops
	}
	if got := find(drops.Query{Subject: "news"}); len(got) != 3 || got[0].Reason != drops.NoInterest.String() || got[0].From.Name != "shop" {
		s.t.Errorf("the drops on news are %+v", got)
	}
	if got := find(drops.Query{ID: "id1"}); len(got) != 1 || got[0].Seq != 1 || got[0].Comparison != drops.DuplicateOtherPayload {
		s.t.Errorf("the drops of id1 are %+v", got)
	}
}

// expectRecordedFlow wants the figures without the published subject, which nothing has declared.
func (s *jsCluster) expectRecordedFlow() {
	var r flows.Report
	q := flows.Query{Since: time.Now().Add(-time.Hour)}
	harness.RequestJSON(s.t, s.conns[0], api.Prefix+flows.Request, string(must[[]byte](s.t)(json.Marshal(q))), &r)
	for _, f := range r.Flows {
		if f.Role == flows.Send && f.Client == "shop" && f.Subject == flows.Other && f.Messages == 3 {
			return
		}
	}
	s.t.Errorf("the flows are %+v", r.Flows)
}

func (s *jsCluster) expectDevices() {
	t, srv := s.t, s.servers[len(s.servers)-1]
	harness.ConnectDevice(t, srv, recordedDevice("reader", true)).ExpectMessages("lamp on q1", "lamp off q2")
	publisher := harness.ConnectDevice(t, srv, recordedDevice("publisher", false)).Subscribe("door", 1)
	publisher.ExpectMessages("door open q1 retained")

	// Only the consumer of the group keeps a job while its member is away.
	harness.ConnectDevice(t, srv, recordedDevice("worker", true)).Disconnect()
	publisher.Publish("jobs", "paint", 1)
	if job := harness.ConnectDevice(t, srv, recordedDevice("worker", true)).Next(); job.Payload != "paint" { // may have the DUP flag
		t.Errorf("the worker gets %+v", job)
	}
}

// expectWholeMemoryStreams checks the messages on each replica, and the position of the consumer.
func (s *jsCluster) expectWholeMemoryStreams() {
	expectAll := func(name string) {
		s.expectMessages(name, 3)
		for seq := uint64(1); seq <= 3; seq++ {
			s.expectStored(name, seq, fmt.Sprint(memorySecret, seq))
		}
	}
	for leader := range s.servers {
		s.moveLeaderTo("MEM", leader)
		expectAll("MEM")
	}
	expectAll("SHRUNK")
	s.takeNext("MEM", "C", 2)
}

// expectEmptyMemoryStreams checks that the streams and the consumer go on after the sequences that were used.
func (s *jsCluster) expectEmptyMemoryStreams() {
	for _, name := range []string{"SHRUNK", "MEM"} {
		s.expectMessages(name, 0)
		ack := must[*jetstream.PubAck](s.t)(s.clients[0].Publish(s.t.Context(), name, []byte(memorySecret)))
		if ack.Sequence <= 3 {
			s.t.Errorf("%s uses sequence %d again", name, ack.Sequence)
		}
		if name == "MEM" {
			s.takeNext(name, "C", ack.Sequence)
		}
	}
}

// expectNoMemoryMessagesOnDisk stops the servers.
func (s *jsCluster) expectNoMemoryMessagesOnDisk() {
	for i := range s.servers {
		s.stop(i)
	}
	for _, dir := range s.dirs {
		check(s.t, filepath.WalkDir(dir, func(file string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			data, err := os.ReadFile(file)
			if bytes.Contains(data, []byte(memorySecret)) {
				s.t.Errorf("%s has a message of a memory stream", file)
			}
			return err
		}))
	}
}
