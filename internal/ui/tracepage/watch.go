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
	funcs := template.FuncMap{"clean": SanitizeText, "duration": wording.SpacedLatency}
	return template.Must(template.New("watch").Funcs(funcs).Parse(watchHTML))
})

// WatchReport is the summary of a watch. [D-23]
type WatchReport struct {
	Subject string
	About   string // which messages were watched
	Counts  string // how many messages were shown, and how many were omitted
	Notes   []string
	Paths   []WatchPath
}

// WatchPath describes the watched messages that took the same path.
type WatchPath struct {
	Text      string
	Count     uint64
	Mean, Max time.Duration // 0 if unknown
	Failed    bool
	Example   *Report // one of the messages, or nil
}

// WatchHTML writes the summary of a watch to w as a self-contained HTML page. Each path in the summary can be expanded
// to show the trace page of an example message.
func WatchHTML(w io.Writer, r *WatchReport) error {
	p := struct {
		*WatchReport
		Mark, Policy string
		Style        template.CSS
		Failed       bool
		Examples     []string // a page for each path, or ""
	}{WatchReport: r, Mark: Mark, Style: template.CSS(Style() + watchCSS), Examples: make([]string, len(r.Paths))}
	// The examples' iframes inherit this page's content security policy, so the policy must allow their style and
	// script too.
	p.Policy = strings.Replace(ContentSecurityPolicy(), "style-src", fmt.Sprintf("style-src '%s'", cspHash(string(p.Style))), 1)
	size := 0
	for i, path := range r.Paths {
		p.Failed = p.Failed || path.Failed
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
