package livepage

import "time"

// maxResponseRate limits the average response traffic for each monitoring endpoint, in bytes per second. Responses are
// the main cost of the live page, so endpoints with large responses are polled less often.
const maxResponseRate = 128 << 10

// expensiveEndpointInterval is the polling interval for the endpoints that are expensive for the servers to compute.
const expensiveEndpointInterval = 3 * defaultInterval

// A server diagnoses all its consumers for each poll of JSZ, so that interval grows with their number, up to a limit.
const (
	intervalPerConsumer = 2 * time.Millisecond
	maxJszInterval      = 20 * time.Second
)

// endpointPoll holds the request options and the polling state for one monitoring endpoint.
type endpointPoll struct {
	options     any
	minInterval time.Duration // minimum time between requests

	lastRequest   time.Time
	responseBytes int // response bytes received since the last request
}

// pollSchedule schedules the requests to the monitoring endpoints. It is keyed by endpoint name.
type pollSchedule map[string]*endpointPoll

func newPollSchedule() pollSchedule {
	type options = map[string]any
	return pollSchedule{
		"STATSZ": {options: options{}}, "ROUTEZ": {options: options{}}, "GATEWAYZ": {options: options{}},
		"LEAFZ": {options: options{}}, "DROPZ": {options: options{}},
		"VARZ":  {options: options{}, minInterval: 5 * expensiveEndpointInterval}, // only for midge's version
		"CONNZ": {options: options{"sort": "pending", "limit": clientsPerServer, "auth": true}, minInterval: expensiveEndpointInterval},
		// With the "busiest" option, midge reports only the busiest streams. Other NATS servers report all streams.
		"JSZ": {
			options:     options{"accounts": true, "streams": true, "consumer": true, "busiest": maxShownStreams, "causes": true, "problems": true},
			minInterval: expensiveEndpointInterval,
		},
	}
}

// takeDueRequests returns the endpoints to poll now, with their request options, and records that they were requested.
func (p pollSchedule) takeDueRequests(now time.Time) map[string]any {
	pages := make(map[string]any)
	for page, q := range p {
		rest := max(q.minInterval, time.Duration(q.responseBytes)*time.Second/maxResponseRate)
		// STATSZ is never throttled, because its responses show that a server is alive.
		if page == "STATSZ" {
			rest = 0
		}
		if q.lastRequest.IsZero() || now.Sub(q.lastRequest) >= rest {
			q.lastRequest, q.responseBytes = now, 0
			pages[page] = q.options
		}
	}
	return pages
}

// setNumConsumers adapts the interval of JSZ to the largest number of consumers on one server.
func (p pollSchedule) setNumConsumers(n int) {
	const most = int(maxJszInterval / intervalPerConsumer)
	p["JSZ"].minInterval = max(expensiveEndpointInterval, time.Duration(min(n, most))*intervalPerConsumer)
}

// addResponseSizes adds the sizes of the responses in the inbox to the byte counts of their endpoints.
func (p pollSchedule) addResponseSizes(in *responseInbox) {
	for page, bytes := range in.sizes {
		if q := p[page]; q != nil {
			q.responseBytes += bytes
		}
	}
}
