package main

import (
	"bytes"
	"slices"

	"github.com/nats-io/nats.go/jetstream"
)

// workload is one benchmark: a server topology and the load to put on it.
type workload struct {
	name, doc string
	count     int // number of messages or other operations at scale 1
	topology  topology
	load      workloadFunc
}

// workloadFunc runs and measures about n operations, for any n of at least 1. It creates at most n subjects, streams or
// consumers, so a small n runs quickly.
type workloadFunc func(e *benchEnv, n int) (metricValues, error)

// payload is the default message payload.
var payload = bytes.Repeat([]byte("x"), 128)

// workloads are all that can be run.
var workloads = slices.Concat(plainWorkloads, derivePacedWorkloads(plainWorkloads))

func findWorkload(name string) (workload, bool) {
	i := slices.IndexFunc(workloads, func(w workload) bool { return w.name == name })
	if i < 0 {
		return workload{}, false
	}
	return workloads[i], true
}

// plainWorkloads are those that are not derived from another.
var plainWorkloads = append([]workload{
	{"startup", "exec to first PONG, and memory at that moment", 1, oneServer, measureStartup},
	{"rest", "memory after a second without load", 1000, oneServer, measureMemoryAtRest},
	{"js-rest", "as rest with a stream of 1,000 messages", 1000, oneJetStreamServer(syncDefault), measureMemoryWithStream},
	{"idle", "memory per idle connection, connection rate", 2000, oneServer, measureIdleConnections},
	{"pub-16", "one publisher, nobody listens, 16 B", 10_000_000, oneServer, publishOnlyWorkload(16)},
	{"pub-128", "one publisher, nobody listens, 128 B", 8_000_000, oneServer, publishOnlyWorkload(128)},
	{"p1s1-16", "1 publisher to 1 subscriber, 16 B", 5_000_000, oneServer, pubSubWorkload(1, 1, 16)},
	{"p1s1-128", "1 publisher to 1 subscriber, 128 B", 3_000_000, oneServer, pubSubWorkload(1, 1, 128)},
	{"p1s1-1k", "1 publisher to 1 subscriber, 1 KiB", 1_500_000, oneServer, pubSubWorkload(1, 1, 1024)},
	{"p1s1-16k", "1 publisher to 1 subscriber, 16 KiB", 80_000, oneServer, pubSubWorkload(1, 1, 16384)},
	{"p1s1-64k", "1 publisher to 1 subscriber, 64 KiB", 30_000, oneServer, pubSubWorkload(1, 1, 65536)},
	{"p4s4-128", "4 publishers, each to its own subscriber", 4_000_000, oneServer, pubSubWorkload(4, 1, 128)},
	{"fan10-128", "1 publisher to 10 subscribers", 6_000_000, oneServer, pubSubWorkload(1, 10, 128)},
	{"fan100-128", "1 publisher to 100 subscribers", 10_000_000, oneServer, pubSubWorkload(1, 100, 128)},
	{"fan100-4k", "1 publisher to 100 subscribers, 4 KiB", 600_000, oneServer, pubSubWorkload(1, 100, 4096)},
	{"fan8-16k", "1 publisher to 8 subscribers, 16 KiB", 200_000, oneServer, pubSubWorkload(1, 8, 16384)},
	{"subs-300k", "one connection subscribes to 300k subjects", 300_000, oneServer, measureSubscriptions},
	{"subjects-100k", "100k wildcard subscriptions hit at random", 2_000_000, oneServer, manySubjectsWorkload(100_000)},
	{"queue10-128", "1 publisher to a queue group of 10", 3_000_000, oneServer, queueGroupWorkload(10)},

	{"req-1", "request/reply, one in flight", 10_000, oneServer, requestReplyWorkload(1)},
	{"req-64", "request/reply, 64 in flight", 400_000, oneServer, requestReplyWorkload(64)},
	{"headers", "messages with application headers", 2_000_000, oneServer, headerPubSubWorkload(appHeader)},
	{"traceparent", "sampled traceparent, but the account traces nothing", 3_000_000, oneServer, headerPubSubWorkload(otelHeader)},
	{"traced", "every message traced", 200_000, oneServer, measureTracedPubSub},
	{"rate-1k", "1,000 messages/s to one subscriber: latency and CPU at low load", 3_000, oneServer, fixedRateWorkload(1_000)},
	{"rate-20k", "20,000 messages/s to one subscriber: latency from the scheduled time", 20_000, oneServer, fixedRateWorkload(20_000)},

	{"route-128", "publisher and subscriber on two servers of a cluster", 2_000_000, route, pubSubWorkload(1, 1, 128)},
	{"route-req-1", "request/reply across a route", 5_000, route, requestReplyWorkload(1)},
	{"route-req-64", "request/reply across a route, 64 in flight", 400_000, route, requestReplyWorkload(64)},
	{"route-traced", "every message traced across a route", 50_000, route, measureTracedPubSub},
	{"gateway-128", "publisher and subscriber in two clusters", 2_000_000, gateway, pubSubWorkload(1, 1, 128)},
	{"leaf-128", "publisher at the spoke, subscriber at the hub", 2_000_000, leafnode, pubSubWorkload(1, 1, 128)},

	{
		"js-sync-file", "publish, wait for the ack, one at a time; file store", 10_000, oneJetStreamServer(syncPeriodically),
		streamPublishWorkload(jetstream.FileStorage, 1, 128),
	},
	{
		"js-async-file", "publish with 256 acks outstanding; file store", 400_000, oneJetStreamServer(syncPeriodically),
		streamPublishWorkload(jetstream.FileStorage, 256, 128),
	},
	{
		"js-async-mem", "publish with 256 acks outstanding; memory store", 400_000, oneJetStreamServer(syncPeriodically),
		streamPublishWorkload(jetstream.MemoryStorage, 256, 128),
	},
	{
		"js-async-1k", "publish 1 KiB with 256 acks outstanding; file store", 200_000, oneJetStreamServer(syncPeriodically),
		streamPublishWorkload(jetstream.FileStorage, 256, 1024),
	},
	{"js-durable-1", "as js-sync-file with every ack on disk", 2_000, oneJetStreamServer(syncAlways), streamPublishWorkload(jetstream.FileStorage, 1, 128)},
	{
		"js-durable-256", "as js-async-file with every ack on disk", 20_000, oneJetStreamServer(syncAlways),
		streamPublishWorkload(jetstream.FileStorage, 256, 128),
	},
	{"js-default-1", "as js-sync-file with each server's default sync",
		4_000, oneJetStreamServer(syncDefault), streamPublishWorkload(jetstream.FileStorage, 1, 128)},
	{"js-fetch", "pull consumer, batches of 500, explicit acks; file store", 200_000, oneJetStreamServer(syncPeriodically), measureStreamFetch},
	{"js-replay", "ordered consumer replays a file stream", 500_000, oneJetStreamServer(syncPeriodically), measureStreamReplay},
	{"js-filtered", "20 consumers each replay one subject in a thousand", 500_000, oneJetStreamServer(syncPeriodically), measureFilteredReads},
	{"js-recover", "restart on a file stream: until its last message is served", 1_000_000, oneJetStreamServer(syncPeriodically), measureStreamRestart},
	{"js-ids", "publishes with random message ids, all within the duplicate window", 1_200_000, oneJetStreamServer(syncPeriodically), measureMessageIDs},
	{"kv-put", "1 KV bucket, 10k keys, sync puts; file store", 8_000, oneJetStreamServer(syncPeriodically), withJetStream(measureKeyValuePut)},

	{
		"js-r3-256", "stream with three replicas, 256 acks outstanding", 100_000, jetStreamCluster(syncPeriodically),
		streamPublishWorkload(jetstream.FileStorage, 256, 128),
	},
	{
		"js-r3-1", "stream with three replicas, one publish at a time", 3_000, jetStreamCluster(syncPeriodically),
		streamPublishWorkload(jetstream.FileStorage, 1, 128),
	},
	{"js-r3-durable-256", "as js-r3-256 with every ack on disk", 20_000, jetStreamCluster(syncAlways), streamPublishWorkload(jetstream.FileStorage, 256, 128)},
	{"js-r3-durable-1", "as js-r3-1 with every ack on disk", 1_000, jetStreamCluster(syncAlways), streamPublishWorkload(jetstream.FileStorage, 1, 128)},
	{"js-r3-default-1", "as js-r3-1 with each server's default sync",
		2_000, jetStreamCluster(syncDefault), streamPublishWorkload(jetstream.FileStorage, 1, 128)},
	{"js-r3-default-256", "as js-r3-256 with each server's default sync",
		100_000, jetStreamCluster(syncDefault), streamPublishWorkload(jetstream.FileStorage, 256, 128)},
	{"js-r3-mem-1", "as js-r3-1 with memory storage; each server's default sync",
		3_000, jetStreamCluster(syncDefault), streamPublishWorkload(jetstream.MemoryStorage, 1, 128)},
	{"js-r3-mem-256", "as js-r3-256 with memory storage; each server's default sync",
		100_000, jetStreamCluster(syncDefault), streamPublishWorkload(jetstream.MemoryStorage, 256, 128)},
	{"js-r3-rest", "1,000 streams with three replicas that nobody uses", 1000, jetStreamCluster(syncPeriodically), measureIdleStreams},
	{"js-r3-failover", "kill -9 of a stream's leader, until the next acknowledgement", 1000, jetStreamCluster(syncPeriodically), measureFailover},
	{"js-r3-consumers-kill", "five kills of the leader of a stream with 10,000 durable consumers, until an ack and a delivery",
		10_000, jetStreamCluster(syncPeriodically), withJetStream(measureFailoverWithConsumers)},
	{"js-r3-create", "create streams with three replicas, one at a time; each server's default sync",
		20, jetStreamCluster(syncDefault), withJetStream(measureStreamCreation)},
	{
		"js-r3-catch-up", "500 publishes/s of 16 KiB while a replica fetches 2 GB; each server's default sync",
		131_072, jetStreamCluster(syncDefault), measureCatchUp,
	},

	{"tls-128", "1 publisher to 1 subscriber over TLS, by a client library", 1_000_000, tlsAndWebSocketServer, clientLibraryWorkload(connectOverTLS, 1)},
	{"tls-fan50", "1 publisher to 50 subscribers over TLS", 2_000_000, tlsAndWebSocketServer, clientLibraryWorkload(connectOverTLS, 50)},
	{"ws-128", "1 publisher to 1 subscriber over WebSocket", 1_000_000, tlsAndWebSocketServer, clientLibraryWorkload(connectOverWebSocket, 1)},
	{"ws-fan50", "1 publisher to 50 subscribers over WebSocket", 2_000_000, tlsAndWebSocketServer, clientLibraryWorkload(connectOverWebSocket, 50)},
	{"streams-200", "200 streams, one waiting publisher each", 60_000, oneJetStreamServer(syncPeriodically), manyStreamsWorkload(200)},
	{"streams-200-durable", "as streams-200 with every ack on disk", 30_000, oneJetStreamServer(syncAlways), manyStreamsWorkload(200)},
	{"streams-r3-50", "50 streams with three replicas, one waiting publisher each", 30_000, jetStreamCluster(syncPeriodically), manyStreamsWorkload(50)},
	{
		"queue-work", "work queue: a publisher and 8 workers that confirm each job", 40_000,
		oneJetStreamServer(syncPeriodically), withJetStream(measureWorkQueue),
	},
	{"queue-work-r3", "as queue-work with three replicas", 20_000, jetStreamCluster(syncPeriodically), withJetStream(measureWorkQueue)},
	{"consumers-500", "500 consumers, each with a subject of its own", 100_000, oneJetStreamServer(syncPeriodically), manyConsumersWorkload(500)},
	{
		"consumer-churn", "create a consumer, fetch one message, delete it; 8 clients", 3_000,
		oneJetStreamServer(syncPeriodically), withJetStream(measureConsumerChurn),
	},
	{"consumer-churn-r3", "as consumer-churn on a stream with three replicas", 1_500, jetStreamCluster(syncPeriodically), withJetStream(measureConsumerChurn)},
	{"kv-get", "8 readers of a bucket with 20k keys", 100_000, oneJetStreamServer(syncPeriodically), withJetStream(measureKeyValueGet)},
	{"kv-watch-all", "read all current values of a bucket with 400k keys", 400_000, oneJetStreamServer(syncPeriodically), watchAllWorkload()},
	{"kv-keys", "list the keys of a bucket with 400k keys", 400_000, oneJetStreamServer(syncPeriodically), watchAllWorkload(jetstream.MetaOnly())},
	{
		"kv-watch-device", "watch the keys of one device by wildcard, among 400k keys", 400_000,
		oneJetStreamServer(syncPeriodically), withGrownBucket(measureDeviceWatches),
	},
	{"kv-purge", "8 clients purge keys of a bucket with 400k keys", 400_000, oneJetStreamServer(syncPeriodically), withGrownBucket(measureKeyPurges)},
	{"expiry-markers", "store 300k keys that expire after a second and leave delete markers",
		300_000, oneJetStreamServer(syncPeriodically), withJetStream(measureExpiryWithMarkers)},
	{"schedules", "store schedules, each on a subject of its own", 100_000, oneJetStreamServer(syncPeriodically), withJetStream(measureSchedules)},
	{
		"rollup-pending", "rollups beside 1,000 unacknowledged messages", 20_000, oneJetStreamServer(syncPeriodically),
		withJetStream(measureRollupsBesidePending),
	},
	{"restart-pending", "restart with 100k unacknowledged messages: until the consumer reports them",
		100_000, oneJetStreamServer(syncPeriodically), withJetStream(measureRestartWithPending)},
	{"purge-large", "purge half of a stream by filter: the latency of a publisher meanwhile",
		2_000_000, oneJetStreamServer(syncPeriodically), withJetStream(measureLargePurge)},
	{"limit-consumers", "lower max_msgs beside 10,000 consumers whose filter matches every message",
		100_000, oneJetStreamServer(syncPeriodically), withJetStream(measureLimitBesideConsumers)},
	{"js-find", "search a stream for an id that it lacks; the publish rate without and beside a search",
		2_000_000, oneJetStreamServer(syncPeriodically), withJetStream(measureFind)},
	{
		"kv-overwrite", "overwrite random keys of a bucket with a million keys", 1_000_000,
		oneJetStreamServer(syncPeriodically), withGrownBucket(measureKeyOverwrites),
	},
	{"object-mb", "put and get objects of 8 MB; the count is megabytes", 800, oneJetStreamServer(syncPeriodically), withJetStream(measureObjectPutGet)},
	{"object-mb-r3", "as object-mb with three replicas", 64, jetStreamCluster(syncPeriodically), withJetStream(measureObjectPutGet)},
}, slices.Concat(deployedWorkloads, grownWorkloads, wideWorkloads, dropWorkloads, responseWorkloads, outageWorkloads, mqttWorkloads, parallelWorkloads)...)
