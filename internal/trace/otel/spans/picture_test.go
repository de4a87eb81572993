package spans

import (
	"flag"
	"fmt"
	"html"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/trace"

	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
)

var rewrite = flag.Bool("rewrite", false, "write the picture of docs/how-to/export-spans.md again")

// picturedTraceID is the id of the recorded trace that the documentation shows. The trace covers two clusters, a
// leafnode and its stream.
const picturedTraceID = "000000000000000000004bf92f3577b7"

// The picture in docs/how-to/export-spans.md shows the spans that are made today.
func TestPictureIsCurrent(t *testing.T) {
	const file = "../../../../docs/images/otel.svg"
	var id trace.TraceID
	var list []*trace.Message
	for id, list = range load(t, "captured.jsonl", 7) {
		if id.String() == picturedTraceID {
			break
		}
	}
	picture := drawTrace(t, list)
	if *rewrite {
		if err := os.WriteFile(file, []byte(picture), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	have, err := os.ReadFile(file)
	if err != nil || string(have) != picture {
		t.Errorf("%s is not what the recorded trace gives now (%v): run this test with -rewrite", file, err)
	}
}

// row is a line of the picture.
type row struct {
	span    *tracepb.Span
	service string
	depth   int
}

// Dimensions of the picture, in pixels.
const (
	rowHeight  = 30
	nameWidth  = 230
	chartWidth = 560
	margin     = 16
)

// drawTrace draws the spans of one message as a waterfall, in light and dark.
func drawTrace(t *testing.T, list []*trace.Message) string {
	var all []row
	maker, register := new(Maker), new(Registry)
	for _, m := range list {
		for _, s := range mustMake(t, maker, register, m) {
			all = append(all, row{span: s, service: m.Server.Cluster})
		}
	}
	first, last := all[0].span.StartTimeUnixNano, uint64(0)
	for _, r := range all {
		first, last = min(first, r.span.StartTimeUnixNano), max(last, r.span.EndTimeUnixNano)
	}
	publisher := &tracepb.Span{SpanId: all[0].span.ParentSpanId, Name: "publish orders.new", StartTimeUnixNano: first, EndTimeUnixNano: first}
	rows := append([]row{{span: publisher, service: "your program"}}, descendantRows(all, publisher.SpanId, 1)...)

	width, height := margin+nameWidth+chartWidth+margin+90, 2*margin+rowHeight*len(rows)
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" role="img" aria-label="A trace of %d spans">
<style>
text { font: 13px system-ui, sans-serif; fill: #1f2933 } .quiet { fill: #69788a } .line { stroke: #d5dce4 }
.client { fill: #8a97a8 } .route { fill: #2f7d6b } .store { fill: #c7772c } .ground { fill: #ffffff }
@media (prefers-color-scheme: dark) { text { fill: #e6ebf0 } .quiet { fill: #93a1b1 } .line { stroke: #35414d } .ground { fill: #141a20 } }
</style>
<rect class="ground" width="%[1]d" height="%[2]d" rx="8"/>
`, width, height, len(rows))
	scale := float64(chartWidth) / float64(last-first)
	for i, r := range rows {
		y := margin + i*rowHeight
		x := margin + nameWidth + float64(r.span.StartTimeUnixNano-first)*scale
		long := max(4, float64(r.span.EndTimeUnixNano-r.span.StartTimeUnixNano)*scale)
		kind := "client"
		if word, _, _ := strings.Cut(r.span.Name, " "); word != "publish" {
			kind = word
		}
		fmt.Fprintf(&b, `<line class="line" x1="%d" x2="%d" y1="%d" y2="%[3]d"/>`+"\n", margin, width-margin, y+rowHeight)
		fmt.Fprintf(&b, `<text x="%d" y="%d">%s <tspan class="quiet">%s</tspan></text>`+"\n",
			margin+r.depth*14, y+20, html.EscapeString(r.span.Name), html.EscapeString(r.service))
		fmt.Fprintf(&b, `<rect class="%s" x="%.1f" y="%d" width="%.1f" height="14" rx="3"/>`+"\n", kind, x, y+8, long)
		if i > 0 {
			fmt.Fprintf(&b, `<text class="quiet" x="%.1f" y="%d">+%v</text>`+"\n",
				x+long+6, y+20, time.Duration(r.span.StartTimeUnixNano-first).Round(10*time.Microsecond))
		}
	}
	return b.String() + "</svg>\n"
}

// descendantRows returns the descendants of a parent span in depth-first order. Siblings are sorted by start time.
func descendantRows(all []row, parent []byte, depth int) (list []row) {
	var children []row
	for _, r := range all {
		if string(r.span.ParentSpanId) == string(parent) {
			r.depth = depth
			children = append(children, r)
		}
	}
	slices.SortStableFunc(children, func(a, b row) int { return int(a.span.StartTimeUnixNano) - int(b.span.StartTimeUnixNano) })
	for _, r := range children {
		list = append(append(list, r), descendantRows(all, r.span.SpanId, depth+1)...)
	}
	return list
}
