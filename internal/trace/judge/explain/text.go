package explain

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
)

// WriteTo writes the explanation to w as text: the verdict, its reason and the remedy, and then the details.
func (a *Answer) WriteTo(w io.Writer) (int64, error) {
	var b strings.Builder
	printf := func(format string, v ...any) { b.WriteString(wording.Escape(fmt.Sprintf(format, v...)) + "\n") }
	who := "account " + a.Account
	if a.User != "" {
		who = fmt.Sprintf("user %s of account %s", a.User, a.Account)
	}
	verdict := string(a.Verdict)
	if a.Rule != "" {
		verdict += fmt.Sprintf(" (%s)", a.Rule)
	}
	if a.LostPercent > 0 && a.Verdict != NotDelivered {
		verdict += fmt.Sprintf(", but %d %% of the messages are lost (%s)", a.LostPercent, ByMapping)
	}
	if a.NeedsQoS {
		verdict += ", but only with QoS 1 or 2; with QoS 0 it is lost"
	}
	printf("%s from %s: %s", a.Subject, who, verdict)
	line := func(mark string, s Step) {
		printf("  %s %s", mark, s.Text)
		if s.At != "" {
			printf("    at %s", s.At)
		}
	}
	said := make(map[Step]bool)
	for _, s := range []*Step{a.Because, a.LikelyCause} {
		switch {
		case s == nil:
			continue
		case slices.Contains(a.Unknown, *s) || (s == a.Because && a.Verdict == Unknown):
			line("?", *s)
		case s == a.Because:
			line("x", *s)
		default:
			line("!", *s)
		}
		said[*s] = true
	}
	if a.Remedy != "" {
		printf("  remedy: %s", a.Remedy)
	}
	if len(a.Nearest) > 0 {
		printf("  nearest subjects: %s", strings.Join(a.Nearest, ", "))
	}
	lines := func(mark string, list []Step) {
		for _, s := range list {
			if !said[s] {
				line(mark, s)
			}
		}
	}
	lines("-", a.Steps)
	lines("!", a.Notes)
	lines("?", a.Unknown)
	if len(a.Receivers)+a.MoreReceivers > 0 {
		head := "receivers:"
		if a.fromConfig {
			head = "may subscribe:"
		}
		printf("  %s", head)
	}
	for _, r := range a.Receivers {
		isReason := a.Because != nil && (r.Refused == a.Because.Text || r.Unknown == a.Because.Text)
		switch receiver := r.describe() + r.describeSubscription(); {
		case r.Unknown != "" && isReason:
			printf("    %s: unknown", receiver)
		case r.Unknown != "":
			printf("    %s: %s", receiver, r.Unknown)
		case r.Refused == "":
			printf("    %s", receiver)
		case isReason:
			printf("    %s: not delivered", receiver)
		default:
			printf("    %s: not delivered, %s", receiver, r.Refused)
			if r.At != "" {
				printf("      at %s", r.At)
			}
		}
	}
	if a.MoreReceivers > 0 {
		printf("    and %d more", a.MoreReceivers)
	}
	n, err := io.WriteString(w, b.String())
	return int64(n), err
}

// describe returns who the receiver is and, if it is on another server, where.
func (r *Receiver) describe() string {
	if r.Server == "" {
		return r.Who
	}
	return r.Who + " on " + nameServer(r.Server)
}

func (r *Receiver) describeSubscription() string {
	subscription := r.Subject
	if r.MQTT != nil {
		subscription = fmt.Sprintf("filter %q with QoS %d", r.MQTT.Filter, r.MQTT.QoS)
	}
	text := fmt.Sprintf(" of account %s, %s", r.Account, subscription)
	if r.Server != "" {
		text = fmt.Sprintf(", account %s, %s", r.Account, subscription)
	}
	if r.Queue != "" {
		text += " in queue group " + r.Queue
	}
	return text
}
