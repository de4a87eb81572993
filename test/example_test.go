package test_test

import (
	"fmt"
	"log"
	"os"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

// A test starts a server with JetStream on a free port. RunServer needs no testing.T, so it also works in TestMain.
// Within a test function, NewServer(t) does all of this setup and cleanup.
func ExampleRunServer() {
	dir, err := os.MkdirTemp("", "streams")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	opts := test.DefaultTestOptions
	opts.Port = server.RANDOM_PORT
	opts.JetStream = true
	opts.StoreDir = dir
	s := test.RunServer(&opts)
	defer s.Shutdown()

	nc, err := nats.Connect(s.ClientURL())
	if err != nil {
		log.Fatal(err)
	}
	defer nc.Close()
	js, err := nc.JetStream()
	if err != nil {
		log.Fatal(err)
	}
	if _, err := js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.*"}}); err != nil {
		log.Fatal(err)
	}
	ack, err := js.Publish("orders.new", []byte("hat"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("stored in", ack.Stream, "as message", ack.Sequence)
	// Output: stored in ORDERS as message 1
}
