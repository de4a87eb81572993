package jetstream_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// operation is a row of the table. It can be repeated, and leaves the system about as large as it was: what it creates,
// it also deletes.
type operation struct {
	name         string
	run          func(s *grownSystem)
	prepare      func(s *grownSystem) // runs once, and is not measured
	linearity    *linearity
	needsCluster bool
	needsBinary  bool
	waits        bool // for a timer or an election, so a round runs it once
}

// linearity lists the dimensions in which an operation is linear by nature.
type linearity struct {
	dimensions []string
}

var (
	// Each distinct token in the wildcard's place is looked up.
	tokensAfterWildcard = &linearity{[]string{"subjects"}}
	// The consumer finds the last message of each matching subject before its first delivery.
	lastPerSubject = &linearity{[]string{"subjects"}}
	// The change applies to every pending message, as does one of backoff, max_deliver, the filters or the deliver
	// subject.
	changeOfAckWait = &linearity{[]string{"pending"}}
	// The consumer counts the retried messages among the pending ones.
	retryOfFailed = &linearity{[]string{"pending"}}
	// Every consumer moves past the purged messages.
	purgeOfOldest = &linearity{[]string{"consumers"}}
	// The new leader opens every consumer, and schedules the redelivery of its pending messages.
	leaderChange = &linearity{[]string{"consumers", "pending"}}
	// Totals and health checks visit every stream or account.
	accountTotals = &linearity{[]string{"streams"}}
	serverTotals  = &linearity{[]string{"streams", "accounts"}}
	allAccounts   = &linearity{[]string{"accounts"}}
)

func op(name string, run func(s *grownSystem)) operation { return operation{name: name, run: run} }

func (o operation) linear(l *linearity) operation {
	o.linearity = l
	return o
}

func (o operation) inCluster() operation {
	o.needsCluster = true
	return o
}

func (o operation) after(prepare func(s *grownSystem)) operation {
	o.prepare = prepare
	return o
}

// apiOp sends one request. Its name is the subject, and the given description.
func apiOp(subject, description string, body object) operation {
	return op(strings.TrimSpace(subject+" "+description), func(s *grownSystem) { s.api(subject, body) })
}

// phases returns the table. The later phases remove the oldest messages and move leaders, which the earlier ones rely
// on.
func phases() [][]operation {
	return [][]operation{
		slices.Concat(coreOperations(), publishOperations(), readOperations(), streamOperations(), consumerOperations(),
			ackOperations(), mqttOperations(), pageOperations()),
		removalOperations(),
		leaderOperations(),
	}
}

func coreOperations() []operation {
	roundTrip := func(filter, queue string) func(s *grownSystem) {
		return func(s *grownSystem) {
			prefix := s.unique("core.")
			sub, err := s.nc.QueueSubscribe(prefix+filter, queue, func(m *nats.Msg) { _ = m.Respond(nil) }) // the request fails if this does
			s.check(err)
			s.publish(prefix + ".a")
			s.check(sub.Unsubscribe())
		}
	}
	return []operation{
		op("CONNECT", func(s *grownSystem) {
			nc, err := harness.Dial(s.servers[0])
			s.check(err)
			nc.Close()
		}),
		op("SUB, PUB and UNSUB", roundTrip(".a", "")),
		op("SUB, PUB and UNSUB with a wildcard", roundTrip(".*", "")),
		op("SUB, PUB and UNSUB in a queue group", roundTrip(".a", "queue")),
		op("PUB with a trace", func(s *grownSystem) {
			s.check(s.nc.PublishMsg(newMsg("traced", "Nats-Trace-Dest", "inbox.trace")))
			s.next()
		}),
	}
}

