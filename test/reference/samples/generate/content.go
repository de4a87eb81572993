package main

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// The ack wait of an hour prevents redeliveries while a sample is generated.
const (
	longAckWait  = `"ack_wait":3600000000000`
	explicitAcks = `"ack_policy":"explicit",` + longAckWait
)

// createStreams creates the streams of a sample, except those whose features the server release lacks.
func (w *contentWriter) createStreams(release string, small bool) {
	defer w.awaitStateFiles()
	w.createOrders("ORDERS", "")
	w.createOrderConsumers()
	w.createWorkQueues()
	w.createPurgedStreams()
	if small {
		return
	}
	w.createInterestStream()
	w.createBuckets()
	w.createMirrorAndSource()
	if release == "2.9" {
		return
	}
	w.createOrders("PACKED", `,"compression":"s2","metadata":{"team":"shop"}`)
	w.createTTLStreams()
	if release != "2.11" {
		w.createCountersSchedulesAndBatch()
	}
}

func orderText(i, size int) string {
	line := fmt.Sprintf("order %d: two apples, one pear, and a note for the driver; ", i)
	return strings.Repeat(line, size/len(line)+1)[:size]
}

// createOrders creates a stream that spans three or four message blocks and has deleted messages. Its max_bytes makes
// nats-server use blocks of 32,000 bytes.
func (w *contentWriter) createOrders(name, settings string) {
	prefix := strings.ToLower(name)
	w.createStream(name, fmt.Sprintf(`"subjects":["%s.>"],"max_bytes":110000,"max_msgs":-1%s`, prefix, settings))
	kinds := []string{"new", "shipped", "canceled", "new"}
	for i := 1; i <= 120; i++ {
		subject, text := fmt.Sprintf("%s.%s.%d", prefix, kinds[i%4], i%7), orderText(i, 100+(i*37)%900)
		switch {
		case i == 3:
			w.publish(subject, "")
		case i == 4:
			w.publish(subject, "", "Only", "headers")
		case i%5 == 0:
			w.publish(subject, text, "Nats-Msg-Id", fmt.Sprint("id-", i), "Trace", "a", "Trace", "b")
		default:
			w.publish(subject, text)
		}
	}
	w.delete(name, 1) // the first message
	w.erase(name, 2)
	w.erase(name, 20)
	w.delete(name, 21, 60) // in the first block and in a later one
	w.erase(name, 61)
	w.delete(name, 120) // the last message
	w.requestAPI("STREAM.PURGE."+name, fmt.Sprintf(`{"filter":"%s.canceled.3"}`, prefix))
	w.publish(prefix+".new.0", "after the deletes")
}

func (w *contentWriter) createOrderConsumers() {
	w.createConsumer("ORDERS", "audit", explicitAcks+`,"max_deliver":5`)
	w.fetch("ORDERS", "audit", 6, acksBySeq{3: ack, 5: nak, 6: ack, 8: nak})
	w.fetch("ORDERS", "audit", 2, nil) // redelivers messages 5 and 8

	w.createConsumer("ORDERS", "upto", `"ack_policy":"all","filter_subject":"orders.shipped.>",`+longAckWait)
	w.fetch("ORDERS", "upto", 5, acksBySeq{13: ack})
	maps.DeleteFunc(w.outstanding["ORDERS/upto"], func(seq, _ uint64) bool { return seq < 13 })

	w.createConsumer("ORDERS", "fresh",
		`"ack_policy":"explicit","deliver_policy":"last_per_subject","filter_subject":"orders.>","description":"never asked for a message"`)
	w.createConsumer("ORDERS", "push", `"ack_policy":"none","deliver_subject":"nobody.listens","deliver_policy":"by_start_sequence","opt_start_seq":50`)

	w.requestAPI("CONSUMER.CREATE.ORDERS.passing",
		`{"stream_name":"ORDERS","config":{"name":"passing","inactive_threshold":315360000000000000,`+explicitAcks+`}}`)
	w.fetch("ORDERS", "passing", 2, acksBySeq{3: ack})
}

func (w *contentWriter) createWorkQueues() {
	w.createStream("JOBS", `"subjects":["jobs.*"],"retention":"workqueue"`)
	for i := 1; i <= 10; i++ {
		w.publish(fmt.Sprintf("jobs.%d", i%3), fmt.Sprint("job ", i))
	}
	w.createConsumer("JOBS", "worker", explicitAcks)
	w.fetch("JOBS", "worker", 7, acksBySeq{1: ack, 2: ack, 4: ack, 5: term, 6: nak})

	// The consumer gives up on message 2, which stays in the stream though nobody will get it.
	w.createStream("GIVENUP", `"subjects":["givenup"],"retention":"workqueue"`)
	w.publishNumbered("givenup", "task", 4)
	w.createConsumer("GIVENUP", "worker", explicitAcks+`,"max_deliver":2`)
	w.fetch("GIVENUP", "worker", 3, acksBySeq{1: ack, 2: nak, 3: ack})
	w.fetch("GIVENUP", "worker", 1, acksBySeq{2: nak})
	w.fetch("GIVENUP", "worker", 1, acksBySeq{4: ack})
	delete(w.outstanding, "GIVENUP/worker")
}

