package otlp

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"
)

// collectorOutage tracks an ongoing failure to deliver spans to the collector, so that the failure is logged only when
// it starts and when it ends. [O-34]
type collectorOutage struct {
	kind      string // HTTP status, HTML flag and collector address of the latest failure; empty if there is none
	lostSpans int    // number of spans lost during the failure
}

// recordFailure records a failed request. It logs the failure unless it repeats the previous one, with the same kind of
// response from the same collector address.
func (t *collectorOutage) recordFailure(log Log, to *collectorClient, resp response) {
	kind := fmt.Sprint(resp.status, resp.isHTML, to.settings.Address())
	if t.kind == kind {
		return
	}
	t.kind = kind
	if log != nil {
		log.Warnf("Spans do not reach %s: %s", to.settings.Address(), to.describeFailure(resp))
	}
}

// end logs the given text and the number of lost spans, and resets the outage. It logs nothing if there was no failure.
func (t *collectorOutage) end(log Log, what string) {
	if log != nil && (t.kind != "" || t.lostSpans > 0) {
		log.Noticef("%s; lost: %d", what, t.lostSpans)
	}
	*t = collectorOutage{}
}

// warningInterval is the minimum time between two log lines that report a warning from the collector.
const warningInterval = time.Minute

// lastWarning remembers the most recently logged warning from the collector. A collector can attach a warning to a
// response even if it accepts all spans. [O-34]
type lastWarning struct {
	text string
	at   time.Time
}

// logIfNew logs a warning, unless it is empty, repeats the last one or follows it too soon.
func (w *lastWarning) logIfNew(log Log, from *collectorClient, text string, now time.Time) {
	if log == nil || text == "" || now.Sub(w.at) < warningInterval {
		return
	}
	text = from.secrets.redactAndQuote(text)
	if text != w.text {
		*w = lastWarning{text, now}
		log.Warnf("The collector %s accepts spans, but warns: %s", from.settings.Address(), text)
	}
}

// describeFailure describes a failed request for the log, with advice for the operator if there is any.
func (t *collectorClient) describeFailure(resp response) string {
	if resp.err != nil {
		if errors.Is(resp.err, context.Canceled) {
			return "no response before shutdown"
		}
		if errors.Is(resp.err, context.DeadlineExceeded) || errors.Is(resp.err, os.ErrDeadlineExceeded) {
			return fmt.Sprintf("no response within %v", t.settings.Timeout)
		}
		return t.secrets.redactAndQuote(resp.err.Error())
	}
	said := fmt.Sprintf("it responds with %d", resp.status)
	if resp.errorText != "" {
		said += " " + t.secrets.redactAndQuote(resp.errorText)
	}
	if remedy := resp.remedy(); remedy != "" {
		said += "; " + remedy
	}
	return said
}

// remedy returns advice for the operator about a failed request, or "" if there is nothing to do but wait.
func (a *response) remedy() string {
	switch {
	case a.status == http.StatusNotFound, a.isHTML && a.status/100 == 2:
		return `is "url" in "otlp" the address of a collector?`
	case a.status/100 == 3:
		return `redirects are not followed, "url" in "otlp" has to be the collector's own address`
	case a.status == http.StatusUnauthorized, a.status == http.StatusForbidden:
		return `look at "headers" in "otlp"`
	case a.status == http.StatusRequestEntityTooLarge:
		return "requests get smaller"
	case a.rejectedSpans > 0:
		return "it rejected some of the spans"
	}
	return ""
}
