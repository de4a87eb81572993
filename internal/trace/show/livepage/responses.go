package livepage

import (
	"encoding/json"
	"math"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// Size limits for a single response, and for all responses queued between two views. Responses over a limit are
// dropped, and the page shows a note about them.
const (
	maxResponseBytes = 8 << 20
	maxQueuedBytes   = 64 << 20
)

// responseInbox collects the responses from which the next view is built.
type responseInbox struct {
	responses  []response
	bytes      int            // total size of the queued responses
	sizes      map[string]int // bytes received for each monitoring page, including dropped responses
	numDropped int            // number of dropped responses
}

// response is one server's response to the request for a monitoring page.
type response struct {
	page       string // name of the monitoring page, such as STATSZ
	body       []byte
	receivedAt time.Time
}

func (b *responseInbox) add(page string, text []byte) {
	if b.sizes == nil {
		b.sizes = make(map[string]int)
	}
	b.sizes[page] += len(text)
	if len(text) > maxResponseBytes || b.bytes+len(text) > maxQueuedBytes {
		b.numDropped++
		return
	}
	b.bytes += len(text)
	b.responses = append(b.responses, response{page, text, time.Now()})
}

// serverIdentity is the "server" object in each response, which identifies the responding server.
type serverIdentity struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Cluster string `json:"cluster"`
	Version string `json:"ver"`
}

// serverStats are the fields of STATSZ that the page needs.
type serverStats struct {
	Connections   int       `json:"connections"`
	Subscriptions int       `json:"subscriptions"`
	Start         time.Time `json:"start"`
	CPU           float64   `json:"cpu"`
	Memory        int64     `json:"mem"`
	Slow          int64     `json:"slow_consumers"` // number of slow consumers
	Sent          traffic   `json:"sent"`
	Received      traffic   `json:"received"`

	// Traffic of client connections only. Old releases of nats-server do not report these fields.
	ToClients   *traffic `json:"sent_to_clients"`
	FromClients *traffic `json:"received_from_clients"`
}

// clientTraffic returns what the server has received from clients and sent to clients. For an old nats-server, the
// numbers also include traffic between servers.
func (f *serverStats) clientTraffic() (in, out traffic) {
	if f.FromClients != nil && f.ToClients != nil {
		return *f.FromClients, *f.ToClients
	}
	return f.Received, f.Sent
}

// traffic counts the messages that a server has sent or received.
type traffic struct {
	Msgs int64 `json:"msgs"`
}

// connStats are the fields that the reports of all kinds of connection share.
type connStats struct {
	RTT string `json:"rtt"`
	In  int64  `json:"in_msgs"`  // messages that the reporting server has received
	Out int64  `json:"out_msgs"` // messages that it has sent
}

// route, gateway and leafnode are links as reported by one of their servers.
type route struct {
	connStats
	ID      string `json:"remote_id"` // ID of the remote server
	Pending int64  `json:"pending_size"`
}

type gateway struct {
	Connection struct {
		connStats
		ID      string `json:"name"` // ID of the remote server
		Pending int64  `json:"pending_bytes"`
	} `json:"connection"`
}

type leafnode struct {
	connStats
	Name string `json:"name"`
}

// conn is the connection of a client or a leafnode.
type conn struct {
	connStats
	ID            uint64 `json:"cid"`
	Kind          string `json:"kind"`
	Name          string `json:"name"`
	IP            string `json:"ip"`
	Account       string `json:"account"`
	AccountName   string `json:"name_tag"` // in operator mode, where Account is a public key
	User          string `json:"authorized_user"`
	MQTTClient    string `json:"mqtt_client"`
	MQTTVersion   int    `json:"mqtt_version"` // only midge reports it
	Lang          string `json:"lang"`
	Version       string `json:"version"`
	Subscriptions int    `json:"subscriptions"`
	Pending       int64  `json:"pending_bytes"`
}

// account is an account and its streams, as JSZ reports them.
type account struct {
	ID      string   `json:"id"`
	Name    string   `json:"name"`
	Streams []stream `json:"stream_detail"`
}

