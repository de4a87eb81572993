package trace

// View says how much a trace reveals about a tracing domain. Greater values reveal less. [D-2]
type View uint8

// The values of View.
const (
	ViewFull   View = iota // every server publishes its own trace message
	ViewOpaque             // the domain publishes one trace message, which hides its internal hops [D-5]
	ViewNone               // the domain publishes nothing [D-10]
)

// ViewHeader is the header that requests ViewFull. Its value is "full". A tracing domain honors it only for its
// insiders, the users who may see the domain's internal servers. [D-2]
const ViewHeader = "Midge-Trace-View"

var viewNames = [...]string{ViewFull: "full", ViewOpaque: "opaque", ViewNone: "none"}

// String returns the name of the view, as written in the configuration.
func (v View) String() string { return viewNames[min(v, ViewNone)] }

// ParseView returns the view with the given name.
func ParseView(name string) (v View, ok bool) {
	for v, n := range viewNames {
		if n == name {
			return View(v), true
		}
	}
	return ViewNone, false
}

// IsOpaque reports whether m stands for a whole tracing domain, whose name is m.Server.Cluster. [D-6]
func (m *Message) IsOpaque() bool {
	return m.Server.ID == "" && m.Server.Seq == 0 && m.Server.Cluster != ""
}
