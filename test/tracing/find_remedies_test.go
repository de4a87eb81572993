package tracing_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/trace/record/drops"
)

// incident is a stream with the consumer C, which fails to get the message whose id is the stream's name.
type incident struct {
	*system
	t        *testing.T
	name     string
	config   jetstream.StreamConfig
	stream   jetstream.Stream
	consumer jetstream.Consumer
}

func (x *incident) subject() string { return x.name + ".a" }

func (x *incident) send(id string, header ...string) { x.publish(x.t, x.subject(), id, header...) }

// sendAgain publishes the message with a new id.
func (x *incident) sendAgain() { x.send(x.name + "-again") }

// retry has the failed message delivered again.
func (x *incident) retry() { expectStatus(x.t, x.startTool(x.t, "retry", x.name, "C", "--all"), 0) }

func (x *incident) update(change func(*jetstream.StreamConfig)) {
	change(&x.config)
	must[jetstream.Stream](x.t)(x.js.UpdateStream(x.t.Context(), x.config))
}

// createAgain replaces the stream and its consumer by new ones.
func (x *incident) createAgain() {
	check(x.t, x.js.DeleteStream(x.t.Context(), x.name))
	x.stream = x.createStream(x.t, jetstream.StreamConfig{Name: x.name})
	x.consumer = createConsumer(x.t, x.stream, jetstream.ConsumerConfig{Durable: "C"})
}

// end has the consumer's client answer the message, and waits until the consumer is done with it.
func (x *incident) end(answer func(jetstream.Msg) error) {
	x.send(x.name)
	check(x.t, answer(next(x.t, x.consumer)))
	awaitConsumer(x.t, x.consumer, func(i *jetstream.ConsumerInfo) bool { return i.NumAckPending == 0 })
}

