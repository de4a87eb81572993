package tracepage

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
	"github.com/midge-nats/midge/internal/trace/show/diagram"
	"github.com/midge-nats/midge/trace/link"
)

// Dimensions of a card (the box that represents a server), in pixels.
const (
	fontSize         = 12
	lineHeight       = 18
	cardHeaderHeight = 30
	cardPadding      = 10 // padding to the left and right of the text
	iconWidth        = 18
	maxCardLines     = 8 // lines per card; further steps appear only in the timeline table
)

// The sizes of drawings: for a screen or a sheet of paper, and for a phone.
var (
	wideLayout   = diagram.Options{BoxWidth: 184, Width: 1220, Height: 1000}
	narrowLayout = diagram.Options{BoxWidth: 150, Width: 370}
)

// icons holds the SVG path of each icon that can precede a line of text on a card. The paths are centred on 0,0.
var icons = map[string]string{
	"mapping": "M-5 0h9M1-3l3 3-3 3",
	"account": "M-5-4h6v8h-6zM-1 0h6M3-2l2 2-2 2",
	"stream":  "M-5-3a5 2 0 0 1 10 0v6a5 2 0 0 1-10 0zM-5-3a5 2 0 0 0 10 0",
	"client":  "M-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0z",
	"queue":   "M-5-1a3 3 0 1 0 6 0a3 3 0 1 0-6 0zM1-4a3 3 0 0 1 0 6",
	"inside":  "M-5-4h10v8h-10zM-2 0h4",
	"api":     "M-2-4l-3 4 3 4M2-4l3 4-3 4",
	"fault":   "M-4-4l8 8M4-4l-8 8",
}

// cardLine is one line of text on a card.
type cardLine struct {
	X, Y       int
	Icon, Path string // the icon's CSS class and SVG path
	Text, Full string // the text as truncated to fit the card, and the full text for the tooltip
}

// card is a box in the drawing. It represents a server or the publishing client.
type card struct {
	diagram.Rect
	Class      string // CSS class
	Name, Full string // the name as truncated to fit the card, and the full name for the tooltip
	Time       string // formatted time of the message's arrival
	Visits     string // space-separated indexes of the visits to this server
	Target     string // HTML ID of the timeline row that the card links to
	Lines      []cardLine
	id         string // server ID, or "" if unknown
}

// hop is a line on the drawing from one card to another.
type hop struct {
	Visit, From int    // indexes in waterfall.visits of the receiving and the sending server
	Class       string // CSS class
	Path, Arrow string // SVG paths of the line and of its arrowhead
	Full        string // tooltip
}

// frame is the labelled rectangle drawn around the servers of a cluster.
type frame struct {
	diagram.Rect
	Name string
}

// drawing shows the servers and the path of the message between them.
type drawing struct {
	Width, Height int
	Title         string
	Class         string // CSS class
	Linked        bool   // cards are hyperlinks to rows of the timeline table
	Frames        []frame
	Hops          []hop
	Cards         []card
}

// drawingBuilder holds the state for building a drawing from the servers and events of a trace.
type drawingBuilder struct {
	*waterfall
	space  diagram.Options
	cards  []card
	boxes  []diagram.Box
	links  []diagram.Link
	byID   map[string]int // card index, by server ID
	byName map[string]int // card index, by server name
	cardOf []int          // card index, by visit index
}

// draw returns the drawing of the message's path, laid out to fit the given space.
func (w *waterfall) draw(r *Report, space diagram.Options) *drawing {
	a := &drawingBuilder{waterfall: w, space: space, byID: make(map[string]int), byName: make(map[string]int)}
	in := r.Root.Message.Ingress()
	publisher := cmp.Or(link.ShortName(in.Name), in.Kind.String())
	if in.Name == "" && in.CID != 0 {
		publisher += fmt.Sprintf(" %d", in.CID)
	}
	a.addCard(card{Class: "publisher", Name: publisher, Target: "s0", Lines: []cardLine{{Icon: "quiet", Text: r.Subject}}}, "")
	for i := range w.visits {
		a.drawVisit(i)
	}
	for _, s := range w.steps {
		a.addRowToCard(s)
	}
	for i := range a.cards {
		a.boxes[i].Height = a.layOutCard(&a.cards[i])
	}
	return a.buildFromLayout(diagram.Place(a.boxes, a.links, space))
}