func publishOperations() []operation {
	publish := func(name, subject string, headers ...string) operation {
		return op("publish "+name, func(s *grownSystem) { s.publish(subject, headers...) })
	}
	return []operation{
		publish("to LOG", "LOG.op.plain"),
		publish("to WORK", "WORK.op.plain"),
		publish("to INTEREST", "INTEREST.op.plain"),
		publish("without interest", "INTEREST.unwanted"),
		publish("over a key's value", "KV.op.key"),
		publish("of a duplicate", "LOG.op.plain", "Nats-Msg-Id", "same"),
		publish("with a TTL", "LOG.op.plain", "Nats-TTL", "1h"),
		publish("with a rollup", "LOG.op.rollup", "Nats-Rollup", "sub"),
		publish("with a rollup of a key", "KV.op.key", "Nats-Rollup", "sub"),
		publish("with a transform", "LOG.op.transformed"),
		publish("with a republish", "LOG.op.republished"),
		publish("of a schedule", "LOG.op.schedule", "Nats-Schedule", "@every 1h", "Nats-Schedule-Target", "LOG.op.target"),
		{name: "publish of a schedule that is due", waits: true, run: func(s *grownSystem) {
			s.publish("LOG.op.due", "Nats-Schedule", "@at 2020-01-01T00:00:00Z", "Nats-Schedule-Target", "LOG.pushed.due")
			s.next()
		}},
		op("publish on a new subject", func(s *grownSystem) { s.publish(s.unique("KV.op.new")) }),
		op("publish with a rollup of a new subject", func(s *grownSystem) { s.publish(s.unique("LOG.op.new"), "Nats-Rollup", "sub") }),
		op("publish with an ID", func(s *grownSystem) { s.publish("LOG.op.plain", "Nats-Msg-Id", s.unique("id")) }),
		op("publish with an expected sequence", func(s *grownSystem) {
			seq := fmt.Sprint(s.publish("KV.op.key"))
			s.publish("KV.op.key", "Nats-Expected-Last-Subject-Sequence", seq, "Nats-Expected-Last-Sequence", seq)
		}),
		op("publish with an expected sequence of a filter", func(s *grownSystem) {
			seq := fmt.Sprint(s.publish("KV.op.group.a"))
			s.publish("KV.op.group.b", "Nats-Expected-Last-Subject-Sequence", seq, "Nats-Expected-Last-Subject-Sequence-Subject", "KV.op.group.*")
		}),
		op("publish to a counter", func(s *grownSystem) {
			s.request(&nats.Msg{Subject: "COUNTER.op.sum", Header: nats.Header{"Nats-Incr": {"+1"}}})
		}),
		op("publish of an atomic batch", func(s *grownSystem) {
			id := s.unique("batch")
			s.publish("LOG.op.plain", "Nats-Batch-Id", id, "Nats-Batch-Sequence", "1")
			s.publish("LOG.op.plain", "Nats-Batch-Id", id, "Nats-Batch-Sequence", "2", "Nats-Batch-Commit", "1")
		}),
		op("publish of a fast batch", func(s *grownSystem) {
			batch := s.unique("inbox.batch")
			for _, step := range []string{"1.0", "2.2"} { // the start and the commit
				s.check(s.nc.PublishRequest("LOG.op.plain", batch+".10.fail."+step+".$FI", nil))
				s.next()
			}
		}),
		op("publish to a push consumer", func(s *grownSystem) {
			s.publish("LOG.pushed.plain")
			s.next()
		}),
		{name: "expiry with markers", waits: true, run: func(s *grownSystem) {
			const n = 20
			for range n {
				s.publish(s.unique("LOG.pushed.expiring"), "Nats-TTL", "1s")
			}
			for range 2 * n { // the messages and their markers
				s.next()
			}
		}},
	}
}

func readOperations() []operation {
	direct := func(description string, responses int, body object) operation {
		return op("DIRECT.GET.LOG "+description, func(s *grownSystem) {
			s.send(apiMsg("DIRECT.GET.LOG", body))
			for range responses {
				s.next()
			}
		})
	}
	return []operation{
		apiOp("STREAM.MSG.GET.LOG", "by sequence", object{"seq": 1}),
		apiOp("STREAM.MSG.GET.LOG", "last of a subject", object{"last_by_subj": "LOG.few.first"}),
		apiOp("STREAM.MSG.GET.LOG", "last of a filter", object{"last_by_subj": "LOG.*.first"}),
		apiOp("STREAM.MSG.GET.LOG", "last of a wide filter", object{"last_by_subj": "LOG.>"}),
		apiOp("STREAM.MSG.GET.LOG", "next of a subject", object{"seq": 2, "next_by_subj": "LOG.few.last"}),
		apiOp("STREAM.MSG.GET.LOG", "next of a filter", object{"seq": 2, "next_by_subj": "LOG.few.*"}),
		apiOp("STREAM.MSG.GET.LOG", "next of a wide filter", object{"seq": 2, "next_by_subj": "LOG.>"}),
		op("STREAM.MSG.GET.LOG by time", func(s *grownSystem) { s.api("STREAM.MSG.GET.LOG", object{"start_time": s.grownAt}) }),
		apiOp("STREAM.FIND.LOG", "by sequence", object{"seq": 1}),
		direct("last of a subject", 1, object{"last_by_subj": "LOG.few.first"}),
		direct("batch", 3, object{"seq": 1, "batch": 2, "next_by_subj": "LOG.>"}),
		direct("batch of a filter", 3, object{"seq": 1, "batch": 2, "next_by_subj": "LOG.few.*"}),
		direct("multi_last", 3, object{"multi_last": []string{"LOG.few.*"}}),
		direct("multi_last up to a sequence", 2, object{"multi_last": []string{"LOG.few.*"}, "up_to_seq": 1}),
	}
}

