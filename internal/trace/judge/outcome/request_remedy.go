package outcome

// This file names the next step after a request that got no response, or whose inbox is denied. Text from the network
// is quoted and truncated.

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/shell"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// longResponseTimeout is the least --response-timeout that is suggested to tell a slow service from a silent one.
const longResponseTimeout = 30 * time.Second

const remedyForGoneRequester = "Check that each route and leafnode connection on the way back allows the reply subject, " +
	"and that the requester still subscribes to it."

// remedyForReplyRule is for a response that permissions have stopped on its way back.
const remedyForReplyRule = "Allow the reply subject in the permissions of the route or leafnode connection that has stopped it, or of the requester's user."

// responseRemedies has the next step by the detail, or else by the reason, of a dropped response.
var responseRemedies = map[string]string{
	watch.DetailImportExpired:         "Raise response_threshold in the export, or set its response_type to stream if the service responds more than once.",
	drops.NoInterest.String():         remedyForGoneRequester,
	drops.SubscriptionClosed.String(): remedyForGoneRequester,
	drops.ClientClosed.String():       remedyForGoneRequester,
	drops.AutoUnsubscribe.String():    remedyForGoneRequester,
	drops.SubscriptionDenied.String(): remedyForReplyRule,
	drops.MaxPayload.String(): "Make the response smaller, or raise the lowest max_payload of the responder's server, " +
		"account and user. Then restart the responder, which its server has disconnected.",
	drops.LinkLimit.String(): "Make the response smaller, or give the servers on the way back the same max_payload and max_control_line, " +
		"and restart those that change.",
	drops.Mapping.String():        "Keep the reply subject out of the account's mappings, or make their weights add up to 100 %.",
	drops.SubjectTooLong.String(): "Keep the reply subject out of the account's mappings.",
	drops.SlowConsumer.String(): "Find the connection that reads too slowly on /dropz of the server that dropped the response. " +
		"Make it faster, or turn off no_fast_producer_stall.",
	drops.LinkDown.String():      "Check the connections of the server that dropped the response, in its log or on its monitoring port.",
	drops.TraceDenied.String():   "Make the responder stop copying the request's Nats-Trace-Dest header, or let its user publish to that subject.",
	drops.InjectedFault.String(): "Remove the injected fault.",
}

// chooseRemedy returns the next step for r, or "" if none is needed.
func (q *tracedRequest) chooseRemedy(r *Response) string {
	explain := "as a user of the system account, run: " + q.FormatCommand("explain", "")
	switch isDenied := r.Reason == drops.PublishDenied.String(); {
	case r.Outcome == watch.Delivered:
		return r.Remedy
	case r.LinkRule != "":
		return fmt.Sprintf("Allow the reply subject in that rule. This request had %.200q.", q.Reply)
	case r.Outcome == watch.Dropped && isDenied:
		return q.chooseRemedyForDenial(r)
	case r.Outcome == watch.Dropped:
		return cmp.Or(responseRemedies[r.Detail], responseRemedies[r.Reason], "Look for the drop on /dropz of the server that dropped the response.")
	case isRequestDropped(&r.Response):
		return q.way.FindMainFailure().Remedy() + " To see what stops the request, " + explain
	case r.Outcome == watch.NoResponders:
		return q.chooseRemedyForNoResponders() + " To see where the request can go, " + explain
	case r.Detail == watch.DetailUnderWay:
		return "Raise --response-timeout, and check the connections between the servers on the way back."
	}
	if f := findSilentRefusal(q.way); f != nil {
		return f.Remedy()
	}
	got, look := q.got, "Look"
	if len(got.remotes) > 0 && len(r.Unseen) == 0 {
		look = fmt.Sprintf("On %s, look for a closed link in the log and for %s on /dropz. If there is neither, look", got.nameRemotes(), drops.SlowConsumer)
	}
	switch {
	case len(got.streams) > 0 && len(got.clients) == 0 && len(r.Unseen) == 0:
		return look + fmt.Sprintf(" at no_ack in the configuration of stream %.200q. If a service is to respond instead, start it.", got.streams[0].Stream)
	case got.areAllImporters():
		return fmt.Sprintf("Replace the stream export and import: let account %.200q export the subject as a service, and the requester's account import it.",
			got.importer)
	}
	command := "as a user of the system account, run: " + q.FormatCommand("trace watch", " --failed")
	if silent := findSilentServer(q.root, func(*link.Node) bool { return true }); silent != nil {
		text := fmt.Sprintf("Neither a trace nor the response came back from %.200q. That server or the link to it may be stalled, "+
			"or the link may be down in one direction. To see which servers answer and which links are down, %s", link.ShortName(silent.Name()), explain)
		if FindSilentLeafnode(q.root) != nil {
			text += "\nIf the leafnode connection works, it may deny the reply subject: check deny_exports and deny_imports of the remote, " +
				"and the permissions of its user. To see the rule, " + command
		}
		return text
	}
	wait := look + " in the log of the service."
	if longer := min(max(2*r.Timeout, longResponseTimeout), watch.MaxTracedResponseTimeout); longer > r.Timeout {
		wait = look + fmt.Sprintf(" in the log of the service, and repeat with --response-timeout %v to see whether it is only slow.", longer)
	}
	if len(r.Unseen) > 0 {
		return wait + " To see more of the way back, " + command
	}
	return wait + " To see a response in another account, " + command
}

