package livepage

import "time"

// responseRate is the highest average rate of the responses of one kind, in bytes per second. They are the main
// cost of the page, so long ones are requested less often.
const responseRate = 128 << 10

// seldom is the interval for requests that cost the servers more.
const seldom = 3 * usualInterval

// pageRequest is a monitoring page that the servers are asked for.
type pageRequest struct {
	options any
	every   time.Duration // at most

	asked    time.Time
	answered int // response bytes since then
}

// pace has the questions by page.
type pace map[string]*pageRequest

func newPace() pace {
	type options = map[string]any
	return pace{
		"STATSZ": {options: options{}}, "ROUTEZ": {options: options{}}, "GATEWAYZ": {options: options{}}, "LEAFZ": {options: options{}}, "DROPZ": {options: options{}},
		"CONNZ": {options: options{"sort": "pending", "limit": slowPerServer}, every: seldom},
		// midge reports only the busiest streams; other servers report all.
		"JSZ": {options: options{"accounts": true, "streams": true, "consumer": true, "busiest": maxShownStreams}, every: seldom},
	}
}

// due returns the pages to ask for now, with their options.
func (p pace) due(now time.Time) map[string]any {
	pages := make(map[string]any)
	for page, q := range p {
		rest := max(q.every, time.Duration(q.answered)*time.Second/responseRate)
		if page == "STATSZ" { // this page shows that a server is alive
			rest = 0
		}
		if q.asked.IsZero() || now.Sub(q.asked) >= rest {
			q.asked, q.answered = now, 0
			pages[page] = q.options
		}
	}
	return pages
}

// addSizes adds the sizes of responses.
func (p pace) addSizes(in *inbox) {
	for page, bytes := range in.sizes {
		if q := p[page]; q != nil {
			q.answered += bytes
		}
	}
}