func streamOperations() []operation {
	return []operation{
		apiOp("INFO", "", nil).linear(accountTotals),
		apiOp("STREAM.NAMES", "", nil),
		apiOp("STREAM.NAMES", "by subject", object{"subject": "LOG.few.first"}),
		apiOp("STREAM.LIST", "", nil),
		apiOp("STREAM.LIST", "by subject", object{"subject": "LOG.few.first"}),
		apiOp("STREAM.INFO.LOG", "", nil),
		apiOp("STREAM.INFO.LOG", "with deleted messages", object{"deleted_details": true}),
		apiOp("STREAM.INFO.LOG", "with all subjects", object{"subjects_filter": ">"}),
		apiOp("STREAM.INFO.LOG", "with a filter", object{"subjects_filter": "LOG.few.*"}),
		apiOp("STREAM.INFO.LOG", "with tokens after a wildcard", object{"subjects_filter": "LOG.old.*.none"}).linear(tokensAfterWildcard),
		op("STREAM.UPDATE.LOG", func(s *grownSystem) {
			s.api("STREAM.UPDATE.LOG", s.streamConfig("LOG", object{"description": s.unique("")}))
		}),
		op("STREAM.UPDATE.KV", func(s *grownSystem) {
			s.api("STREAM.UPDATE.KV", s.streamConfig("KV", object{"description": s.unique("")}))
		}),
		op("STREAM.CREATE of an existing stream", func(s *grownSystem) { s.api("STREAM.CREATE.WORK", s.streamConfig("WORK", nil)) }),
		op("STREAM.CREATE and STREAM.DELETE", func(s *grownSystem) {
			name := s.unique("NEW")
			s.api("STREAM.CREATE."+name, s.streamConfig(name, object{"storage": "memory"}))
			s.api("STREAM.DELETE."+name, nil)
		}),
		op("STREAM.SNAPSHOT and STREAM.RESTORE of a small stream", backUpAndRestore).after(func(s *grownSystem) {
			s.api("STREAM.CREATE.SMALL", s.streamConfig("SMALL", nil))
			s.publish("SMALL.op")
		}),
		op("ACCOUNT.PURGE of an empty account", func(s *grownSystem) {
			_, err := request(s.admin, apiMsg("ACCOUNT.PURGE.SPARE", nil))
			s.check(err)
		}),
	}
}

func backUpAndRestore(s *grownSystem) {
	s.api("STREAM.SNAPSHOT.SMALL", object{"deliver_subject": "delivered"})
	var archive []byte
	for chunk := s.next(); len(chunk.Data) > 0; chunk = s.next() {
		archive = append(archive, chunk.Data...)
		if chunk.Reply != "" {
			s.check(chunk.Respond(nil))
		}
	}
	s.api("STREAM.DELETE.SMALL", nil)
	to := s.api("STREAM.RESTORE.SMALL", object{"config": s.streamConfig("SMALL", nil), "state": object{}}).DeliverSubject
	s.request(&nats.Msg{Subject: to, Data: archive})
	s.request(&nats.Msg{Subject: to})
}