// Each remedy of midge find is applied as it reads, and the consumer then gets the message. [I-1]
func TestRemediesOfFindWork(t *testing.T) {
	t.Parallel()
	type config = jetstream.StreamConfig
	const newID = "with a new Nats-Msg-Id"
	displace := func(x *incident) { x.send(x.name); x.send("later") }
	refuseSecond := func(x *incident) { x.send("first"); x.publishRefused(x.t, x.subject(), x.name, 100) }
	raise := func(change func(*config)) func(*incident) {
		return func(x *incident) { x.update(change); x.sendAgain(); x.send("latest") }
	}
	retry := func(change func(*config)) func(*incident) {
		return func(x *incident) { x.update(change); x.send(x.name) }
	}
	s := startSystem(t, 1, "")
	for name, c := range map[string]struct {
		stream   config
		consumer jetstream.ConsumerConfig
		lose     func(*incident)
		remedy   []string // parts of its text
		apply    func(*incident)
	}{
		"nak": {
			consumer: jetstream.ConsumerConfig{MaxDeliver: 1}, lose: func(x *incident) { x.end(jetstream.Msg.Nak) },
			remedy: []string{"why the client sends a NAK, and then", "midge retry"}, apply: (*incident).retry,
		},
		"timeout": {
			consumer: jetstream.ConsumerConfig{MaxDeliver: 1, AckWait: 20 * time.Millisecond},
			lose:     func(x *incident) { x.end(func(jetstream.Msg) error { return nil }) },
			remedy:   []string{"does not acknowledge it. Unless the work was done", "midge retry"}, apply: (*incident).retry,
		},
		"term": {
			lose:   func(x *incident) { x.end(jetstream.Msg.Term) },
			remedy: []string{"why the client has terminated it", "If the consumer needs it", "midge retry"}, apply: (*incident).retry,
		},
		"dismissed": {
			lose: func(x *incident) {
				x.end(jetstream.Msg.Term)
				expectStatus(x.t, x.startTool(x.t, "failed", x.name, "C", "--dismiss", "--all"), 0)
			},
			remedy: []string{"If the consumer needs it, publish the message again", newID}, apply: (*incident).sendAgain,
		},
		"nak_and_purge": {
			consumer: jetstream.ConsumerConfig{MaxDeliver: 1},
			lose:     func(x *incident) { x.end(jetstream.Msg.Nak); check(x.t, x.stream.Purge(x.t.Context())) },
			remedy:   []string{"sends a NAK, and then publish the message again", newID}, apply: (*incident).sendAgain,
		},
		"purge": {
			lose:   func(x *incident) { x.send(x.name); check(x.t, x.stream.Purge(x.t.Context())) },
			remedy: []string{newID, "deny_purge and deny_delete"},
			apply: func(x *incident) {
				x.update(func(c *config) { c.DenyPurge, c.DenyDelete = true, true })
				x.sendAgain()
				if x.stream.Purge(x.t.Context()) == nil || x.stream.DeleteMsg(x.t.Context(), 2) == nil {
					x.t.Error("the message can still be removed")
				}
			},
		},
		"stream": {
			lose:   func(x *incident) { x.send(x.name); x.createAgain() },
			remedy: []string{"create the stream and its consumer again"},
			apply:  func(x *incident) { x.createAgain(); x.send(x.name) },
		},
		"purged_before": { // only the record is left
			lose: func(x *incident) {
				x.send(x.name)
				check(x.t, x.stream.Purge(x.t.Context()))
				x.createAgain()
			},
			remedy: []string{"with a new Nats-Msg-Id. The stream's deny_purge"}, apply: (*incident).sendAgain,
		},
		"unacknowledged": {
			lose: func(x *incident) {
				x.send(x.name)
				next(x.t, x.consumer)
				check(x.t, x.stream.DeleteMsg(x.t.Context(), 1))
			},
			remedy: []string{"Check whether the client has handled it", newID}, apply: (*incident).sendAgain,
		},
		"max_msgs": {stream: config{MaxMsgs: 1}, lose: displace, remedy: []string{"limit", newID}, apply: raise(func(c *config) { c.MaxMsgs = 10 })},
		"max_age": {
			stream: config{MaxAge: 100 * time.Millisecond}, lose: func(x *incident) { x.send(x.name); awaitMessages(x.t, x.stream, 0) },
			remedy: []string{"max_age", newID}, apply: raise(func(c *config) { c.MaxAge = time.Hour }),
		},
		"full": {
			stream: config{MaxMsgs: 1, Discard: jetstream.DiscardNew}, lose: refuseSecond,
			remedy: []string{"Raise"}, apply: retry(func(c *config) { c.MaxMsgs = 10 }),
		},
		"large": {
			stream: config{MaxMsgSize: 100}, lose: refuseSecond,
			remedy: []string{"max_msg_size"}, apply: retry(func(c *config) { c.MaxMsgSize = 1000 }),
		},
		"refused": {
			lose:   func(x *incident) { x.publishRefused(x.t, x.subject(), x.name, 1, "Nats-Expected-Stream", "other") },
			remedy: []string{"error"}, apply: func(x *incident) { x.send(x.name, "Nats-Expected-Stream", x.name) },
		},
		"duplicate": {
			consumer: jetstream.ConsumerConfig{FilterSubject: "duplicate.a"},
			lose: func(x *incident) {
				x.publish(x.t, x.name+".b", x.name)
				x.send(x.name)
			},
			remedy: []string{"new Nats-Msg-Id"}, apply: (*incident).sendAgain,
		},
		"unwanted": {
			stream: config{Retention: jetstream.InterestPolicy}, consumer: jetstream.ConsumerConfig{FilterSubject: "unwanted.b"},
			lose: func(x *incident) { x.send(x.name) }, remedy: []string{"filter"},
			apply: func(x *incident) {
				c := x.consumer.CachedInfo().Config
				c.FilterSubject = x.subject()
				must[jetstream.Consumer](x.t)(x.stream.UpdateConsumer(x.t.Context(), c))
				x.sendAgain()
			},
		},
		"misspelled": {
			lose: func(x *incident) {
				publishCore(x.t, x.js.Conn(), "misspelxed.a", x.name)
				harness.Flush(x.t, x.js.Conn())
			},
			remedy: []string{"spelling"}, apply: func(x *incident) { x.send(x.name) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			c.stream.Name, c.consumer.Durable = name, "C"
			x := &incident{system: s, t: t, name: name, stream: s.createStream(t, c.stream)}
			x.config, x.consumer = x.stream.CachedInfo().Config, createConsumer(t, x.stream, c.consumer)
			c.lose(x)
			expectOneRemedy(t, s.run(t, 1, name).Stdout(), c.remedy...)
			c.apply(x)
			for { // it fails if no further message comes
				m := next(t, x.consumer)
				if m.Subject() == x.subject() && strings.HasPrefix(m.Headers().Get("Nats-Msg-Id"), name) {
					break
				}
			}
		})
	}
}

// [I-1] [I-25]
func TestRemedyForDeletedConsumerWorks(t *testing.T) {
	t.Parallel()
	s := startSystem(t, 1, "")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
	createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C"})
	s.publish(t, "S.a", "left")
	check(t, stream.DeleteConsumer(t.Context(), "C"))
	s.awaitRecord(t, "left", drops.ConsumerDeleted)
	expectText(t, drops.ConsumerDeleted.Remedy(), "If the work is still wanted, create the consumer again")
	check(t, next(t, createConsumer(t, stream, jetstream.ConsumerConfig{Durable: "C"})).DoubleAck(t.Context()))
	s.run(t, 0, "left")
}

