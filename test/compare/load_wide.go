package main

// Workloads in which one thing is unusually large: the filters of a consumer, the imports of an account, or the number
// of streams or leafnodes.

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

var wideWorkloads = []workload{
	{"subs-routed", "as subs-300k, and another server learns of each", 300_000, route, measureSubscriptions},
	{"subs-imports", "as subs-300k, in an account with 2,000 stream imports", 20_000, oneServerWithManyImports, measureSubscriptions},
	{"consumer-filters", "create consumers with 10,000 wildcard filters", 10_000, oneJetStreamServer(syncPeriodically), withJetStream(measureManyFilters)},
	{"consumer-from-time", "create consumers of a tenth of the subjects from a time", 500_000,
		oneJetStreamServer(syncPeriodically), withJetStream(measureConsumersFromTime)},
	{"account-info-r3", "account info beside 200 streams with three replicas", 2_000, jetStreamCluster(syncPeriodically), withJetStream(measureAccountInfo)},
	{"streams-list", "list 1,000 idle streams", 1000, oneJetStreamServer(syncPeriodically), withJetStream(measureStreamList)},
	{"stream-delete", "delete a stream with 40k subjects", 40_000, oneJetStreamServer(syncPeriodically), withJetStream(measureStreamDeletion)},
	{"get-batch", "direct gets of 500 messages each", 200_000, oneJetStreamServer(syncPeriodically), withJetStream(measureBatchGets)},
	{"leaf-stop", "stop a hub with 200 leafnodes", 200, oneHub, measureHubStop},
}

func oneServerWithManyImports(e *benchEnv) error {
	var imports strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&imports, "{stream: {account: EXP, subject: \"perf.subs.%d.>\"}}\n", i)
	}
	return e.addSingleServer(`no_auth_user: u
		accounts { EXP { exports: [{stream: ">"}] }, IMP { users: [{user: u, password: p}], imports: [` + imports.String() + `] } }`)
}

func measureManyFilters(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	s, err := e.createStream(js, jetstream.StreamConfig{Name: streamName, Subjects: []string{"orders.>"}})
	if err != nil {
		return nil, err
	}
	if err := e.fillStream(n, func(i int) string { return fmt.Sprintf("orders.%d.new", i) }); err != nil {
		return nil, err
	}
	var config jetstream.ConsumerConfig
	for i := range n {
		config.FilterSubjects = append(config.FilterSubjects, fmt.Sprintf("orders.%d.*", 2*i))
	}
	return e.measureConsumerCreation(s, config, 3)
}

func measureConsumersFromTime(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	s, err := e.createStream(js, jetstream.StreamConfig{Name: streamName, Subjects: []string{"orders.>"}})
	if err != nil {
		return nil, err
	}
	var middle time.Time
	err = e.fillStream(n, func(i int) string {
		if i == n/2 {
			middle = time.Now()
		}
		return fmt.Sprintf("orders.%d.%d", i%10, i/10%1000)
	})
	if err != nil {
		return nil, err
	}
	config := jetstream.ConsumerConfig{FilterSubject: "orders.3.*", DeliverPolicy: jetstream.DeliverByStartTimePolicy, OptStartTime: &middle}
	return e.measureConsumerCreation(s, config, 50)
}

func (e *benchEnv) measureConsumerCreation(s jetstream.Stream, config jetstream.ConsumerConfig, times int) (metricValues, error) {
	return e.measureOperations(1, times, func(_, _ int) error {
		_, err := s.CreateConsumer(e.ctx, config)
		return err
	})
}

func measureAccountInfo(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	if _, err := e.createStreams(max(1, n/10)); err != nil {
		return nil, err
	}
	return e.measureOperations(1, n, func(_, _ int) error {
		_, err := js.AccountInfo(e.ctx)
		return err
	})
}

func measureStreamList(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	if _, err := e.createStreams(n); err != nil {
		return nil, err
	}
	return e.measureOperationsOf(n, 1, 20, func(_, _ int) error {
		list, numListed := js.ListStreams(e.ctx), 0
		for range list.Info() {
			numListed++
		}
		if list.Err() == nil && numListed != n {
			return fmt.Errorf("%d of %d streams are listed", numListed, n)
		}
		return list.Err()
	})
}

func measureStreamDeletion(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	if _, err := e.createStream(js, jetstream.StreamConfig{Name: streamName, Subjects: []string{"orders.>"}}); err != nil {
		return nil, err
	}
	if err := e.fillStream(n, func(i int) string { return fmt.Sprint("orders.", i) }); err != nil {
		return nil, err
	}
	return e.measureTasks(n, func() error { return js.DeleteStream(e.ctx, streamName) })
}

func measureBatchGets(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	if _, err := e.createStream(js, jetstream.StreamConfig{Name: streamName, Subjects: []string{"orders"}, AllowDirect: true}); err != nil {
		return nil, err
	}
	if err := e.fillStream(n, func(int) string { return "orders" }); err != nil {
		return nil, err
	}
	c, err := e.dialPublisher()
	if err != nil {
		return nil, err
	}
	batch := min(n, 500)
	return e.measureOperationsOf(batch, 1, n/batch, func(_, i int) error {
		request := fmt.Sprintf(`{"seq":%d,"batch":%d}`, 1+i*batch, batch)
		fmt.Fprintf(&c.queued, "PUB $JS.API.DIRECT.GET.%s %s %d\r\n%s\r\n", streamName, ackInbox, len(request), request)
		return c.skipMessages(batch + 1) // the last is the status that ends the batch
	})
}

func oneHub(e *benchEnv) error {
	addrs, err := freeAddrs(1)
	if err != nil {
		return err
	}
	e.leafnodeAddr = addrs[0]
	return e.addSingleServer(fmt.Sprintf("leafnodes { listen: %s }", e.leafnodeAddr))
}

// measureHubStop stands in for n leafnodes with five subscriptions each. Servers would take gigabytes.
func measureHubStop(e *benchEnv, n int) (metricValues, error) {
	for i := range n {
		lines := fmt.Sprintf("CONNECT {\"name\":\"L%[1]d\",\"server_id\":\"L%[1]d\"}\r\n", i)
		for j := range 5 {
			lines += fmt.Sprintf("LS+ devices.%d.%d\r\n", i, j)
		}
		c, err := dial(e.leafnodeAddr, lines)
		if err != nil {
			return nil, err
		}
		go func() {
			_, _ = io.Copy(io.Discard, c) // until the hub has gone
			_ = c.Close()
		}()
	}
	began := time.Now()
	e.entryServer.stop()
	return metricValues{rate: float64(n) / time.Since(began).Seconds()}, nil
}