func consumerOperations() []operation {
	// read creates a consumer, pulls its first message and deletes it.
	read := func(description, stream string, settings object) operation {
		return op("CONSUMER.CREATE and CONSUMER.DELETE "+description, func(s *grownSystem) {
			q := &queue{stream: stream, consumer: s.unique("new")}
			s.createConsumer(stream, q.consumer, settings)
			s.pull(q, 1)
			s.api("CONSUMER.DELETE."+stream+"."+q.consumer, nil)
		})
	}
	// update gives one setting of a queue's consumer a new value.
	update := func(description string, queue int, setting string, value func(id int) any) operation {
		return op("CONSUMER.DURABLE.CREATE as an update "+description, func(s *grownSystem) {
			q := s.queues[queue]
			config := q.config()
			s.lastID++
			config[setting] = value(s.lastID)
			s.api("CONSUMER.DURABLE.CREATE."+q.stream+"."+q.consumer, consumerCreation(q.stream, q.consumer, config))
		})
	}
	newText := func(id int) any { return fmt.Sprint(id) }
	pinned := object{"filter_subject": "LOG.pinned", "priority_groups": []string{"group"}, "priority_policy": "pinned_client"}
	return []operation{
		read("without a filter", "LOG", object{"mem_storage": true}),
		read("on disk", "LOG", nil),
		read("with a subject", "LOG", object{"mem_storage": true, "filter_subject": "LOG.few.last"}),
		read("with a filter", "LOG", object{"mem_storage": true, "filter_subject": "LOG.few.*"}),
		read("with two filters", "LOG", object{"mem_storage": true, "filter_subjects": []string{"LOG.few.last", "LOG.none.*"}}),
		read("with a wide filter", "LOG", object{"mem_storage": true, "filter_subject": "LOG.>"}),
		read("from a sequence", "LOG", object{"mem_storage": true, "deliver_policy": "by_start_sequence", "opt_start_seq": 2}),
		read("from a time", "LOG", object{"mem_storage": true, "deliver_policy": "by_start_time", "opt_start_time": time.Unix(1, 0)}),
		read("from the last message", "LOG", object{"mem_storage": true, "deliver_policy": "last", "filter_subject": "LOG.few.*"}),
		read("to watch a few keys", "KV", object{"mem_storage": true, "deliver_policy": "last_per_subject", "filter_subject": "KV.few.*"}),
		read("to watch all keys", "KV", object{"mem_storage": true, "deliver_policy": "last_per_subject", "filter_subject": "KV.>"}),
		read("for the last message of every subject",
			"LOG", object{"mem_storage": true, "deliver_policy": "last_per_subject", "filter_subject": "LOG.>"}).linear(lastPerSubject),
		read("in WORK", "WORK", object{"mem_storage": true, "filter_subject": "WORK.few.*"}),
		read("in INTEREST", "INTEREST", object{"mem_storage": true, "filter_subject": "INTEREST.few.*"}),
		update("in LOG", logQueue, "description", newText),
		update("in WORK", workQueue, "description", newText),
		update("in INTEREST", interestQueue, "description", newText),
		update("of ack_wait", logQueue, "ack_wait", func(id int) any { return 24*time.Hour + time.Duration(id) }).linear(changeOfAckWait),
		apiOp("CONSUMER.NAMES.LOG", "", nil),
		apiOp("CONSUMER.LIST.LOG", "", nil),
		apiOp("CONSUMER.INFO.LOG.worker", "", nil),
		apiOp("CONSUMER.INFO.INTEREST.holder", "", nil),
		apiOp("STREAM.EXPLAIN.LOG", "", nil),
		apiOp("STREAM.EXPLAIN.LOG.worker", "", nil),
		op("CONSUMER.PAUSE.LOG.worker", func(s *grownSystem) {
			s.api("CONSUMER.PAUSE.LOG.worker", object{"pause_until": time.Now().Add(time.Hour)})
			s.api("CONSUMER.PAUSE.LOG.worker", nil)
		}),
		apiOp("CONSUMER.UNPIN.LOG.pinned", "", object{"group": "group"}).after(func(s *grownSystem) { s.createConsumer("LOG", "pinned", pinned) }),
		apiOp("CONSUMER.RESET.LOG.reset", "", object{"seq": 1}).after(func(s *grownSystem) {
			s.createConsumer("LOG", "reset", object{"filter_subject": "LOG.few.*"})
		}),
	}
}

