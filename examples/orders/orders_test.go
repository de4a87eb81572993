package orders_test

import (
	"context"
	"errors"
	"flag"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/examples/orders"
	"github.com/midge-nats/midge/test"
)

var naive = flag.Bool("naive", false, "run TestLostAck against the service with the bug, to see the test fail")

var order = orders.Order{ID: "A-1", Cents: 4200}

func TestLostAck(t *testing.T) {
	t.Parallel()
	place := (*orders.Service).Place
	if *naive {
		place = (*orders.Service).PlaceNaively
	}
	if charged := placeWithLostAck(t, place); charged != order.Cents {
		t.Errorf("the customer was charged %d cents, want %d", charged, order.Cents)
	}
}

func TestLostAckShowsTheBug(t *testing.T) {
	t.Parallel()
	if charged := placeWithLostAck(t, (*orders.Service).PlaceNaively); charged < 2*order.Cents {
		t.Errorf("the customer was charged %d cents, want the order to be charged twice", charged)
	}
}

// placeWithLostAck places an order whose first acknowledgement is lost, and returns the cents that are charged for it.
func placeWithLostAck(t *testing.T, place func(*orders.Service, context.Context, orders.Order) error) int {
	t.Helper()
	c, service := start(t)
	c.Inject(test.Fault{Subject: "orders.*", Action: test.DropReply, Count: 1})
	if err := place(service, t.Context(), order); err != nil {
		t.Fatal(err)
	}
	return bill(t, service)
}

// The ten minutes until the retry pass in a moment.
func TestFailedChargeIsRetried(t *testing.T) {
	t.Parallel()
	c, service := start(t)
	if err := service.Place(t.Context(), order); err != nil {
		t.Fatal(err)
	}
	declined := errors.New("the card was declined")
	if err := service.Bill(t.Context(), func(orders.Order) error { return declined }); !errors.Is(err, declined) {
		t.Fatalf("got %v, want %v", err, declined)
	}
	if charged := bill(t, service); charged != 0 {
		t.Fatalf("%d cents were charged before the retry was due", charged)
	}
	c.Advance(10 * time.Minute)
	if charged := bill(t, service); charged != order.Cents {
		t.Errorf("the retry charged %d cents, want %d", charged, order.Cents)
	}
}

// start starts three servers and the service. All end with the test.
func start(t *testing.T) (*test.Cluster, *orders.Service) {
	t.Helper()
	c := test.NewCluster(t, 3)
	nc, err := nats.Connect(c.URL(), nats.Name("shop"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	service, err := orders.New(t.Context(), nc)
	if err != nil {
		t.Fatal(err)
	}
	return c, service
}

// bill charges the waiting orders, and returns their total in cents.
func bill(t *testing.T, service *orders.Service) (cents int) {
	t.Helper()
	err := service.Bill(t.Context(), func(o orders.Order) error {
		cents += o.Cents
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return cents
}
