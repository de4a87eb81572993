package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// Error is the error in an API response. Clients match on ErrCode. Description has exactly the same text as in
// nats-server. [J-3]
type Error struct {
	Code        int    `json:"code"`     // HTTP-like status, such as 404
	ErrCode     uint16 `json:"err_code"` // identifies the specific error, such as 10059
	Description string `json:"description"`
	// Deletion is set only in the ErrConsumerNotFound of an explanation. It says when and why the consumer was deleted.
	Deletion string `json:"deletion,omitempty"`
}

// errorsByCode holds the errors of errors_table.go by err_code. It is immutable after the package's initialization.
var errorsByCode = make(map[int]*Error)

// defineError returns a new error, and makes it known to LookupError.
func defineError(code int, errCode uint16, description string) *Error {
	e := &Error{Code: code, ErrCode: errCode, Description: description}
	errorsByCode[int(errCode)] = e
	return e
}

// LookupError returns the error with the given err_code, or nil if there is none.
func LookupError(errCode int) *Error { return errorsByCode[errCode] }

// Error implements error.
func (e *Error) Error() string { return fmt.Sprintf("%s (%d)", e.Description, e.ErrCode) }

// maxErrorText is the maximum length of an error description, in bytes. Descriptions quote parts of the request, so
// without a limit a response could be much larger than its request.
const maxErrorText = 1024

// ErrLeaderLost indicates that an operation failed because this server lost the leadership of the stream.
var ErrLeaderLost = errors.New("the stream has another leader")

// With returns a copy of the error in which args replace the {placeholders} of the description, in order. If an
// argument is ErrLeaderLost, With returns ErrClusterNotAvail instead. That error tells clients to retry the request.
func (e *Error) With(args ...any) *Error {
	var b strings.Builder
	rest := e.Description
	for _, a := range args {
		if cause, ok := a.(error); ok && errors.Is(cause, ErrLeaderLost) {
			return ErrClusterNotAvail
		}
		before, after, ok := strings.Cut(rest, "{")
		if !ok {
			break
		}
		_, after, _ = strings.Cut(after, "}")
		b.WriteString(before)
		fmt.Fprint(&b, a)
		rest = after
	}
	b.WriteString(rest)
	text := b.String()
	if len(text) > maxErrorText {
		text = strings.ToValidUTF8(text[:maxErrorText], "")
	}
	return &Error{Code: e.Code, ErrCode: e.ErrCode, Description: text}
}

// Is makes errors.Is compare by err_code.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && other.ErrCode == e.ErrCode
}

// AppendJSON appends the error to b as a JSON object.
func (e *Error) AppendJSON(b []byte) []byte {
	text, err := json.Marshal(e)
	// Marshal cannot fail here, because an Error contains only numbers and strings.
	if err != nil {
		return append(b, `{"code":500}`...)
	}
	return append(b, text...)
}

// IsTaken reports whether the error means that another stream already has the requested name or an overlapping
// subject.
func (e *Error) IsTaken() bool {
	return e.ErrCode == ErrStreamNameExist.ErrCode || e.ErrCode == ErrStreamSubjectOverlap.ErrCode
}
