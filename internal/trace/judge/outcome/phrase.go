package outcome

import (
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
)

// Part is a part of a Phrase.
type Part struct {
	Text string `json:"text"`
	Name bool   `json:"name,omitempty"` // Text is a name from the network, which a page sets off
}

// Phrase is a text whose names are kept apart from its words.
type Phrase []Part

// Add appends words, like append.
func (p Phrase) Add(words string) Phrase { return append(p, Part{Text: words}) }

// AddName appends a name, and shortens it.
func (p Phrase) AddName(name string) Phrase {
	const maxRunes = 60
	return append(p, Part{wording.Truncate(name, maxRunes), true})
}

// addNames appends the first of the names, and counts the others.
func (p Phrase) addNames(names []string) Phrase {
	const maxNames = 3
	for i, name := range names {
		switch {
		case i == maxNames:
			return p.Add(" and " + wording.Thousands(len(names)-maxNames) + " more")
		case i > 0 && i == len(names)-1:
			p = p.Add(" and ")
		case i > 0:
			p = p.Add(", ")
		}
		p = p.AddName(name)
	}
	return p
}

// String returns the text, with its names between backquotes.
func (p Phrase) String() string {
	var b strings.Builder
	for _, part := range p {
		if part.Name {
			b.WriteString("`" + strings.ReplaceAll(part.Text, "`", "'") + "`")
		} else {
			b.WriteString(part.Text)
		}
	}
	return b.String()
}