func (w *contentWriter) createPurgedStreams() {
	w.createStream("EMPTIED", `"subjects":["emptied"]`)
	w.publishNumbered("emptied", "gone", 5)
	w.requestAPI("STREAM.PURGE.EMPTIED", `{}`)

	w.createStream("REFILLED", `"subjects":["refilled"]`)
	w.publishNumbered("refilled", "gone", 5)
	w.requestAPI("STREAM.PURGE.REFILLED", `{"keep":2}`)
	w.publish("refilled", "kept 6")
	w.delete("REFILLED", 6)
}

func (w *contentWriter) createInterestStream() {
	w.createStream("EVENTS", `"subjects":["events.*"],"retention":"interest"`)
	w.createConsumer("EVENTS", "one", explicitAcks)
	w.createConsumer("EVENTS", "two", explicitAcks)
	w.publishNumbered("events.x", "event", 6)
	w.fetch("EVENTS", "one", 4, acksBySeq{1: ack, 2: ack, 3: ack, 4: ack})
	w.fetch("EVENTS", "two", 3, acksBySeq{2: ack})
}

func (w *contentWriter) createBuckets() {
	ctx := context.Background()
	settings := must(w.js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "settings", History: 3}))
	for i := 1; i <= 5; i++ {
		must(settings.PutString(ctx, "color", fmt.Sprint("shade ", i)))
	}
	must(settings.PutString(ctx, "size", "large"))
	check(settings.Delete(ctx, "size"))
	must(settings.PutString(ctx, "old", "1"))
	must(settings.PutString(ctx, "old", "2"))
	check(settings.Purge(ctx, "old"))

	files := must(w.js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "files"}))
	poem := jetstream.ObjectMeta{Name: "poem.txt", Description: "three chunks", Opts: &jetstream.ObjectMetaOptions{ChunkSize: 1000}}
	must(files.Put(ctx, poem, strings.NewReader(orderText(1, 2500))))
	must(files.PutString(ctx, "deleted.txt", "to be deleted"))
	check(files.Delete(ctx, "deleted.txt"))
}

func (w *contentWriter) createMirrorAndSource() {
	w.createStream("SENSORS", `"subjects":["sensors.*"]`)
	w.createStream("COPY", `"mirror":{"name":"SENSORS"}`)
	w.createStream("SUM", `"subjects":["sum.own"],"sources":[{"name":"SENSORS","filter_subject":"sensors.b"}]`)
	for i := 1; i <= 6; i++ {
		w.publish(fmt.Sprintf("sensors.%c", 'a'+i%2), fmt.Sprint("reading ", i))
	}
	await(func() error { return request(w.nc, "STREAM.MSG.GET.COPY", `{"seq":6}`, nil, waitTimeout) })
	await(func() error { return request(w.nc, "STREAM.MSG.GET.SUM", `{"seq":3}`, nil, waitTimeout) })
	w.delete("SENSORS", 3)
	w.publish("sum.own", "own message")
}

func (w *contentWriter) createTTLStreams() {
	w.createStream("SHORT", `"subjects":["short.*"],"allow_msg_ttl":true,"subject_delete_marker_ttl":3600000000000`)
	w.publish("short.a", "ten years", "Nats-TTL", "87600h")
	w.publish("short.b", "for ever", "Nats-TTL", "never")
	w.publish("short.c", "no limit of its own")
}

func (w *contentWriter) createCountersSchedulesAndBatch() {
	w.createStream("COUNTS", `"subjects":["counts.*"],"allow_msg_counter":true,"allow_direct":true`)
	w.publish("counts.a", "", "Nats-Incr", "+5")
	w.publish("counts.a", "", "Nats-Incr", "-2")
	w.publish("counts.b", "", "Nats-Incr", "1")

	w.createStream("LATER", `"subjects":["later.*","now.*"],"allow_msg_schedules":true,"allow_msg_ttl":true`)
	w.publish("later.a", "in ten years", "Nats-Schedule", "@at 2036-01-01T00:00:00Z", "Nats-Schedule-Target", "now.a")

	w.createStream("BATCH", `"subjects":["batch.*"],"allow_atomic":true`)
	for i := 1; i <= 3; i++ {
		m := newMessage("batch.a", fmt.Sprint("part ", i), "Nats-Batch-Id", "b1", "Nats-Batch-Sequence", strconv.Itoa(i))
		if i == 3 {
			m.Header.Set("Nats-Batch-Commit", "1")
		}
		must(w.nc.RequestMsg(m, waitTimeout))
	}
}
