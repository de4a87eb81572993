package demo

import (
	"fmt"
	"slices"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/server"
)

// priceSubject is the subject of the service in responseFault.
const priceSubject = "prices.get"

// responseFault is a service that gets its requests, and may not respond.
var responseFault = Fault{
	name: "response", story: "The shop asks for a price. The service gets the request, and the shop times out.",
	user: "shop",
	investigation: &investigation{
		addedUser: `{ user: pricer, password: demo, permissions: { publish: { allow: "prices.>" } } }`,
		setting:   fmt.Sprintf(`"pricing" of user "pricer" on server "EAST-2" responds to each request on %q.`, priceSubject),
		prepare:   (*System).addDeniedResponder,
		commands:  []string{"trace --request " + priceSubject + " hat"},
		template:  "trace --request SUBJECT",
		hasTrace:  true,
	},
}

// addDeniedResponder starts the service of responseFault, and returns when the requester's server knows of it.
func (s *System) addDeniedResponder() error {
	nc, err := s.connectQuietly("EAST-2", "pricer", "pricing")
	if err != nil {
		return err
	}
	_, err = nc.Subscribe(priceSubject, func(m *nats.Msg) {
		_ = m.Respond([]byte("25.00")) // returns nil although the server denies it, which is why this fault is hard to see
	})
	if err != nil {
		return err
	}
	return waitFor("the servers did not learn of the service in time", func() bool {
		z, err := s.startOrder[0].Routez(&server.RoutezOptions{Subscriptions: true})
		return err == nil && slices.ContainsFunc(z.Routes, func(r *server.RouteInfo) bool { return slices.Contains(r.Subs, priceSubject) })
	})
}
