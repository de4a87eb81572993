package metrics

import (
	_ "embed" // for helpFile
	"strings"
	"sync"
)

// helpFile has a line for each metric: its name, a space and its text. A name that ends in * stands for all that begin
// like it, and the rest of their names must then have a line that begins with *. The two texts are joined.
//
//go:embed help.txt
var helpFile string

var helpTexts = sync.OnceValue(func() map[string]string {
	texts := make(map[string]string)
	for line := range strings.Lines(helpFile) {
		name, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		texts[name] = text
	}
	return texts
})

// helpText returns the text for a metric's HELP line, or "" if helpFile has none.
func helpText(name string) string {
	texts := helpTexts()
	if text := texts[name]; text != "" {
		return text
	}
	for i := range name {
		if owner, figure := texts[name[:i]+"*"], texts["*"+name[i:]]; owner != "" && figure != "" {
			return owner + ": " + figure
		}
	}
	return ""
}
