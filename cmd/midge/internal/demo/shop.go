package demo

import (
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	tracedOrder   = "o-4711"
	orderInterval = 40 * time.Millisecond
	pricingTime   = 2 * time.Millisecond
	minSlowOrders = 12 // midge flows does not call an instance slow for fewer
)

// showShop runs the shop until its slow service stands out. It then shows the flows, and an order that this service has
// handled. It returns when that order was published.
func (d *Demo) showShop() (published time.Time, err error) {
	s := d.system
	fmt.Fprintf(d.Stdout, "A shop runs on %d servers for a few seconds. None of its programs is instrumented.\n\n", len(s.startOrder))
	if err := s.startConsumers(); err != nil {
		return published, err
	}
	if err := s.startPricing(); err != nil {
		return published, err
	}
	t := d.newTraceCommand("shop", message)
	t.Header = append(t.Header, jetstream.MsgIDHeader+": "+tracedOrder)
	var timeline strings.Builder
	t.Follow, t.Timeline = followTime, &timeline
	published, err = d.Trace(t)
	if err != nil {
		return published, err
	}
	if err := d.traffic.startWebshop(); err != nil {
		return published, err
	}
	if err := waitFor("the orders were not handled in time", func() bool { return s.numSlow.Load() >= minSlowOrders }); err != nil {
		return published, err
	}
	if err := d.runAs("shop", "flows", "--since", published.Format(time.RFC3339)); err != nil {
		return published, err
	}
	fmt.Fprintf(d.Stdout, "\nOne of the orders, %s:\n%s", tracedOrder, &timeline)
	if files := strings.TrimSpace(d.Pages.HTML + " " + d.Pages.SVG); files != "" {
		fmt.Fprintf(d.Stdout, "Its way through the servers is in %s.\n", files)
	}
	return published, nil
}

// startPricing starts two instances of a service that responds to the webshop's requests.
func (s *System) startPricing() error {
	for _, server := range []string{"EAST-1", "EAST-2"} {
		nc, err := s.connectQuietly(server, "shop", "pricing")
		if err != nil {
			return err
		}
		_, err = nc.QueueSubscribe("prices.*", "pricing", func(m *nats.Msg) {
			time.Sleep(pricingTime)
			_ = m.Respond([]byte("25.00")) // fails only if somebody has disconnected this client
		})
		if err != nil {
			return err
		}
		if err := nc.FlushTimeout(Timeout); err != nil {
			return err
		}
	}
	return nil
}

// startWebshop places orders, each after asking for the price of another item.
func (t *traffic) startWebshop() error {
	nc, err := t.system.connectQuietly("EAST-1", "shop", "webshop")
	if err != nil {
		return err
	}
	item := 1000
	t.runPeriodically(orderInterval, func() {
		item++
		if _, err := nc.Request(fmt.Sprint("prices.", item), nil, Timeout); err == nil {
			_ = nc.Publish(message[0], []byte(message[1])) // fails only if somebody has disconnected this client
		}
	})
	return nil
}
