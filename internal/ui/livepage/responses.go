package livepage

import (
	"encoding/json"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
)

// Limits of the inbox between two views. The page shows a note if responses were dropped.
const (
	maxAnswerBytes  = 8 << 20
	maxWaitingBytes = 64 << 20
)

// inbox has the responses for the next view.
type inbox struct {
	responses []response
	bytes     int
	sizes     map[string]int // bytes by page, dropped responses included
	left      int            // dropped responses
}

// response is one server's response to the request for a page.
type response struct {
	page string
	text []byte
	at   time.Time
}

func (b *inbox) add(page string, text []byte) {
	if b.sizes == nil {
		b.sizes = make(map[string]int)
	}
	b.sizes[page] += len(text)
	if len(text) > maxAnswerBytes || b.bytes+len(text) > maxWaitingBytes {
		b.left++
		return
	}
	b.bytes += len(text)
	b.responses = append(b.responses, response{page, text, time.Now()})
}

// identity is the server block of each response.
type identity struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Cluster string `json:"cluster"`
	Version string `json:"ver"`
}

// figures are the fields of STATSZ that the page needs.
type figures struct {
	Connections int     `json:"connections"`
	CPU         float64 `json:"cpu"`
	Memory      int64   `json:"mem"`
	Slow        int64   `json:"slow_consumers"`
	Sent        traffic `json:"sent"`
	Received    traffic `json:"received"`

	// Those of clients alone; older servers do not report them.
	ToClients   *traffic `json:"sent_to_clients"`
	FromClients *traffic `json:"received_from_clients"`
}

// messages returns how many messages clients have sent and received. For older servers the
// numbers include those of links.
func (f *figures) messages() (in, out int64) {
	if f.FromClients != nil && f.ToClients != nil {
		return f.FromClients.Msgs, f.ToClients.Msgs
	}
	return f.Received.Msgs, f.Sent.Msgs
}

type traffic struct {
	Msgs int64 `json:"msgs"`
}

// route, gateway and leafnode are links as reported by one of their servers.
type route struct {
	ID      string `json:"remote_id"`
	RTT     string `json:"rtt"`
	Pending int64  `json:"pending_size"`
}

type gateway struct {
	Connection struct {
		ID      string `json:"name"` // of the other server
		RTT     string `json:"rtt"`
		Pending int64  `json:"pending_bytes"`
	} `json:"connection"`
}

type leafnode struct {
	Name    string `json:"name"`
	Account string `json:"account"`
	Spoke   bool   `json:"is_spoke"`
	RTT     string `json:"rtt"`
}

// conn is a client's connection.
type conn struct {
	ID      uint64 `json:"cid"`
	Name    string `json:"name"`
	IP      string `json:"ip"`
	Pending int64  `json:"pending_bytes"`
}

// account has the streams of an account.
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
	Waiting   *uint64    `json:"waiting"` // of all consumers, where the busiest are listed
}

type consumer struct {
	Name       string `json:"name"`
	Pending    uint64 `json:"num_pending"`
	AckPending int    `json:"num_ack_pending"`
}

// routez, gatewayz, leafz, connz, jsz and dropz are the pages that servers are asked for.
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
		Streams  int       `json:"streams"` // of all accounts, listed or not
	}
	dropz struct {
		Ledgers []ledger `json:"accounts"`
	}
)

// ledger has the messages of an account that a server has discarded.
type ledger struct {
	Account string                     `json:"name"`
	Dropped map[string]int64           `json:"dropped"` // by reason
	Last    map[string][]drops.Example `json:"last"`
}

// envelope wraps each response. STATSZ has its own place in it.
type envelope struct {
	Server identity        `json:"server"`
	Statsz *figures        `json:"statsz"`
	Data   json.RawMessage `json:"data"`
}

// read decodes a new response into page, and leaves page as it is if the response is invalid.
func read[T any](data []byte, page *T) {
	var now T
	if json.Unmarshal(data, &now) == nil {
		*page = now
	}
}
