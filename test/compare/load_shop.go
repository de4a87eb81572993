package main

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// The numbers of the shop's clients.
const (
	shopServices  = 3
	shopWorkers   = 9
	shopFrontends = 12
)

// shop is an application whose clients use nats.go over TLS, and are spread over the servers of deployedCluster.
//
// For each order, a frontend asks a service in another account, stores an event in a replicated stream, and publishes a
// notice. A worker consumes the event, and updates a replicated bucket.
type shop struct {
	*benchEnv
	frontends []jetstream.JetStream
	completed atomic.Int64 // orders whose event a worker has acknowledged
}

// measureShop measures orders until the workers have completed them. The latency is what a frontend waits for one.
func measureShop(e *benchEnv, js jetstream.JetStream, n int) (metricValues, error) {
	s := &shop{benchEnv: e}
	if err := s.createStorage(js); err != nil {
		return nil, err
	}
	if err := s.addClients(); err != nil {
		return nil, err
	}
	each := max(1, n/shopFrontends)
	latencies := make([]time.Duration, each*shopFrontends)
	data := make([]byte, 1000)
	tasks := newWorkerTasks(shopFrontends, each, func(frontend, i int) error {
		id := frontend*each + i
		began := time.Now()
		err := s.placeOrder(s.frontends[frontend], id, data[:200+i*37%800])
		latencies[id] = time.Since(began)
		return err
	})
	f, err := e.measureTasks(len(latencies), func() error {
		if err := runConcurrently(tasks...); err != nil {
			return err
		}
		return e.awaitCount(&s.completed, len(latencies))
	})
	if err == nil {
		f.addLatencies(latencies)
	}
	return f, err
}

// createStorage creates the stream, its consumer and the bucket.
func (s *shop) createStorage(js jetstream.JetStream) error {
	stream, err := s.createStream(js, jetstream.StreamConfig{Name: "EVENTS", Subjects: []string{"events.>"}})
	if err != nil {
		return err
	}
	if _, err := stream.CreateConsumer(s.ctx, jetstream.ConsumerConfig{Durable: "W"}); err != nil {
		return err
	}
	_, err = js.CreateKeyValue(s.ctx, jetstream.KeyValueConfig{Bucket: "STATE", Replicas: len(s.servers)})
	return err
}

// addClients connects all clients, and waits until each server knows their subscriptions.
func (s *shop) addClients() error {
	err := cmp.Or(repeat(shopServices, s.addService), repeat(shopWorkers, s.addWorker), repeat(shopFrontends, s.addFrontend))
	if err != nil {
		return err
	}
	for _, from := range s.servers {
		for _, to := range s.servers {
			if err := s.awaitInterest(from, to); err != nil {
				return err
			}
		}
	}
	return nil
}

// connectAs connects client number i of its kind.
func (s *shop) connectAs(user string, i int) (jetstream.JetStream, error) {
	addr := s.servers[i%len(s.servers)].addr
	nc, err := s.connect("tls://"+addr, nats.UserInfo(user, user), nats.RootCAs(s.certificateFile()))
	if err != nil {
		return nil, err
	}
	return jetstream.New(nc, jetstream.WithDefaultTimeout(stallTimeout))
}

func (s *shop) addService(i int) error {
	js, err := s.connectAs("billing", i)
	if err != nil {
		return err
	}
	_, err = js.Conn().QueueSubscribe("billing.quote.*", "q", echo)
	return errors.Join(err, js.Conn().FlushTimeout(stallTimeout))
}

func (s *shop) addWorker(i int) error {
	js, err := s.connectAs("shop", i)
	if err != nil {
		return err
	}
	if _, err := js.Conn().QueueSubscribe("orders.*.*.created", "mail", func(*nats.Msg) {}); err != nil {
		return err
	}
	bucket, err := js.KeyValue(s.ctx, "STATE")
	if err != nil {
		return err
	}
	consumer, err := js.Consumer(s.ctx, "EVENTS", "W")
	if err != nil {
		return err
	}
	reader, err := consumer.Consume(func(m jetstream.Msg) {
		_, err := bucket.Put(s.ctx, m.Subject(), m.Data()[:64])
		if err == nil && m.Ack() == nil {
			s.completed.Add(1)
		}
	}, jetstream.PullMaxMessages(20))
	if err == nil {
		s.closers = append(s.closers, reader.Stop)
	}
	return err
}

func (s *shop) addFrontend(i int) error {
	js, err := s.connectAs("shop", i)
	if err == nil {
		s.frontends = append(s.frontends, js)
	}
	return err
}

// placeOrder does a frontend's part of an order.
func (s *shop) placeOrder(js jetstream.JetStream, id int, data []byte) error {
	if _, err := js.Conn().Request(fmt.Sprint("billing.quote.", id), data, stallTimeout); err != nil {
		return err
	}
	header := nats.Header{"traceparent": {fmt.Sprintf("00-%032x-b7ad6b7169203331-01", id+1)}}
	event := &nats.Msg{Subject: fmt.Sprint("events.order.", id), Header: header, Data: data}
	if _, err := js.PublishMsg(s.ctx, event, jetstream.WithMsgID(fmt.Sprint(id))); err != nil {
		return err
	}
	return js.Conn().Publish(fmt.Sprintf("orders.r%d.%d.created", id%8, id), data)
}
