package explain

import (
	"fmt"
	"io"
	"strings"
)

// WriteTo writes the explanation to w as human-readable text.
func (a *Answer) WriteTo(w io.Writer) (int64, error) {
	var b strings.Builder
	who := "account " + a.Account
	if a.User != "" {
		who = fmt.Sprintf("user %s of account %s", a.User, a.Account)
	}
	fmt.Fprintf(&b, "%s from %s: %s", a.Subject, who, a.Verdict)
	if a.Rule != "" {
		fmt.Fprintf(&b, " (%s)", a.Rule)
	}
	b.WriteString("\n")
	line := func(mark string, s Step) {
		fmt.Fprintf(&b, "  %s %s\n", mark, s.Text)
		if s.At != "" {
			fmt.Fprintf(&b, "    at %s\n", s.At)
		}
	}
	for _, s := range a.Steps {
		line("-", s)
	}
	if a.Because != nil {
		line("x", *a.Because)
	}
	for _, n := range a.Notes {
		if a.Because == nil || n != *a.Because {
			line("!", n)
		}
	}
	if len(a.Receivers) > 0 {
		head := "receivers:"
		if a.fromConfig {
			head = "may subscribe:"
		}
		fmt.Fprintf(&b, "  %s\n", head)
	}
	for _, r := range a.Receivers {
		subscription := r.Subject
		if r.MQTT != nil {
			subscription = fmt.Sprintf("filter %q with QoS %d", r.MQTT.Filter, r.MQTT.QoS)
		}
		fmt.Fprintf(&b, "    %s of account %s, %s", r.Who, r.Account, subscription)
		if r.Queue != "" {
			fmt.Fprintf(&b, " in queue group %s", r.Queue)
		}
		if r.Refused != "" {
			fmt.Fprintf(&b, ": not delivered, %s", r.Refused)
			if r.At != "" {
				fmt.Fprintf(&b, "\n      at %s", r.At)
			}
		}
		b.WriteString("\n")
	}
	if len(a.Nearest) > 0 {
		fmt.Fprintf(&b, "  nearest subjects: %s\n", strings.Join(a.Nearest, ", "))
	}
	n, err := io.WriteString(w, b.String())
	return int64(n), err
}
