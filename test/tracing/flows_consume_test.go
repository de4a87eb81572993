package tracing_test

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// createStream creates the stream S with n messages.
func createStream(t *testing.T, nc *nats.Conn, n int) jetstream.Stream {
	t.Helper()
	js := testutil.Must(jetstream.New(nc))
	s := testutil.Must(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Subjects: []string{"s"}, Replicas: 3}))
	for range n {
		testutil.Must(js.Publish(t.Context(), "s", []byte("data")))
	}
	return s
}

func findFlow(t *testing.T, r *flows.Report, role flows.Role, client string) flows.Flow {
	t.Helper()
	for _, f := range r.Flows {
		if f.Role == role && f.Client == client {
			return f
		}
	}
	t.Fatalf("%s has no flow in %+v", client, r.Flows)
	return flows.Flow{}
}

func isNear(got, want time.Duration) bool { return (got - want).Abs() < want/5 }

// Two of the three workers are not on the leader's server.
func TestWorkersAreToldApartOnAllServers(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		admin := connectWithName(t, c.Servers[0], "a", "admin")
		testutil.Must(createStream(t, admin, 0).CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "C", AckWait: time.Minute, MaxDeliver: 1}))
		send(t, admin, "s", 9)
		time.Sleep(time.Minute)
		for i, srv := range c.Servers {
			consumer := testutil.Must(testutil.Must(jetstream.New(connectWithName(t, srv, "a", fmt.Sprint("worker-", i)))).Consumer(t.Context(), "S", "C"))
			for j := range 3 {
				m := testutil.Must(consumer.Next())
				time.Sleep(time.Duration(i+1) * 100 * time.Millisecond)
				answer := m.Ack
				if j < i {
					answer = []func() error{m.Term, m.Nak}[j]
				}
				if err := answer(); err != nil {
					t.Fatal(err)
				}
			}
		}
		time.Sleep(time.Second)
		r := expectFlows(t, admin, flows.Consume, "A worker-0 C 3; A worker-1 C 3; A worker-2 C 3")
		for i := range c.Servers {
			f := findFlow(t, r, flows.Consume, fmt.Sprint("worker-", i))
			hasTimes := isNear(f.Took.Quantile(0.5), time.Duration(i+1)*100*time.Millisecond) && isNear(f.Waited.Quantile(0.5), time.Minute)
			hasInstance := len(f.Instances) == 1 && f.Instances[0].Server == fmt.Sprint("N", i) && f.Instances[0].CID != 0
			if f.Errors != uint64(i) || f.Dropped != uint64(i/2) || f.Bytes != 12 || !hasTimes || !hasInstance {
				t.Errorf("got %+v", f)
			}
		}
	})
}

func TestTimeoutsAreErrorsAndMadeUpNamesFold(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		nc := connectWithName(t, c.Servers[0], "a", "worker")
		s := createStream(t, nc, 1)
		for _, name := range []string{"xK3bQw9z", "Tr7mPa2c"} {
			config := jetstream.ConsumerConfig{Name: name, AckWait: time.Second, InactiveThreshold: time.Hour}
			consumer := testutil.Must(s.CreateConsumer(t.Context(), config))
			testutil.Must(consumer.Next())
			if err := testutil.Must(consumer.Next()).DoubleAck(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if f := findFlow(t, expectFlows(t, nc, flows.Consume, "A worker * 4"), flows.Consume, "worker"); f.Errors != 2 || f.Took.Count() != 2 {
			t.Errorf("got %+v", f)
		}
	})
}

func TestMembersOfPushQueueGroupAreNamed(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		admin := connectWithName(t, c.Servers[0], "a", "admin")
		s := createStream(t, admin, 6)
		for i, srv := range c.Servers {
			nc, name := connectWithName(t, srv, "a", fmt.Sprint("worker-", i)), fmt.Sprint("C", i)
			harness.QueueSubscribe(t, nc, "push."+name, "group")
			harness.Flush(t, nc)
			testutil.Must(s.CreatePushConsumer(t.Context(), jetstream.ConsumerConfig{Durable: name, DeliverSubject: "push." + name, DeliverGroup: "group"}))
		}
		expectFlows(t, admin, flows.Consume, "A worker-0 C0 6; A worker-1 C1 6; A worker-2 C2 6")
	})
}

func TestWorkerInAnotherAccountCountsThere(t *testing.T) {
	const accounts = `
accounts {
  A {
    jetstream: enabled, users: [{user: a, password: a}]
    exports: [{service: "$JS.API.CONSUMER.>", response_type: stream}, {service: "$JS.ACK.>"}]
  }
  B {
    users: [{user: b, password: b}]
    imports: [{service: {account: A, subject: "$JS.API.CONSUMER.>"}, to: "a.CONSUMER.>"}, {service: {account: A, subject: "$JS.ACK.>"}}]
  }
  SYS { users: [{user: sys, password: sys}] }
}
system_account: SYS
`
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: accounts})
		admin := connectWithName(t, c.Servers[0], "a", "admin")
		testutil.Must(createStream(t, admin, 3).CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "C"}))
		for _, srv := range c.Servers {
			js := testutil.Must(jetstream.NewWithAPIPrefix(connectWithName(t, srv, "b", "partner"), "a"))
			if err := testutil.Must(testutil.Must(js.Consumer(t.Context(), "S", "C")).Next()).Term(); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		for user, want := range map[string]string{"a": "A (other accounts) C 3", "b": "B partner C 3", "sys": "B partner C 3"} {
			for _, f := range expectFlows(t, connectWithName(t, c.Servers[0], user, ""), flows.Consume, want).Flows {
				if f.Role == flows.Consume && f.Errors != 3 {
					t.Errorf("%s sees %+v", user, f)
				}
			}
		}
	})
}

func TestMessagesRemovedUnreadAreDropped(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		c := harness.StartJetStreamCluster(t, harness.JetStreamOptions{Config: flowsAccounts})
		nc := connectWithName(t, c.Servers[0], "a", "app")
		s := declareStream(t, nc, jetstream.StreamConfig{Name: "S", Subjects: []string{"s.*"}, Replicas: 3, MaxMsgs: 10})
		for name, filter := range map[string]string{"all": "", "odd": "s.odd", "none": "s.none"} {
			testutil.Must(s.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: name, FilterSubject: filter}))
		}
		for range 25 {
			send(t, nc, "s.even", 1)
			send(t, nc, "s.odd", 1)
		}
		time.Sleep(time.Minute)
		got := make(map[string]uint64)
		for _, f := range askFlows(t, nc, flows.Query{}).Flows {
			if f.Role == flows.Consume {
				got[f.Consumer] += f.Dropped
			}
		}
		if want := map[string]uint64{"all": 40, "odd": 20}; !maps.Equal(got, want) {
			t.Errorf("the consumers have dropped %v, want %v", got, want)
		}
	})
}
