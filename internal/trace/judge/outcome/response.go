package outcome

// This file judges what a watch has reported, and has the words for a response. [I-41] [D-23]

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// DecideWatched returns the verdict on the way of a watched message and its response. Some receivers and drops leave no
// event, so the counts of r overrule the trace. root may be nil.
func DecideWatched(r *watch.Result, root *link.Node) *Verdict {
	facts := Facts{Response: r.Response}
	if f := JudgeWatchedWay(r); f.Code != 0 {
		facts.Others = []Finding{f}
	} else if !Judge(root).IsUndelivered() {
		facts.Root = root
	}
	return Decide(facts)
}

// JudgeWatchedWay returns how a watched message has failed, with the reasons as the detail. The finding is zero if the
// message was delivered, even if its response then failed.
func JudgeWatchedWay(r *watch.Result) Finding {
	if r.MayBeRetry() {
		return Finding{Code: MaybeRetry, Detail: drops.Duplicate.String()}
	}
	if !r.HasRequestFailed() {
		return Finding{}
	}
	reasons := ListFailureReasons(r)
	if r.Missing > 0 {
		reasons = append(reasons, "no report from "+wording.Count(r.Missing, "server"))
	}
	f := Finding{Code: Undelivered, Detail: cmp.Or(strings.Join(reasons, ", "), "no receiver")}
	if r.IsOutcomeUnknown() {
		f.Code = Unconfirmed
	} else if r.Receivers > 0 {
		f.Code = PartlyLost
	}
	return f
}

// ListFailureReasons returns the drop reasons that explain why a watched message failed, sorted.
func ListFailureReasons(r *watch.Result) []string {
	return slices.DeleteFunc(slices.Sorted(slices.Values(r.Drops)), func(name string) bool {
		return r.Receivers+r.Missing > 0 && !drops.IsLoss(name)
	})
}

// JudgeResponse returns what a response means for its request, or 0 if it is a success. r may be nil.
func JudgeResponse(r *watch.Response) Code {
	switch {
	case r == nil:
	case r.ServiceError != "":
		return ServiceError
	case r.HasFailed():
		return NoResponse
	case r.Outcome == watch.Unknown:
		return ResponseUnknown
	}
	return 0
}

// JudgeResponseAt is like JudgeResponse for the part r of one server, and returns 0 unless the response has failed
// there. isForwarded is set if that server has passed it on. [I-42]
func JudgeResponseAt(r *trace.Response, isForwarded bool) Code {
	switch {
	case r.ServiceError != "" && r.Responder != "": // only on the responder's server
		return ServiceError
	case !r.Received && !r.Ends && len(r.Drops) > 0 && !isForwarded:
		return NoResponse
	}
	return 0
}

// requesterLabels shortens the values of watch.Response.Requester.
var requesterLabels = map[string]string{
	watch.RequesterNotSubscribed: "the requester has no subscription",
	watch.RequesterDenied:        "the requester may not subscribe",
}

// LabelResponse returns the reason and the detail of a verdict.
func LabelResponse(v *watch.Response) string {
	if detail := cmp.Or(v.Detail, requesterLabels[v.Requester]); v.Reason != "" && detail != "" {
		return wording.Text(v.Reason + " (" + detail + ")")
	}
	return wording.Text(v.Reason + v.Detail)
}

var requesterTexts = map[string]string{
	watch.RequesterNotSubscribed: "the requester is connected, but has no subscription for the reply subject. It has stopped waiting, " +
		"or its subscription was never made or was refused",
	watch.RequesterDenied: "the requester has no subscription for the reply subject, because its permissions deny that. " +
		"Allow its user to subscribe to it and restart the client, or give the client the inbox prefix that its permissions expect",
}