func (a *drawingBuilder) addCard(c card, cluster string) int {
	a.cards, a.boxes = append(a.cards, c), append(a.boxes, diagram.Box{Group: cluster})
	return len(a.cards) - 1
}

// drawVisit draws the arrow to the ith server on the message's path, and a box for that server if it has none yet.
func (a *drawingBuilder) drawVisit(i int) {
	v := &a.visits[i]
	id, name := "", v.server()
	if v.node != nil {
		id = v.node.Message.Server.ID
	}
	if v.startsResponse() { // each way back has cards of its own
		clear(a.byID)
		clear(a.byName)
	}
	box, ok := a.findCard(id, name)
	if v.isOpaqueDomain() || v.isDomainWithoutTrace() {
		box = a.addDomainCard(i)
	} else if !ok {
		box = a.addCard(card{Class: "silent", Name: name, Target: fmt.Sprintf("s%d", i), id: id}, v.cluster)
		if v.TimeKnown {
			a.cards[box].Time = a.timeText(v, v.At)
		}
		a.byID[id], a.byName[name] = box, box
	}
	c := &a.cards[box]
	if v.fault == nil && !v.sentNoTrace() && !v.isOpaqueDomain() {
		c.Class = "server"
	}
	c.Visits = strings.TrimSpace(fmt.Sprintf("%s %d", c.Visits, i))
	a.cardOf = append(a.cardOf, box)
	from := 0
	if v.previousVisit >= 0 {
		from = a.cardOf[v.previousVisit]
	}
	link := diagram.Link{From: from, To: box}
	if v.via != nil {
		link.Kind = int(v.via.Kind)
	}
	a.links = append(a.links, link)
}

// addDomainCard adds the card for the ith visit, which must be a visit to a tracing domain. A message that enters a
// domain several times gets a card for each visit, because the times differ. [D-15]
func (a *drawingBuilder) addDomainCard(i int) int {
	v := &a.visits[i]
	c := card{Class: "opaque", Name: v.server(), Target: fmt.Sprintf("s%d", i), Lines: []cardLine{{Icon: "quiet", Text: "opaque domain"}}}
	if v.isDomainWithoutTrace() {
		c.Class, c.Lines[0].Text = "gap", "a silent domain"
	}
	if spent := a.formatTimeInDomain(v); spent != "" {
		c.Lines = append(c.Lines, cardLine{Icon: "quiet", Text: spent})
	}
	return a.addCard(c, "")
}

// findCard returns the index of a server's card. It matches by server ID, or by name if the ID is unknown because the
// server's trace is missing.
func (a *drawingBuilder) findCard(id, name string) (int, bool) {
	if box, ok := a.byID[id]; ok && id != "" {
		return box, true
	}
	box, ok := a.byName[name]
	return box, ok && (id == "" || a.cards[box].id == "")
}

// addRowToCard adds a step to the card of its server.
func (a *drawingBuilder) addRowToCard(s waterfallRow) {
	c := &a.cards[a.cardOf[s.Visit]]
	switch {
	case s.Warning != "":
		c.Lines = append(c.Lines, cardLine{Icon: "quiet", Text: "trace ends here", Full: s.Warning})
	case s.Fault == nil && !s.Arrival:
		c.Lines = append(c.Lines, cardLine{Icon: s.Icon, Text: s.Label, Full: plainText(s.Phrase)})
	case s.Fault != nil && s.Arrival:
		c.Lines = append(c.Lines, cardLine{Icon: "fault", Text: s.Fault.Short, Full: s.Fault.Text})
	case s.Fault != nil:
		c.Lines = append(c.Lines,
			cardLine{Icon: "fault", Text: s.Label, Full: plainText(s.Phrase) + ": " + s.Fault.Text},
			cardLine{Icon: "why", Text: s.Fault.Short, Full: s.Fault.Text})
	}
}

