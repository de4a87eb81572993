package livepage

import "time"

// responseRate limits the average response traffic for each monitoring endpoint, in bytes per second. Responses are
// the main cost of the live page, so endpoints with large responses are polled less often.
const responseRate = 128 << 10

// seldom is the polling interval for the endpoints that are expensive for the servers to compute.
const seldom = 3 * usualInterval

// pageRequest holds the request options and the polling state for one monitoring endpoint.
type pageRequest struct {
	options any
	every   time.Duration // minimum time between requests

	asked    time.Time
	answered int // response bytes received since the last request
}

// pace schedules the requests to the monitoring endpoints. It is keyed by endpoint name.
type pace map[string]*pageRequest

func newPace() pace {
	type options = map[string]any
	return pace{
		"STATSZ": {options: options{}}, "ROUTEZ": {options: options{}}, "GATEWAYZ": {options: options{}}, "LEAFZ": {options: options{}}, "DROPZ": {options: options{}},
		"CONNZ": {options: options{"sort": "pending", "limit": slowPerServer}, every: seldom},
		// With the "busiest" option, midge reports only the busiest streams. Other NATS servers report all streams.
		"JSZ": {options: options{"accounts": true, "streams": true, "consumer": true, "busiest": maxShownStreams}, every: seldom},
	}
}

// due returns the endpoints to poll now, with their request options, and records that they were requested.
func (p pace) due(now time.Time) map[string]any {
	pages := make(map[string]any)
	for page, q := range p {
		rest := max(q.every, time.Duration(q.answered)*time.Second/responseRate)
		// STATSZ is never throttled, because its responses show that a server is alive.
		if page == "STATSZ" {
			rest = 0
		}
		if q.asked.IsZero() || now.Sub(q.asked) >= rest {
			q.asked, q.answered = now, 0
			pages[page] = q.options
		}
	}
	return pages
}

// addSizes adds the sizes of the responses in the inbox to the byte counts of their endpoints.
func (p pace) addSizes(in *inbox) {
	for page, bytes := range in.sizes {
		if q := p[page]; q != nil {
			q.answered += bytes
		}
	}
}
