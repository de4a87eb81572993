package server_test

import (
	"fmt"
	"strconv"

	"github.com/midge-nats/midge/internal/testkit/rawclient"
	"github.com/midge-nats/midge/trace"
)

// client is a connection inside the process.
type client struct {
	*rawclient.Client
	name    string
	account string
	node    *node
	subs    map[int]*subscription
	next    int // the next subscription id
}

// subscription is one of a client's.
type subscription struct {
	client  *client
	sid     int
	subject string
	queue   string
}

func (s *subscription) String() string {
	return fmt.Sprintf("%s#%d %s %s", s.client.name, s.sid, s.subject, s.queue)
}

func open(n *node, account, name string) (*client, error) {
	nc, err := n.srv.InProcessConn()
	if err != nil {
		return nil, err
	}
	raw := rawclient.Connect(nc, name, account, "x")
	return &client{Client: raw, name: name, account: account, node: n, subs: make(map[int]*subscription), next: 1}, nil
}

func (c *client) subscribe(subject, queue string) *subscription {
	s := &subscription{client: c, sid: c.next, subject: subject, queue: queue}
	c.next++
	c.subs[s.sid] = s
	c.Send("SUB %s %s %d", subject, queue, s.sid)
	return s
}

func (c *client) unsubscribe(sid int) {
	delete(c.subs, sid)
	c.Send("UNSUB %d", sid)
}

// subscriptionOf returns the subscription for which a message has come, or nil.
func (c *client) subscriptionOf(m rawclient.Msg) *subscription {
	sid, _ := strconv.Atoi(m.SID) // no subscription has the id 0
	return c.subs[sid]
}

// publish sends a message, with a trace to dest unless that is empty.
func (c *client) publish(subject, dest, payload string) {
	if dest == "" {
		c.Publish(subject, "", payload)
		return
	}
	c.Publish(subject, "", payload, trace.DestHeader+": "+dest)
}
