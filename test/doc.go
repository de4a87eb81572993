// Package test runs servers for tests of programs that use NATS.
//
// [NewServer], [NewCluster] and [NewSuperCluster] start servers with JetStream that end with the test. The test can
// inject faults, kill servers, move the streams' clock, and look at the messages that were published:
//
//	c := test.NewCluster(t, 3)
//	nc, err := nats.Connect(c.URL())
//	...
//	c.Inject(test.Fault{Subject: "orders.*", Action: test.DropReply, Count: 1})
//	c.StreamLeader("ORDERS").Kill()
//	c.Advance(time.Hour)
//
// If the test fails, its output shows which messages were not delivered and why, and the servers' last warnings.
//
// The functions whose names begin with Run start an ordinary server, for fixtures that were written for nats-server.
// They do not take a testing.T, and panic with a descriptive error on failure:
//
//	opts := test.DefaultTestOptions
//	opts.Port = -1
//	s := test.RunServer(&opts)
//	defer s.Shutdown()
//	nc, err := nats.Connect(s.ClientURL())
package test
