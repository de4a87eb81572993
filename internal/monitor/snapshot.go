package monitor

import "github.com/midge-nats/midge/jetstream/api"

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
	if s.Connz, err = m.Connz(ConnzOptions{Limit: maxSnapshotConns}); err != nil {
		return nil, err
	}
	if s.Subsz, err = m.Subsz(SubszOptions{}); err != nil {
		return nil, err
	}
	s.Routez, s.Gatewayz, s.Leafz = m.Routez(LinkOptions{}), m.Gatewayz(GatewayzOptions{}), m.Leafz(LinkOptions{})
	s.Accstatz = m.Accstatz(nil, true)
	s.Jsz = m.Jsz(api.JszOptions{Accounts: true, Streams: true, Consumers: true, Config: true})
	s.Health, s.HealthStatus = m.Healthz(HealthzOptions{})
	return s, nil
}
