package tracepage

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
)

// maxWatchExampleBytes limits the total size of the example traces in a watch's page. Once the limit is reached, the
// remaining paths are listed without an example.
const maxWatchExampleBytes = 8 << 20

var (
	//go:embed watch.html
	watchHTML string
	//go:embed watch.css
	watchCSS string
)

var watchTemplate = sync.OnceValue(func() *template.Template {
	funcs := template.FuncMap{"clean": SanitizeText, "duration": wording.Latency}
	return template.Must(template.New("watch").Funcs(funcs).Parse(watchHTML))
})

// WatchReport is the summary of a watch. [D-23]
type WatchReport struct {
	Subject string
	About   string // which messages were watched
	Counts  string // how many messages were shown, and how many were omitted
	Notes   []string
	Paths   []WatchPath
	Status  outcome.Status // of all messages, also of those that the watch has not seen to their end
}

// WatchPath describes the watched messages that took the same path.
type WatchPath struct {
	Text      string
	Count     uint64
	Mean, Max time.Duration // 0 if unknown
	Failed    bool
	Example   *Report // one of the messages, or nil
	// Unhandled has the stored messages that not all consumers are known to have handled.
	Unhandled map[outcome.Status]Unhandled
}

// Unhandled describes the messages of a path whose headlines have the same status.
type Unhandled struct {
	Count    uint64
	Headline outcome.Phrase // of the first
}

// unhandledKinds has the words for each status but outcome.Done, the worst first.
var unhandledKinds = []struct {
	Status outcome.Status
	Words  string
}{{outcome.Failed, "failed at a consumer"}, {outcome.UnderWay, "not yet handled by all consumers"}, {outcome.Unknown, "not known to be handled"}}

// countUnhandled returns what the banner says of consumers. [D-44]
func (r *WatchReport) countUnhandled() (clauses []string) {
	for _, kind := range unhandledKinds {
		var count uint64
		for _, p := range r.Paths {
			count += p.Unhandled[kind.Status].Count
		}
		if count > 0 {
			clauses = append(clauses, wording.CountThousands(count, "message")+" "+kind.Words)
		}
	}
	return clauses
}

// DescribeUnhandled returns a line for each kind of Unhandled.
func (p WatchPath) DescribeUnhandled() (lines []outcome.Phrase) {
	for _, kind := range unhandledKinds {
		u := p.Unhandled[kind.Status]
		if u.Count == 1 {
			lines = append(lines, append(makePhrase("1 "+kind.Words+": "), sanitizePhrase(u.Headline)...))
		} else if u.Count > 1 {
			lines = append(lines, append(makePhrase(wording.Thousands(u.Count)+" "+kind.Words+". The first: "), sanitizePhrase(u.Headline)...))
		}
	}
	return lines
}

// WatchHTML writes the summary of a watch to w as a self-contained HTML page. Each path in the summary can be expanded
// to show the trace page of an example message.
func WatchHTML(w io.Writer, r *WatchReport) error {
	p := struct {
		*WatchReport
		Mark, Policy string
		Style        template.CSS
		Class        string
		Clauses      []string
		Examples     []string // a page for each path, or ""
	}{WatchReport: r, Mark: Mark, Style: template.CSS(Style() + watchCSS), Examples: make([]string, len(r.Paths))}
	// The examples' iframes inherit this page's content security policy, so the policy must allow their style and
	// script too.
	p.Policy = strings.Replace(ContentSecurityPolicy(), "style-src", fmt.Sprintf("style-src '%s'", cspHash(string(p.Style))), 1)
	p.Class, p.Clauses = classes[r.Status], r.countUnhandled()
	size := 0
	for i, path := range r.Paths {
		var b strings.Builder
		if path.Example != nil && size < maxWatchExampleBytes && HTML(&b, path.Example) == nil {
			// Without a <base> element, a link from the example to one of its own rows would load the outer page into
			// the iframe.
			p.Examples[i] = strings.Replace(b.String(), "<head>", `<head><base href="about:srcdoc">`, 1)
			size += b.Len()
		}
	}
	return watchTemplate().Execute(w, p)
}
