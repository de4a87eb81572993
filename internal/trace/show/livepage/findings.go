package livepage

// This file shows the findings that the servers have made. [I-57]

import (
	"cmp"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/flows"
	"github.com/midge-nats/midge/internal/flows/flowmap"
	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

const maxFindings = 50

// Finding is an entry of a list that leads to a view.
type Finding struct {
	Critical bool   `json:"critical"`        // work fails or is lost
	IsApart  bool   `json:"apart,omitempty"` // it raises nothing
	Title    string `json:"title"`
	Detail   string `json:"detail"`
	Address  string `json:"address"` // of the view with the details, as addressOf returns it
}

// listFindings returns the findings of a verdict, and after them those that raise nothing.
func listFindings(v *flows.Verdict, o *flowmap.Options) []Finding {
	list := []Finding{}
	for i := range v.Findings {
		list = append(list, showFinding(&v.Findings[i], o))
	}
	for _, part := range []struct {
		label    string
		findings []flows.Finding
	}{{"Expected: ", v.Expected}, {"Too new to judge: ", v.New}} {
		for i := range part.findings {
			f := showFinding(&part.findings[i], o)
			f.Critical, f.IsApart = false, true
			f.Title = part.label + f.Title
			list = append(list, f)
		}
	}
	if n := len(list) - maxFindings; n > 0 {
		more := Finding{
			IsApart: list[maxFindings].IsApart, Title: wording.Count(n, "more finding"), Detail: "midge flows --json lists them", Address: "overview",
		}
		list = append(list[:maxFindings], more)
	}
	return list
}

func showFinding(f *flows.Finding, o *flowmap.Options) Finding {
	detail := "Began " + wording.Duration(time.Since(f.Since).Truncate(time.Second)) + " ago. " + f.Remedy
	if f.Account != "" {
		detail = cmp.Or(f.AccountName, f.Account) + ": " + detail
	}
	return Finding{
		Critical: f.IsCritical(), Title: tracepage.SanitizeProse(f.Text), Detail: tracepage.SanitizeProse(strings.TrimSpace(detail)),
		Address: locateFinding(f, o),
	}
}

// locateFinding returns the address of the view that says most about a finding.
func locateFinding(f *flows.Finding, o *flowmap.Options) string {
	hasFlow := f.Flow.Role != ""
	switch {
	case f.Consumer != "" && f.Kind != flows.KindNoConsumer && (!hasFlow || f.Kind.Rank() <= flows.KindStuck.Rank()):
		return consumerName{account: f.Account, stream: f.Stream, consumer: f.Consumer}.address()
	case hasFlow:
		return strings.TrimPrefix(o.FlowAddress(f.Flow), "#/")
	case f.Stream != "":
		return addressOf("streams/" + o.AccountName(f.Account) + "/" + tracepage.SanitizeText(f.Stream))
	case f.Account == "":
		return "servers"
	case f.Kind == flows.KindDenied || f.Kind == flows.KindMaxPayload:
		return "drops"
	}
	return "clients"
}