func ackOperations() (ops []operation) {
	for i, where := range []string{logQueue: "in LOG", cumulativeQueue: "with ack_policy all", workQueue: "in WORK", interestQueue: "in INTEREST"} {
		ops = append(ops, op("+ACK of the oldest message "+where, func(s *grownSystem) {
			q := s.queues[i]
			q.pending = append(q.pending, s.deliver(q))
			s.ack(q.pending[0], "+ACK")
			q.pending = q.pending[1:]
		}))
		if i != cumulativeQueue {
			ops = append(ops, op("+ACK of the newest message "+where, func(s *grownSystem) { s.ack(s.deliver(s.queues[i]), "+ACK") }))
		}
	}
	redeliver := func(nak string) func(s *grownSystem) {
		return func(s *grownSystem) {
			q := s.queues[logQueue]
			s.ack(s.deliver(q), nak)
			s.ack(s.pull(q, 1)[0], "+ACK")
		}
	}
	return append(ops,
		op("-NAK", redeliver("-NAK")),
		op("-NAK with a delay", redeliver(`-NAK {"delay": 1000}`)),
		op("+TERM", func(s *grownSystem) { s.ack(s.deliver(s.queues[workQueue]), "+TERM") }),
		op("CONSUMER.FAILED and CONSUMER.RETRY", func(s *grownSystem) {
			q := s.queues[logQueue]
			s.ack(s.deliver(q), "+TERM")
			s.api("CONSUMER.FAILED."+q.subject(), nil)
			s.api("CONSUMER.RETRY."+q.subject(), object{"all": true})
			s.ack(s.pull(q, 1)[0], "+ACK")
		}).linear(retryOfFailed),
		op("+WPI", func(s *grownSystem) {
			subject := s.deliver(s.queues[logQueue])
			s.ack(subject, "+WPI")
			s.ack(subject, "+ACK")
		}),
		op("+NXT", func(s *grownSystem) {
			q := s.queues[logQueue]
			subject := s.deliver(q)
			s.publish(q.subject())
			s.send(&nats.Msg{Subject: subject, Data: []byte("+NXT")})
			s.ack(s.next().Reply, "+ACK")
		}),
	)
}

func mqttOperations() []operation {
	// visit connects, does something and disconnects.
	visit := func(s *grownSystem, o harness.MQTTOptions, do func(d *harness.Device)) {
		d := harness.ConnectDevice(s.t, s.servers[0], o)
		if do != nil {
			do(d)
		}
		d.Disconnect()
	}
	publish := func(qos byte) operation {
		return op(fmt.Sprint("MQTT PUBLISH and its acknowledgements with QoS ", qos), func(s *grownSystem) {
			s.device.Publish("device/in", "1", qos)
			s.device.Next()
		})
	}
	subscribe := func(description, filter string, qos byte) operation {
		return op("MQTT SUBSCRIBE and UNSUBSCRIBE "+description, func(s *grownSystem) {
			s.device.Subscribe(filter, qos).Next() // the retained message
			s.device.Unsubscribe(filter)
		})
	}
	return []operation{
		op("MQTT PINGREQ", func(s *grownSystem) { s.device.Ping() }),
		op("MQTT CONNECT and DISCONNECT", func(s *grownSystem) { visit(s, harness.MQTTOptions{ID: s.unique("clean"), Version: 5}, nil) }),
		op("MQTT CONNECT that resumes a session", func(s *grownSystem) {
			visit(s, harness.MQTTOptions{ID: "resumed", Resume: true}, func(d *harness.Device) { d.Subscribe("resumed", 1) })
		}),
		op("MQTT CONNECT that creates or ends a session", func(s *grownSystem) {
			id := s.unique("new")
			visit(s, harness.MQTTOptions{ID: id, Resume: true}, func(d *harness.Device) { d.Subscribe(id, 1) })
			visit(s, harness.MQTTOptions{ID: id}, nil)
		}),
		op("MQTT will", func(s *grownSystem) {
			will := &harness.MQTTPacket{Topic: "device/in", Payload: "1", QoS: 1}
			harness.ConnectDevice(s.t, s.servers[0], harness.MQTTOptions{ID: s.unique("lost"), Will: will}).CloseAbruptly()
			s.device.Next()
		}),
		publish(0), publish(1), publish(2),
		op("MQTT PUBLISH that retains or clears a message", func(s *grownSystem) {
			s.device.PublishRetained("op/retained", "1", 1)
			s.device.PublishRetained("op/retained", "", 1)
		}),
		subscribe("with a topic", "few/first/v", 0),
		subscribe("with QoS 1", "few/first/v", 1),
		subscribe("with +", "few/+/v", 0),
		subscribe("with a leading +", "+/first/v", 0),
		subscribe("with #", "few/#", 1),
	}
}

