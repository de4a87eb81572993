package main

// Workloads in which one thing is unusually large: the filters of a consumer, or the imports of an account.

import (
	"fmt"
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
