package explain

// This file names the links that are down, behind which no server can be asked. [I-24]

import (
	"fmt"
	"slices"
)

// maxOutages limits the outages that one answer names.
const maxOutages = 8

// Outage is a route, gateway or leafnode connection that a server lacks.
type Outage struct {
	Server string `json:"server"`
	Text   string `json:"text"` // continues a sentence that begins with the server
	Remedy string `json:"remedy"`
	// IsConfigured is set if the server keeps dialing the other. Otherwise it has lately refused the other, which may
	// be meant.
	IsConfigured bool `json:"configured,omitempty"`
}

// mayConcern reports whether the outage may have to do with the message. [I-56]
func (a *Answer) mayConcern(o *Outage) bool {
	if a.isBehindLostLink || a.Verdict == Delivered { // the outage may say why that link stays down, or hide further subscribers
		return o.IsConfigured
	}
	return !a.hasKnownCause()
}

// NoteOutages adds notes for the outages of the servers that were asked.
func (a *Answer) NoteOutages(outages []Outage) {
	var texts []string
	first, servers := make(map[string]Outage), make(map[string][]string) // by text: all servers of a cluster lack the one that is down
	for _, o := range outages {
		if !a.mayConcern(&o) || slices.Contains(servers[o.Text], o.Server) {
			continue
		}
		if servers[o.Text] == nil {
			texts, first[o.Text] = append(texts, o.Text), o
		}
		servers[o.Text] = append(servers[o.Text], o.Server)
	}
	if len(texts) == 0 {
		return
	}
	var notes []Step
	// Nothing says that the subscriber is behind such a link, so whatever is known comes first.
	needsCause := (a.Rule == ByInterest && !a.hasKnownCause()) || (a.Remedy == "" && a.Verdict != Delivered)
	for _, text := range texts[:min(len(texts), maxOutages)] {
		o := first[text]
		who := nameServer(o.Server)
		if n := len(servers[text]) - 1; n > 0 {
			who += fmt.Sprintf(", like %d more,", n)
		}
		note := Step{Text: who + " " + text}
		notes = append(notes, note)
		// A server that was merely refused ranks even below a subject that is only roughly similar.
		if needsCause && (o.IsConfigured || len(a.Nearest) == 0) {
			a.suspect(note, "If the subscriber is behind that link, "+o.Remedy+".")
			needsCause = false
		}
	}
	if a.isBehindLostLink && len(texts) == 1 {
		a.Remedy = "To bring that link up, " + first[texts[0]].Remedy + "."
	}
	if len(texts) > maxOutages {
		notes = append(notes, Step{Text: fmt.Sprintf("further links that are down: %d", len(texts)-maxOutages)})
	}
	a.Notes = append(notes, a.Notes...)
	a.Unknown = append(a.Unknown, Step{Text: "who subscribes behind a link that is down is unknown"})
}