func pageOperations() []operation {
	page := func(path string) operation { return op(path, func(s *grownSystem) { s.get(path) }) }
	systemRequest := func(subject string) operation {
		return op(subject, func(s *grownSystem) {
			_, err := request(s.admin, &nats.Msg{Subject: subject})
			s.check(err)
		})
	}
	return []operation{
		page("/varz"),
		page("/connz"), page("/connz?subs=1"), page("/connz?mqtt_client=device"),
		page("/subsz").linear(allAccounts), page("/subsz?subs=1&limit=1").linear(allAccounts),
		page("/subsz?subs=1&acc=APP&test=inbox.reply"),
		page("/accountz"), page("/accountz?acc=APP"), page("/accstatz").linear(allAccounts),
		page("/routez"), page("/gatewayz"), page("/leafz"), page("/dropz").linear(allAccounts), page("/ipqueuesz"),
		page("/raftz").inCluster(), page("/raftz?acc=APP").inCluster(),
		page("/jsz").linear(serverTotals), page("/jsz?acc=SPARE").linear(serverTotals),
		page("/jsz?accounts=1&streams=1&consumers=1").linear(serverTotals),
		page("/healthz").linear(serverTotals), page("/healthz?js-server-only=1"), page("/healthz?account=APP&stream=LOG&consumer=worker"),
		{name: "/metrics", needsBinary: true, linearity: serverTotals, run: func(s *grownSystem) { s.get("/metrics") }},
		systemRequest("$SYS.REQ.SERVER.PING"), systemRequest("$SYS.REQ.ACCOUNT.APP.JSZ").linear(accountTotals),
	}
}

func removalOperations() (ops []operation) {
	for _, stream := range retentionStreams {
		ops = append(ops,
			op("STREAM.MSG.DELETE."+stream, func(s *grownSystem) {
				s.api("STREAM.MSG.DELETE."+stream, object{"seq": s.publish(stream + ".op.deleted"), "no_erase": true})
			}),
			op("STREAM.PURGE."+stream+" of a filter", func(s *grownSystem) {
				s.publish(stream + ".op.purged.a")
				s.api("STREAM.PURGE."+stream, object{"filter": stream + ".op.purged.*"})
			}))
	}
	return append(ops,
		op("STREAM.MSG.DELETE.LOG with erasure", func(s *grownSystem) {
			s.api("STREAM.MSG.DELETE.LOG", object{"seq": s.publish("LOG.op.deleted")})
		}),
		op("STREAM.MSG.DELETE.LOG of a pending message", func(s *grownSystem) {
			q := s.queues[logQueue]
			seq := s.publish(q.subject())
			s.pull(q, 1)
			s.api("STREAM.MSG.DELETE.LOG", object{"seq": seq, "no_erase": true})
		}),
		op("STREAM.PURGE.LOG of a subject but its last message", func(s *grownSystem) {
			s.publish("LOG.op.kept")
			s.api("STREAM.PURGE.LOG", object{"filter": "LOG.op.kept", "keep": 1})
		}),
		op("STREAM.PURGE.LOG up to a sequence", func(s *grownSystem) {
			s.publish("LOG.op.plain")
			s.api("STREAM.PURGE.LOG", object{"seq": s.api("STREAM.INFO.LOG", nil).State.FirstSeq + 1})
		}).linear(purgeOfOldest),
		op("STREAM.PURGE.LOG of all but a number", func(s *grownSystem) {
			s.publish("LOG.op.plain")
			s.api("STREAM.PURGE.LOG", object{"keep": s.api("STREAM.INFO.LOG", nil).State.Messages - 1})
		}).linear(purgeOfOldest),
		op("publish to a full stream", func(s *grownSystem) { s.publish("LOG.op.plain") }).after(func(s *grownSystem) {
			s.api("STREAM.UPDATE.LOG", s.streamConfig("LOG", object{"max_msgs": s.api("STREAM.INFO.LOG", nil).State.Messages}))
		}),
	)
}

func leaderOperations() []operation {
	// stepDown waits for the advisory of the next leader.
	stepDown := func(subject, advisory string) operation {
		return operation{name: subject, needsCluster: true, waits: true, run: func(s *grownSystem) {
			nc := s.nc
			if strings.HasPrefix(subject, "META.") {
				nc = s.admin
			}
			elected := harness.Subscribe(s.t, nc, "$JS.EVENT.ADVISORY."+advisory)
			_, err := request(nc, apiMsg(subject, nil))
			s.check(err)
			harness.Next(s.t, elected)
			s.check(elected.Unsubscribe())
		}}
	}
	return []operation{
		stepDown("STREAM.LEADER.STEPDOWN.LOG", "STREAM.LEADER_ELECTED.LOG").linear(leaderChange),
		stepDown("CONSUMER.LEADER.STEPDOWN.WORK.worker", "CONSUMER.LEADER_ELECTED.WORK.worker").linear(leaderChange),
		stepDown("META.LEADER.STEPDOWN", "DOMAIN.LEADER_ELECTED"),
	}
}
