package livepage

import (
	"encoding/json"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
)

// Size limits for a single response, and for all responses queued between two views. Responses over a limit are
// dropped, and the page shows a note about them.
const (
	maxResponseBytes = 8 << 20
	maxQueuedBytes   = 64 << 20
)

// inbox collects the responses from which the next view is built.
type inbox struct {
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

func (b *inbox) add(page string, text []byte) {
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
	Connections int     `json:"connections"`
	CPU         float64 `json:"cpu"`
	Memory      int64   `json:"mem"`
	Slow        int64   `json:"slow_consumers"` // number of slow consumers
	Sent        traffic `json:"sent"`
	Received    traffic `json:"received"`

	// Traffic of client connections only. Older servers do not report these fields.
	ToClients   *traffic `json:"sent_to_clients"`
	FromClients *traffic `json:"received_from_clients"`
}

// messageCounts returns how many messages the server has received from clients and sent to clients. For older servers the
// numbers also include traffic between servers.
func (f *serverStats) messageCounts() (in, out int64) {
	if f.FromClients != nil && f.ToClients != nil {
		return f.FromClients.Msgs, f.ToClients.Msgs
	}
	return f.Received.Msgs, f.Sent.Msgs
}

// traffic is the number of messages that a server has sent or received.
type traffic struct {
	Msgs int64 `json:"msgs"`
}

// route, gateway and leafnode are links as reported by one of their servers.
type route struct {
	ID      string `json:"remote_id"` // ID of the remote server
	RTT     string `json:"rtt"`
	Pending int64  `json:"pending_size"`
}

type gateway struct {
	Connection struct {
		ID      string `json:"name"` // ID of the remote server
		RTT     string `json:"rtt"`
		Pending int64  `json:"pending_bytes"`
	} `json:"connection"`
}

type leafnode struct {
	Name    string `json:"name"`
	Account string `json:"account"`
	Spoke   bool   `json:"is_spoke"` // the reporting server is the spoke, and the remote server is the hub
	RTT     string `json:"rtt"`
}

// conn is a client's connection.
type conn struct {
	ID      uint64 `json:"cid"`
	Name    string `json:"name"`
	IP      string `json:"ip"`
	Pending int64  `json:"pending_bytes"`
}

// account is an account and its streams, as JSZ reports them.
type account struct {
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
	Cluster *struct {
		Leader string `json:"leader"`
	} `json:"cluster"`
	Consumers []consumer `json:"consumer_detail"`
	Waiting   *uint64    `json:"waiting"` // backlog of all consumers; set only with the "busiest" option
}

type consumer struct {
	Name       string `json:"name"`
	Pending    uint64 `json:"num_pending"`
	AckPending int    `json:"num_ack_pending"`
}

// routez, gatewayz, leafz, connz, jsz and dropz contain the fields that the live page needs from the monitoring
// responses of the same names.
type (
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
		Accounts []account `json:"account_details"`
		Streams  int       `json:"streams"` // total over all accounts, including streams omitted from Accounts
	}
	dropz struct {
		Accounts []accountDrops `json:"accounts"`
	}
)

// accountDrops holds one server's counts and recent examples of dropped messages for one account.
type accountDrops struct {
	Account string                     `json:"name"`
	Dropped map[string]int64           `json:"dropped"` // by reason
	Last    map[string][]drops.Example `json:"last"`    // recent examples, by reason
}

// envelope is the outer object of each response. The payload of a STATSZ response is in Statsz, and that of all other
// responses is in Data.
type envelope struct {
	Server serverIdentity  `json:"server"`
	Statsz *serverStats    `json:"statsz"`
	Data   json.RawMessage `json:"data"`
}

// decodePage replaces *page with the decoded JSON data. If data is invalid, *page is left unchanged.
func decodePage[T any](data []byte, page *T) {
	var now T
	if json.Unmarshal(data, &now) == nil {
		*page = now
	}
}