// layOutCard truncates the texts of a card to fit its width, positions its lines, and returns the card's height.
func (a *drawingBuilder) layOutCard(c *card) int {
	width := float64(a.space.BoxWidth - 2*cardPadding)
	if c.Time != "" {
		width -= float64(len([]rune(c.Time)))*fontSize*normalLetterWidth + cardPadding
	}
	c.Full = SanitizeText(c.Name)
	c.Name = truncateToWidth(c.Full, width/boldFactor)
	if more := len(c.Lines) - maxCardLines; more > 1 {
		c.Lines = append(c.Lines[:maxCardLines:maxCardLines], cardLine{Text: fmt.Sprintf("and %d more", more), Icon: "quiet"})
	}
	for i := range c.Lines {
		l := &c.Lines[i]
		l.Text, l.Full = SanitizeText(l.Text), cmp.Or(l.Full, SanitizeText(l.Text))
		l.X = cardPadding + iconWidth
		if l.Icon == "quiet" {
			l.X = cardPadding
		}
		l.Text = truncateToWidth(l.Text, float64(a.space.BoxWidth-cardPadding-l.X))
		l.Path = icons[l.Icon]
		l.Y = cardHeaderHeight + i*lineHeight + lineHeight/2
	}
	if len(c.Lines) == 0 {
		return cardHeaderHeight
	}
	return cardHeaderHeight + len(c.Lines)*lineHeight + 6
}

// buildFromLayout builds the final drawing, using the positions in the layout d for the cards, frames and hops.
func (a *drawingBuilder) buildFromLayout(d *diagram.Drawing) *drawing {
	out := &drawing{Width: d.Width, Height: d.Height, Cards: a.cards}
	for _, f := range d.Frames {
		out.Frames = append(out.Frames, frame{f.Rect, truncateToWidth(SanitizeText(f.Group), float64(f.Width-2*cardPadding)/boldFactor)})
	}
	for i := range out.Cards {
		out.Cards[i].Rect = d.Boxes[i]
	}
	for i, way := range d.Links {
		v := &a.visits[i]
		h := hop{Visit: i, From: v.previousVisit, Class: "client", Path: roundedPath(way, d.TopToBottom), Arrow: arrowheadPath(way[len(way)-1], d.TopToBottom)}
		h.Full = "to " + SanitizeText(v.server())
		if v.via != nil {
			h.Class = v.via.Kind.String()
			h.Full += " by " + h.Class
		}
		if v.startsResponse() {
			h.Full = "the response, " + h.Full
		}
		if v.fault != nil {
			h.Class += " fault"
		}
		if t, ok := v.transitTime(); ok {
			h.Full += " in " + wording.Latency(t)
		}
		out.Hops = append(out.Hops, h)
	}
	return out
}

// arrowheadLength is the length of the arrowhead at the end of a hop.
const arrowheadLength = 7

// roundedPath returns the SVG path of a hop up to its arrowhead, with round corners.
func roundedPath(way []diagram.Point, down bool) string {
	const radius = 8
	var b strings.Builder
	fmt.Fprintf(&b, "M%d %d", way[0].X, way[0].Y)
	for i := 1; i+1 < len(way); i++ {
		before := way[i-1]
		corner := way[i]
		behind := way[i+1]
		in, out := moveToward(corner, before, radius), moveToward(corner, behind, radius)
		fmt.Fprintf(&b, "L%d %dQ%d %d %d %d", in.X, in.Y, corner.X, corner.Y, out.X, out.Y)
	}
	end := way[len(way)-1]
	if down {
		end.Y -= arrowheadLength
	} else {
		end.X -= arrowheadLength
	}
	fmt.Fprintf(&b, "L%d %d", end.X, end.Y)
	return b.String()
}

// moveToward returns the point that is reached by moving from corner toward target. The move is limited to maxPixels,
// and to half the distance between the two points.
func moveToward(corner, target diagram.Point, maxPixels int) diagram.Point {
	step := func(from, to int) int {
		d := to - from
		return from + max(-maxPixels, min(maxPixels, d/2))
	}
	return diagram.Point{X: step(corner.X, target.X), Y: step(corner.Y, target.Y)}
}

// arrowheadPath returns the SVG path of the arrowhead.
func arrowheadPath(end diagram.Point, down bool) string {
	if down {
		return fmt.Sprintf("M%d %dl-4.5-%dh9z", end.X, end.Y, arrowheadLength)
	}
	return fmt.Sprintf("M%d %dl-%d-4.5v9z", end.X, end.Y, arrowheadLength)
}

// plainText returns a phrase as plain text, with its words joined by spaces.
func plainText(phrase outcome.Phrase) string {
	var parts []string
	for _, w := range phrase {
		if w.Text != "" {
			parts = append(parts, w.Text)
		}
	}
	return strings.Join(parts, " ")
}
