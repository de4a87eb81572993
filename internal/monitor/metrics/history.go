package metrics

import (
	"cmp"
	"hash/maphash"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// maxScrapePause is the longest time between two scrapes that count as successive. Prometheus ends a series after
	// as long.
	maxScrapePause = 5 * time.Minute
	// maxScrapers limits the memory that clients can take by changing their User-Agent.
	maxScrapers = 64
	// prometheusHeader is in the requests of Prometheus, and of the agents that take its place.
	prometheusHeader = "X-Prometheus-Scrape-Timeout-Seconds"
)

// scrapeHistory lets counters begin at 0. Prometheus sees only the differences between the samples of a series, so it
// would miss all that a short job or a first burst of drops has counted. A scraper therefore gets 0 for a series that
// has begun since its previous scrape, and the true value from then on.
//
// A scraper's very first scrape has the true values. They may have grown for months, and would look like a burst after
// a 0. The exception is a Prometheus that finds a server which has just started.
type scrapeHistory struct {
	created time.Time
	seed    maphash.Seed

	mu           sync.Mutex // held during a scrape; guards the fields below
	numScrapes   uint64
	firstScrapes map[string]uint64     // the number of the scrape with which each series began, by seriesKey
	scrapers     map[uint64]lastScrape // by a hash of the host and the User-Agent
}

type lastScrape struct {
	number uint64
	at     time.Time
}

func newScrapeHistory() *scrapeHistory {
	return &scrapeHistory{created: time.Now(), seed: maphash.MakeSeed(), scrapers: make(map[uint64]lastScrape)}
}

// scrapeState is a scrape that is under way.
type scrapeState struct {
	history      *scrapeHistory
	scraper      uint64
	number       uint64
	lastSeen     uint64 // the series that began after the scrape with this number are new to the scraper
	firstScrapes map[string]uint64
}

// begin begins a scrape. The caller must hold h.mu until that ends.
func (h *scrapeHistory) begin(r *http.Request) *scrapeState {
	h.numScrapes++
	maps.DeleteFunc(h.scrapers, func(_ uint64, last lastScrape) bool { return time.Since(last.at) > maxScrapePause })
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // clients without a host share the empty one
	s := &scrapeState{
		history: h, scraper: maphash.String(h.seed, host+" "+r.UserAgent()), number: h.numScrapes,
		firstScrapes: make(map[string]uint64, len(h.firstScrapes)),
	}
	switch last, isKnown := h.scrapers[s.scraper]; {
	case isKnown:
		s.lastSeen = last.number
	case r.Header.Get(prometheusHeader) == "" || time.Since(h.created) > maxScrapePause:
		s.lastSeen = s.number
	}
	return s
}

// register notes that a series exists, and returns the number of the scrape with which it began.
func (s *scrapeState) register(key string) uint64 {
	first, isOld := s.history.firstScrapes[key]
	if !isOld {
		first = s.number
	}
	s.firstScrapes[key] = first
	return first
}

// isNew reports whether a series that began with the given scrape has to be shown as 0.
func (s *scrapeState) isNew(firstScrape uint64) bool { return firstScrape > s.lastSeen }

// finish records a complete scrape. The series that it has not registered have ended.
func (s *scrapeState) finish() {
	h := s.history
	h.firstScrapes = s.firstScrapes
	h.scrapers[s.scraper] = lastScrape{s.number, time.Now()}
	if len(h.scrapers) > maxScrapers {
		scrapers := slices.Collect(maps.Keys(h.scrapers))
		delete(h.scrapers, slices.MinFunc(scrapers, func(a, b uint64) int { return cmp.Compare(h.scrapers[a].number, h.scrapers[b].number) }))
	}
}

// seriesKey identifies a series. It leaves out account_name, because the counts of a renamed account are not new.
func seriesKey(name string, labels []label) string {
	parts := []string{name}
	for _, l := range labels {
		if l.name != "account_name" {
			parts = append(parts, l.value)
		}
	}
	return strings.Join(parts, "\xff")
}