func (q *tracedRequest) chooseRemedyForNoResponders() string {
	if q.way.MayBeHiddenByRule() {
		return "If the service runs behind that link, allow the subject in that rule. Otherwise start it, or check its subject, account and permissions."
	}
	return "Start the service, or check its subject, account and permissions."
}

func (q *tracedRequest) chooseRemedyForDenial(r *Response) string {
	user := "the responder's user"
	if r.User != "" {
		user = fmt.Sprintf("user %.200q", r.User)
	}
	if drops.FindJWT(r.Rule) != nil {
		user += " (in " + r.Rule + ")"
	} else if r.Rule != "" {
		user += fmt.Sprintf(" at %.200q", r.Rule)
	}
	switch in, isAtLink := q.findDenial(); {
	case r.ExpiredAfter > 0:
		return fmt.Sprintf("Raise expires in the allow_responses of %s, or make the service respond within %v.", user, r.ExpiredAfter)
	case r.UsedUpAfter > 0:
		return fmt.Sprintf("Raise max in the allow_responses of %s, or give each request a reply subject of its own.", user)
	case r.Detail == watch.DetailAllowResponses:
		return fmt.Sprintf("Raise expires or max in the allow_responses of %s.", user)
	case in != nil:
		inboxes := in.Subject
		if first, _, ok := strings.Cut(inboxes, "."); ok {
			inboxes = first + ".>"
		}
		return fmt.Sprintf("Add allow_responses: true to the permissions of %s, or let it publish to %.200q.", user, inboxes)
	case isAtLink:
		return remedyForReplyRule
	}
	return "Ask the operator of the tracing domain to add allow_responses to the responder's user, or to allow the reply subject on its links."
}

// findDenial returns the ingress at which a client's response was refused, or nil. isAtLink tells whether a link has
// refused one.
func (q *tracedRequest) findDenial() (in *trace.Event, isAtLink bool) {
	q.root.WalkWithResponses(func(n *link.Node) {
		for i := range n.Message.Events {
			e := &n.Message.Events[i]
			if !n.IsOnWayBack() || e.Error == "" || trace.IsWarning(e.Error) {
				continue
			}
			if e.Type == trace.InType && e.Kind == trace.Client {
				in = e
			} else {
				isAtLink = true
			}
		}
		isAtLink = isAtLink || (n.Domain() == "" && len(n.UnshownDrops()) > 0)
	})
	return in, isAtLink
}

// InboxDenial is what a user may not do on the subjects that get its traces. [T-14]
type InboxDenial struct {
	Pattern            string // such as _INBOX.>
	Publish, Subscribe bool
}

// Remedy returns the lines that say how to allow it.
func (d InboxDenial) Remedy(isForRequest bool) string {
	verbs, flag := []string{"publish", "subscribe"}, "--allow-pubsub"
	if !d.Subscribe {
		verbs, flag = verbs[:1], "--allow-pub"
	} else if !d.Publish {
		verbs, flag = verbs[1:], "--allow-sub"
	}
	var entries []string
	for _, verb := range verbs {
		entries = append(entries, fmt.Sprintf("%s: [ ..., %q ]", verb, d.Pattern))
	}
	var about string
	if isForRequest && !d.Subscribe {
		about = "only this command needs that permission, not the application's requests; midge trace watch works without it.\nHere, "
	}
	return fmt.Sprintf(`%straces are sent to the user's inbox, so the user must be allowed to %s to %q.
Add it to the subjects that are allowed (or remove the deny entry that covers it), and reload the server:
  permissions: { %s }
%s
To use other or fewer subjects, give their prefix, such as --inbox-prefix _INBOX.trace`,
		about, strings.Join(verbs, " and "), d.Pattern, strings.Join(entries, ", "), describeNSCEdit(flag, d.Pattern))
}

// AdviseOnDeniedReply returns the lines for a requester who may not subscribe to its reply subject, which pattern
// matches. isInbox is set unless the user has chosen that subject. [I-40]
func AdviseOnDeniedReply(pattern string, isInbox bool) string {
	alternative := "Or let the application use a reply subject that the permissions allow."
	if isInbox {
		alternative = "If the application has its own inbox prefix, give that in --inbox-prefix instead."
	}
	return fmt.Sprintf(`This is very likely why its requests time out: a service responds, and the response is dropped. No request was sent now.
Allow the user to subscribe to it (or remove the deny entry that covers it), and reload the server:
  permissions: { subscribe: [ ..., %q ] }
%s
Restart the application afterwards: a client repeats a refused subscription only when it reconnects.
%s
With --explain, this command also shows the rule and its line.`, pattern, describeNSCEdit("--allow-sub", pattern), alternative)
}

// describeNSCEdit returns the advice for operator mode. A client cannot tell which rule denies it the pattern, or which
// JWT has that rule. A first entry in an allow list would deny all other subjects, and one in the user's JWT would
// replace the account's defaults.
func describeNSCEdit(flag, pattern string) string {
	condition := "an allow list"
	if flag != "--allow-sub" {
		condition += " or a response permission" // which denies publishing to all other subjects
	}
	return fmt.Sprintf(`In operator mode, if there is %s: nsc edit user NAME %s %s;
for a deny entry: nsc edit user NAME --rm ENTRY, which removes it from all allow and deny lists.
Then use the new credentials. For a scoped user or default permissions, edit the signing key or the account instead, and run nsc push.`,
		condition, flag, shell.Quote(pattern))
}
