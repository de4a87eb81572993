package monitor

import (
	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/trace"
)

// Snapshot holds the monitoring pages as Go values, collected at one time, for conversion to other formats such as
// Prometheus metrics.
type Snapshot struct {
	Varz     *Varz
	Connz    *Connz
	Subsz    *Subsz
	Routez   *Routez
	Gatewayz *Gatewayz
	Leafz    *Leafz
	Accstatz *Accstatz // includes accounts without connections
	Jsz      *api.Jsz  // with accounts, streams and consumers
	Health   *HealthStatus

	HealthStatus int // HTTP status code of /healthz

	// MQTTConns counts the MQTT connections by version, such as "3.1.1". It is nil if there is no MQTT listener. It is
	// a pointer because Snapshot is part of a released API, and must stay comparable.
	MQTTConns *map[string]int
	// Findings is a pointer for the same reason. It is nil if they could not be counted.
	Findings *[]FindingCount
}

// FindingCount is the number of an account's open findings of one kind.
type FindingCount struct {
	Account     string // empty for the findings of a server
	AccountName string // empty if it is the same as Account
	Kind        string
	Count       int
}

// SnapshotPages are the pages that a snapshot is made of.
var SnapshotPages = []string{"/varz", "/connz", "/subsz", "/routez", "/gatewayz", "/leafz", "/accstatz", "/jsz", "/healthz"}

// maxSnapshotConns is how many connections a snapshot lists at most.
const maxSnapshotConns = 1 << 16

// Snapshot collects all pages in SnapshotPages. In the HTTP request statistics, a call counts as one request for each
// page. [M-18]
func (m *Monitor) Snapshot() (*Snapshot, error) {
	m.countRequest(SnapshotPages[0])
	s := &Snapshot{Varz: m.Varz()}
	for _, path := range SnapshotPages[1:] {
		m.countRequest(path)
	}
	var err error
	s.Connz, err = m.Connz(ConnzOptions{Limit: maxSnapshotConns})
	if err != nil {
		return nil, err
	}
	s.Subsz, err = m.Subsz(SubszOptions{})
	if err != nil {
		return nil, err
	}
	s.Routez = m.Routez(LinkOptions{})
	s.Gatewayz = m.Gatewayz(GatewayzOptions{})
	s.Leafz = m.Leafz(LinkOptions{})
	s.Accstatz = m.Accstatz(nil, true)
	s.Jsz = m.Jsz(api.JszOptions{Accounts: true, Streams: true, Consumers: true, Config: true, Causes: true, Problems: true})
	s.Health, s.HealthStatus = m.Healthz(HealthzOptions{})
	if s.Varz.MQTT.Port != 0 {
		s.MQTTConns = new(m.countMQTTConns())
	}
	if m.Findings == nil {
		return s, nil
	}
	if counts, err := m.Findings(); err == nil {
		s.Findings = &counts
	}
	return s, nil
}

// countMQTTConns counts the authenticated MQTT connections by version. It does not use the list of /connz, which a
// snapshot truncates.
func (m *Monitor) countMQTTConns() map[string]int {
	counts := map[string]int{"3.1": 0, "3.1.1": 0, "5": 0}
	m.Broker.EachConn(func(c *core.Conn) bool {
		if peer := c.MQTT(); peer != nil && c.Grant() != nil {
			counts[trace.MQTTVersionName(peer.Version())]++
		}
		return true
	})
	return counts
}
