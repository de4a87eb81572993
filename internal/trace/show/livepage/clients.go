package livepage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/trace"
)

// ClientView is one client connection.
type ClientView struct {
	Server        string  `json:"server"`
	ID            uint64  `json:"id"`
	Name          string  `json:"name"`
	Account       string  `json:"account"`
	User          string  `json:"user"`
	IP            string  `json:"ip"`
	Library       string  `json:"library"` // language and version, or the version of MQTT
	Subscriptions int     `json:"subscriptions"`
	In            float64 `json:"in"`      // messages per second from the client, or -1 if unknown
	Out           float64 `json:"out"`     // messages per second to the client, or -1 if unknown
	RTT           float64 `json:"rtt"`     // milliseconds
	Pending       int64   `json:"pending"` // bytes
	Behind        bool    `json:"behind"`  // Pending exceeds toleratedPendingBytes
}

// clientsOf returns the clients of the responding servers, those with the most pending bytes first.
func clientsOf(all []*server) []ClientView {
	type client struct {
		*conn
		server *server
	}
	var clients []client
	for _, s := range all {
		for i := range s.connz.latest.Conns {
			if c := &s.connz.latest.Conns[i]; s.silence == 0 && (c.Kind != "Leafnode" || c.Pending > toleratedPendingBytes) {
				clients = append(clients, client{c, s})
			}
		}
	}
	slices.SortStableFunc(clients, func(a, b client) int { return cmp.Compare(b.Pending, a.Pending) })
	list := make([]ClientView, min(len(clients), maxShownClients))
	for i := range list {
		list[i] = clients[i].view(clients[i].server)
	}
	return list
}

func (c *conn) view(s *server) ClientView {
	v := ClientView{
		Server: serverName(s.Name), ID: c.ID, Name: tracepage.SanitizeText(cmp.Or(c.MQTTClient, c.Name, fmt.Sprintf("client %d", c.ID))),
		Account: tracepage.SanitizeText(cmp.Or(c.AccountName, c.Account)), IP: tracepage.SanitizeText(c.IP),
		Library: tracepage.SanitizeText(strings.TrimSpace(c.Lang + " " + c.Version)), Subscriptions: c.Subscriptions,
		In: unknown, Out: unknown, RTT: milliseconds(c.RTT), Pending: c.Pending, Behind: c.Pending > toleratedPendingBytes,
	}
	if c.MQTTClient != "" {
		v.Library = strings.TrimSpace("MQTT " + trace.MQTTVersionName(c.MQTTVersion))
	}
	// Show the user only if the server is midge, because other servers may report a client's secret token as its user
	// name. A response to DROPZ identifies the server as midge.
	if !s.dropz.at.IsZero() {
		v.User = tracepage.SanitizeText(c.User)
	}
	for i := range s.connz.previous.Conns {
		if was := &s.connz.previous.Conns[i]; was.ID == c.ID {
			v.In, v.Out = s.connz.rate(was.In, c.In), s.connz.rate(was.Out, c.Out)
		}
	}
	return v
}
