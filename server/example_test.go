package server_test

import (
	"fmt"
	"log"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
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

// A message with a trace destination makes each server on its way report what it did. A collector links these reports,
// and knows when it has them all.
func Example_readTrace() {
	s, err := server.NewServer(&server.Options{ServerName: "east", DontListen: true, NoLog: true})
	if err != nil {
		log.Fatal(err)
	}
	s.Start()
	defer s.Shutdown()
	if err := s.StartError(); err != nil {
		log.Fatal(err)
	}

	nc, err := nats.Connect("", nats.InProcessServer(s), nats.Name("shop"))
	if err != nil {
		log.Fatal(err)
	}
	defer nc.Close()
	if _, err := nc.SubscribeSync("orders.*"); err != nil {
		log.Fatal(err)
	}

	reports, err := nc.SubscribeSync(nats.NewInbox())
	if err != nil {
		log.Fatal(err)
	}
	order := nats.NewMsg("orders.new")
	order.Header.Set(trace.DestHeader, reports.Subject)
	if err := nc.PublishMsg(order); err != nil {
		log.Fatal(err)
	}

	var collector link.Collector
	for !collector.Complete() {
		m, err := reports.NextMsg(time.Minute)
		if err != nil {
			log.Fatal(err)
		}
		report, err := trace.Parse(m.Data, m.Header.Get(trace.ContentEncodingHeader))
		if err != nil {
			log.Fatal(err)
		}
		collector.Add(report)
	}
	collector.Root().Walk(func(n *link.Node) {
		for _, e := range n.Message.Events {
			switch {
			case e.Error != "":
				fmt.Println(n.Name(), "reports:", e.Error)
			case e.Type == trace.InType:
				fmt.Println(n.Name(), "received", e.Subject, "from", e.Name)
			case e.Type == trace.EgressType:
				fmt.Println(n.Name(), "sent it to", e.Name)
			}
		}
	})
	// Output:
	// east received orders.new from shop
	// east sent it to shop
}
