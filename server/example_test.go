package server_test

import (
	"fmt"
	"log"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/server"
)

// This program embeds a server, and connects to it without a socket. To accept other clients too, set Host and Port
// instead of DontListen.
func Example() {
	s, err := server.NewServer(&server.Options{DontListen: true, NoLog: true})
	if err != nil {
		log.Fatal(err)
	}
	s.Start()
	defer s.Shutdown()
	if err := s.StartError(); err != nil {
		log.Fatal(err)
	}

	nc, err := nats.Connect("", nats.InProcessServer(s))
	if err != nil {
		log.Fatal(err)
	}
	defer nc.Close()

	sub, err := nc.SubscribeSync("orders.*")
	if err != nil {
		log.Fatal(err)
	}
	if err := nc.Publish("orders.new", []byte("hat")); err != nil {
		log.Fatal(err)
	}
	m, err := sub.NextMsg(time.Minute)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s: %s\n", m.Subject, m.Data)
	// Output: orders.new: hat
}
