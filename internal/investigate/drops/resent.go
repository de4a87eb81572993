package drops

import "strings"

// IsAskedForAgain reports whether e is a delivery to a mirror or source that had stopped listening, as after a stalled
// link. That is no loss, because the stream asks its origin again. [I-23]
func (e *Entry) IsAskedForAgain() bool {
	hasOwnConsumer := strings.HasPrefix(e.Consumer, "JS_MIRROR_") || strings.HasPrefix(e.Consumer, "JS_SRC_")
	hasOwnSubject := strings.HasPrefix(e.Subject, "$JS.M.") || strings.HasPrefix(e.Subject, "$JS.S.")
	isFromClient := e.From != nil && e.From.Kind == "Client"
	return e.Reason == NoInterest.String() && !isFromClient && (hasOwnConsumer || hasOwnSubject)
}
