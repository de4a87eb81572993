package explain

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// WriteTo writes the explanation to w as human-readable text.
func (a *Answer) WriteTo(w io.Writer) (int64, error) {
	var b strings.Builder
	printf := func(format string, v ...any) { b.WriteString(escape(fmt.Sprintf(format, v...)) + "\n") }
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
	printf("%s from %s: %s", a.Subject, who, verdict)
	line := func(mark string, s Step) {
		printf("  %s %s", mark, s.Text)
		if s.At != "" {
			printf("    at %s", s.At)
		}
	}
	for _, s := range a.Steps {
		line("-", s)
	}
	switch {
	case a.Because == nil:
	case a.Verdict == Unknown:
		line("?", *a.Because)
	default:
		line("x", *a.Because)
	}
	for _, n := range a.Notes {
		if a.Because == nil || n != *a.Because {
			line("!", n)
		}
	}
	for _, s := range a.Unknown {
		line("?", s)
	}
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
	if len(a.Nearest) > 0 {
		printf("  nearest subjects: %s", strings.Join(a.Nearest, ", "))
	}
	if a.Remedy != "" {
		printf("  remedy: %s", a.Remedy)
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

// escape replaces the characters that a terminal could interpret. Clients choose subjects and names, and other servers
// whole sentences.
func escape(s string) string {
	var b strings.Builder
	for len(s) > 0 {
		r, n := utf8.DecodeRuneInString(s)
		if unicode.IsPrint(r) && r != utf8.RuneError {
			b.WriteString(s[:n])
		} else {
			quoted := strconv.Quote(s[:n])
			b.WriteString(quoted[1 : len(quoted)-1])
		}
		s = s[n:]
	}
	return b.String()
}
