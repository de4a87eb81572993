package tracer

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/shell"
)

// InboxError reports that the user may not use the subjects on which traces are received. [T-14]
type InboxError struct {
	Dest      string // an example of a trace destination in the inbox
	Pattern   string // the subject to add to the permissions, such as _INBOX.>
	Subscribe bool   // the subscription was refused; otherwise only the permission to publish is missing
	IsReply   bool   // the subscription was for the response to a request, so the refusal is a finding about that user's requests
	Err       error  // the server's error
}

// Error implements error.
func (e *InboxError) Error() string {
	if e.IsReply {
		return fmt.Sprintf("this user gets no responses on %q, because it may not subscribe there", e.Pattern)
	}
	return "the server refused: " + e.Err.Error()
}

// Unwrap returns the server's error.
func (e *InboxError) Unwrap() error { return e.Err }

// addAdvice wraps a permission violation with advice that names the permission that the user needs. It returns other
// errors, such as a lost connection, unchanged.
func (t *Tracer) addAdvice(err error) error {
	if !errors.Is(err, nats.ErrPermissionViolation) {
		return err
	}
	if !strings.Contains(err.Error(), t.inbox) {
		return remedy.With(fmt.Errorf("the server refused: %w", err), "the user must be allowed to publish to %q", t.request.Subject)
	}
	e := &InboxError{
		Dest: t.inbox + ".1", Pattern: t.inbox[:strings.LastIndexByte(t.inbox, '.')] + ".>",
		Subscribe: strings.Contains(err.Error(), "for Subscription"), Err: err,
	}
	verbs := "publish"
	line := fmt.Sprintf("publish: [ ..., %q ]", e.Pattern)
	flag := "--allow-pub"
	if e.Subscribe && !t.isPublishToInboxDenied() {
		verbs = "subscribe"
		line = fmt.Sprintf("subscribe: [ ..., %q ]", e.Pattern)
		flag = "--allow-sub"
	} else if e.Subscribe {
		verbs = "publish and subscribe"
		line = line + fmt.Sprintf(", subscribe: [ ..., %q ]", e.Pattern)
		flag = "--allow-pubsub"
	}
	var about string
	if t.request.ResponseTimeout != 0 {
		switch {
		case e.Subscribe && strings.HasPrefix(t.request.Reply, t.inbox):
			return adviseOnReply(e, "If the application has its own inbox prefix, give that in --inbox-prefix instead.")
		case !e.Subscribe:
			about = "only this command needs that permission, not the application's requests; midge trace watch works without it.\nHere, "
		}
	}
	return remedy.With(e, `%straces are sent to the user's inbox, so the user must be allowed to %s to %q.
Add it to the subjects that are allowed (or remove the deny entry that covers it), and reload the server:
  permissions: { %s }
%s
To use other or fewer subjects, give their prefix, such as --inbox-prefix _INBOX.trace`, about, verbs, e.Pattern, line, describeNSCEdit(flag, e.Pattern))
}

// adviseOnReply returns the error for a requester who may not subscribe to its reply subject. [I-40]
func adviseOnReply(e *InboxError, alternative string) error {
	e.IsReply = true
	return remedy.With(e, `This is very likely why its requests time out: a service responds, and the response is dropped. No request was sent now.
Allow the user to subscribe to it (or remove the deny entry that covers it), and reload the server:
  permissions: { subscribe: [ ..., %q ] }
%s
Restart the application afterwards: a client repeats a refused subscription only when it reconnects.
%s
With --explain, this command also shows the rule and its line.`, e.Pattern, describeNSCEdit("--allow-sub", e.Pattern), alternative)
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

// refusalTimeout limits the wait for the server's remaining errors, after it has refused the inbox subscription.
const refusalTimeout = 5 * time.Second

// isPublishToInboxDenied reports whether the server refused the last message because of its trace destination.
func (t *Tracer) isPublishToInboxDenied() bool {
	_ = t.nc.FlushTimeout(refusalTimeout) // if the flush fails, check the errors received so far
	err := t.nc.LastError()
	return err != nil && strings.Contains(err.Error(), `for Publish to "`+t.inbox)
}