type stream struct {
	Name  string `json:"name"`
	State struct {
		Messages  uint64 `json:"messages"`
		Bytes     uint64 `json:"bytes"`
		Consumers int    `json:"consumer_count"`
	} `json:"state"`
	Cluster   raftGroup            `json:"cluster"`
	Consumers []consumer           `json:"consumer_detail"`
	Waiting   *uint64              `json:"waiting"` // backlog of all consumers; set only with the "busiest" option
	Causes    map[string]api.Cause `json:"causes"`  // of Consumers, by name; only a midge that leads the stream reports them
}

// raftGroup names the servers of a stream or consumer.
type raftGroup struct {
	Leader   string `json:"leader"`
	Replicas []struct {
		Name    string `json:"name"`
		Current bool   `json:"current"`
		Offline bool   `json:"offline"`
		Lag     uint64 `json:"lag"`
	} `json:"replicas"`
}

type consumer struct {
	Name        string    `json:"name"`
	Pending     uint64    `json:"num_pending"`
	AckPending  int       `json:"num_ack_pending"`
	Redelivered int       `json:"num_redelivered"`
	Cluster     raftGroup `json:"cluster"`
}

// These types contain the fields that the live page needs from the monitoring responses of the same names.
type (
	varz struct {
		Build string `json:"midge_version"` // empty for a nats-server
	}
	routez struct {
		Routes []route `json:"routes"`
	}
	gatewayz struct {
		Gateways map[string]gateway `json:"outbound_gateways"`
	}
	leafz struct {
		Leafs []leafnode `json:"leafs"`
	}
	connz struct {
		Conns []conn `json:"connections"`
	}
	jsz struct {
		Accounts  []account        `json:"account_details"`
		Streams   int              `json:"streams"` // total over all accounts, including streams omitted from Accounts
		Consumers int              `json:"consumers"`
		Causes    *api.CauseReport `json:"causes"` // nil for a nats-server
	}
	dropz struct {
		Accounts []accountDrops `json:"accounts"`
	}
)

// accountDrops holds one server's counts and recent examples of dropped messages for one account.
type accountDrops struct {
	ID      string                    `json:"acc"`
	Account string                    `json:"name"`
	Dropped map[string]int64          `json:"dropped"` // by reason
	Last    map[string][]drops.Record `json:"last"`    // recent examples, by reason
	LeftOut drops.Omissions           `json:"left_out"`
}

// envelope is the outer object of each response. The payload of a STATSZ response is in Statsz, and that of all other
// responses is in Data.
type envelope struct {
	Server serverIdentity  `json:"server"`
	Statsz *serverStats    `json:"statsz"`
	Data   json.RawMessage `json:"data"`
	Error  *struct {
		Description string `json:"description"`
	} `json:"error"`
}

// unknown is the value of a rate that cannot be computed yet.
const unknown = -1

// lastTwoResponses holds a server's last two responses from one monitoring endpoint, so that counters can be turned
// into rates.
type lastTwoResponses[T any] struct {
	latest, previous T
	at, previousAt   time.Time // arrival times of the two responses; zero for a response that has not arrived
}

// set stores a response as the latest one. If it closely follows the last response, as in the first few polls,
// p.previous is kept, because a rate over such a short interval would fluctuate.
func (p *lastTwoResponses[T]) set(page T, at time.Time) {
	if p.previousAt.IsZero() || at.Sub(p.at) > defaultInterval/2 {
		p.previous, p.previousAt = p.latest, p.at
	}
	p.latest, p.at = page, at
}

// decode is like set, but takes JSON. It ignores invalid data.
func (p *lastTwoResponses[T]) decode(data []byte, at time.Time) {
	var page T
	if json.Unmarshal(data, &page) == nil {
		p.set(page, at)
	}
}

// rate returns the growth per second of a counter with the given values in the two responses. It returns unknown if
// there is only one response, or if the counter was reset.
func (p *lastTwoResponses[T]) rate(previous, latest int64) float64 {
	if p.previousAt.IsZero() || !p.at.After(p.previousAt) || latest < previous {
		return unknown
	}
	return math.Round(100*(float64(latest)-float64(previous))/p.at.Sub(p.previousAt).Seconds()) / 100
}

// addRates returns the sum of two rates, ignoring a rate that is unknown.
func addRates(a, b float64) float64 {
	if a < 0 || b < 0 {
		return max(a, b)
	}
	return a + b
}