var detailTexts = map[string]string{
	watch.DetailAllowResponses: "the responder's allow_responses has expired or is used up",
	watch.DetailImportExpired:  "the import no longer awaited it: the export's response_threshold had passed, or it had had its response",
	watch.DetailStreamImport: "the request came through a stream import, which has no way back: the reply subject has no subscriber " +
		"in the responder's account. Export and import the subject as a service",
	watch.DetailUnderWay:    "it was sent, and had not arrived",
	watch.DetailLeftWatch:   "its path leaves the watch",
	watch.DetailNotFollowed: "a server on its path does not follow responses, or has too many to follow",
	watch.DetailNoReport:    "a server on its path did not report",
	watch.DetailLimit:       "too many requests await their response",
}

// ExplainResponse returns the meaning of the reason and the detail, or "" if there is nothing to add to the outcome.
func ExplainResponse(r *watch.Response) string {
	if r.HasFoundNoInterest() {
		return cmp.Or(requesterTexts[r.Requester], "the requester had gone, or its subscription is not known on the way back")
	}
	text := cmp.Or(detailTexts[r.Detail], drops.Explain(r.Reason))
	permission := "the responder's allow_responses"
	if r.User != "" {
		permission = fmt.Sprintf("the allow_responses of its user %.200q", r.User)
	}
	switch {
	case r.ExpiredAfter > 0:
		text = fmt.Sprintf("%s had expired (expires: %v)", permission, r.ExpiredAfter)
	case r.UsedUpAfter > 0:
		text = fmt.Sprintf("%s was used up (max: %d)", permission, r.UsedUpAfter)
	case r.Detail == watch.DetailAllowResponses:
		text = permission + " has expired or is used up"
	case r.LinkRule != "":
		text = fmt.Sprintf("a link does not carry the reply subject: %.200q", r.LinkRule)
	case r.User != "":
		text = fmt.Sprintf("its user %.200q may not publish to the reply subject", r.User)
	}
	return text
}

// isRequestDropped reports whether the request reached nobody for another reason than that nobody subscribes.
func isRequestDropped(r *watch.Response) bool {
	return r.Outcome == watch.NoResponders && r.Reason != drops.NoInterest.String() && drops.Explain(r.Reason) != ""
}

// DescribeResponse returns the verdict as a sentence. Names from the network are quoted and truncated.
func DescribeResponse(r *watch.Response) string {
	response, why := "The response", ""
	if r.Responder != "" && r.ServiceTime > 0 {
		response = fmt.Sprintf("%.200q responded after %v. The response", r.Responder, wording.Latency(r.ServiceTime))
	}
	if drops.Explain(r.Reason) != "" {
		why = " (" + r.Reason + ")"
	}
	if text := ExplainResponse(r); text != "" {
		why += ": " + text
	}
	switch r.Outcome {
	case watch.Delivered:
		if r.ServiceError != "" {
			return fmt.Sprintf("%s was delivered. It is an error of the service, with the code %.20q.", response, r.ServiceError)
		}
		return response + " was delivered."
	case watch.Dropped:
		return response + " was dropped" + why + "."
	case watch.NoResponders:
		if isRequestDropped(r) {
			return "The request was dropped" + why + ". So it reached no responder."
		}
		return "The request reached no responder" + why + "."
	case watch.Unanswered:
		if r.Responder != "" && r.ServiceTime == 0 {
			return fmt.Sprintf("%.200q got the request, but no response came within %v.", r.Responder, r.Timeout)
		}
		return fmt.Sprintf("%s did not come within %v%s.", response, r.Timeout, why)
	}
	return "What became of the response is unknown" + why + "."
}

// DescribeStray returns a clause about the drop x of a message on the reply subject of an unanswered request.
func DescribeStray(x *drops.Item) string {
	text := fmt.Sprintf("a message on the reply subject was dropped in account %s at %s (%s)",
		wording.Text(x.Account), FormatName(x.Server), wording.Text(x.Reason))
	if x.From != nil {
		text += ", from " + DescribeParty(x.From)
	}
	return text
}