// The remedies that change the server's configuration work after a reload. [I-1]
func TestRemediesInConfigurationWork(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	config := func(deny, mappings string, maxStore int) string {
		return fmt.Sprintf(`jetstream { store_dir: %q }
			accounts { A {
				jetstream { max_store: %d }, mappings { %s }
				users: [{ user: app, password: app }, { user: shop, password: shop, permissions: { publish: { deny: %q } } }]
			} }`, dir, maxStore, mappings, deny)
	}
	s := &system{servers: []harness.Server{harness.StartEmbedded(t, config("S.denied", `"S.mapped": nowhere`, 5000))}}
	s.js = s.connect(t, "app")
	stream := s.createStream(t, jetstream.StreamConfig{Name: "S"})
	shop := harness.Connect(t, s.servers[0], nats.UserInfo("shop", "shop"), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}))
	publish := func() {
		publishCore(t, shop, "S.denied", "denied")
		publishCore(t, shop, "S.mapped", "mapped")
		check(t, shop.Flush())
	}
	publish()
	s.publishRefused(t, "S.large", "quota", 6000)
	for id, remedy := range map[string]string{"denied": "publish permissions", "mapped": "remove the mapping", "quota": "limit of the account"} {
		expectOneRemedy(t, s.run(t, 1, id).Stdout(), remedy)
	}
	s.servers[0].Reload(t, config("other", "", 50_000))
	publish()
	must[*jetstream.PubAck](t)(s.js.Publish(t.Context(), "S.large", make([]byte, 6000), jetstream.WithMsgID("quota")))
	awaitMessages(t, stream, 3)
}

// A search goes on past a damaged message, and says so. Its remedy works. [I-1]
func TestDamagedMessage(t *testing.T) {
	t.Parallel()
	s := startSystemWith(t, harness.JetStreamOptions{Size: 1, Config: findAccounts})
	s.createStream(t, jetstream.StreamConfig{Name: "S"})
	for _, id := range []string{"first", "second", "third"} {
		s.publish(t, "S.a", id)
	}
	s.servers[0].Stop(t)
	check(t, filepath.WalkDir(s.cluster.Root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".seg" {
			return err
		}
		return os.WriteFile(path, bytes.Replace(must[[]byte](t)(os.ReadFile(path)), []byte("second"), []byte("SECOND"), 1), 0o600)
	}))
	s.cluster.Start(0)
	for range 2 { // the first search discovers the damage
		expectText(t, s.run(t, 0, "--id", "first").Stdout(), "S 1  S.a", "damage on disk: 1 message")
	}
	expectText(t, s.run(t, 1, "--stream", "S", "--seq", "2").Stdout(), "S 2  damaged on disk",
		"Remedy: Check the disk of the stream's server, and publish the message again")
	s.js = s.connect(t, "app")
	s.publish(t, "S.a", "second-again")
	s.find(t, 0, "--id", "second-again").expect(t, "S:4")
}

// expectOneRemedy checks that the output has one remedy, which stands beside the answer and has the given parts.
func expectOneRemedy(t *testing.T, text string, parts ...string) {
	t.Helper()
	answer, _, _ := strings.Cut(text, "\n\n")
	_, remedy, _ := strings.Cut(answer, "  Remedy: ")
	remedy, _, _ = strings.Cut(remedy, "\n")
	if strings.Count(text, "Remedy: ") != 1 || remedy == "" {
		t.Errorf("want one remedy beside the answer in:\n%s", text)
	}
	expectText(t, remedy, parts...)
}

// A replaced value is no loss. Whoever wants each message follows the advice, and the next one then stays. [I-26]
func TestAdviceOnReplacementWorks(t *testing.T) {
	t.Parallel()
	type config = jetstream.StreamConfig
	s := startSystem(t, 1, "")
	for name, c := range map[string]struct {
		stream  config
		replace func(*incident)
		advice  string
		apply   func(*incident)
	}{
		"per_subject": {
			config{MaxMsgsPerSubject: 1}, func(x *incident) { x.send("later") }, "If each message counts, raise max_msgs_per_subject",
			func(x *incident) { x.update(func(c *config) { c.MaxMsgsPerSubject = 10 }); x.send("latest") },
		},
		"rollup_all": {
			config{AllowRollup: true}, func(x *incident) { x.publish(x.t, x.name+".b", "", "Nats-Rollup", "all") },
			"To replace only the messages on one subject, publish with Nats-Rollup: sub",
			func(x *incident) { x.publish(x.t, x.name+".b", "", "Nats-Rollup", "sub") },
		},
		"rollup_sub": {
			config{AllowRollup: true}, func(x *incident) { x.send("later", "Nats-Rollup", "sub") }, "turn off the stream's allow_rollup_hdrs",
			func(x *incident) {
				x.update(func(c *config) { c.AllowRollup = false })
				x.publishRefused(x.t, x.subject(), "another", 1, "Nats-Rollup", "sub")
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			x := &incident{system: s, t: t, name: name, config: c.stream}
			x.config.Name = name
			x.stream = s.createStream(t, x.config)
			x.config = x.stream.CachedInfo().Config
			createConsumer(t, x.stream, jetstream.ConsumerConfig{Durable: "C"})
			x.send(name)
			c.replace(x)
			expectText(t, s.run(t, notDone, "--stream", name, "--seq", "1").Stdout(), c.advice)

			x.sendAgain()
			c.apply(x)
			must[*jetstream.RawStreamMsg](t)(x.stream.GetMsg(t.Context(), 3))
		})
	}
}
