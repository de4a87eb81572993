package tracer

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/trace/judge/outcome"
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
// errors, such as a lost connection, unchanged. Only the text of nats-server's error says what was refused.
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
	isRequest := t.request.ResponseTimeout != 0
	e.IsReply = isRequest && e.Subscribe && strings.HasPrefix(t.request.Reply, t.inbox)
	if e.IsReply {
		return remedy.With(e, "%s", outcome.AdviseOnDeniedReply(e.Pattern, true))
	}
	denial := outcome.InboxDenial{Pattern: e.Pattern, Subscribe: e.Subscribe, Publish: !e.Subscribe || t.isPublishToInboxDenied()}
	return remedy.With(e, "%s", denial.Remedy(isRequest))
}

// refusalTimeout limits the wait for the server's remaining errors, after it has refused the inbox subscription.
const refusalTimeout = 5 * time.Second

// isPublishToInboxDenied reports whether the server refused the last message because of its trace destination.
func (t *Tracer) isPublishToInboxDenied() bool {
	_ = t.nc.FlushTimeout(refusalTimeout) // if the flush fails, check the errors received so far
	err := t.nc.LastError()
	return err != nil && strings.Contains(err.Error(), `for Publish to "`+t.inbox)
}
