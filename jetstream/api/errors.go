package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// Error is the error of an API response. Clients match on ErrCode; Description is verbatim that of
// nats-server. [J-3]
type Error struct {
	Code        int    `json:"code"`
	ErrCode     uint16 `json:"err_code"`
	Description string `json:"description"`
}

// Error implements error.
func (e *Error) Error() string { return fmt.Sprintf("%s (%d)", e.Description, e.ErrCode) }

// maxErrorText bounds descriptions, in bytes. They quote parts of the request, which could make a response
// much larger than the request.
const maxErrorText = 1024

// ErrLeaderLost is the cause of a failure on a server that no longer leads the stream.
var ErrLeaderLost = errors.New("the stream has another leader")

// With returns the error with args in place of the description's placeholders, in order. If one of them is
// ErrLeaderLost it returns ErrClusterNotAvail instead, which tells clients that the request is valid and
// can be repeated.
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
	return &Error{e.Code, e.ErrCode, text}
}

// Is makes errors.Is compare by err_code.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && other.ErrCode == e.ErrCode
}

// AppendJSON appends the error object.
func (e *Error) AppendJSON(b []byte) []byte {
	text, err := json.Marshal(e)
	if err != nil { // numbers and strings always encode
		return append(b, `{"code":500}`...)
	}
	return append(b, text...)
}

// IsTaken reports whether a stream is refused because another one has its name or a subject of it.
func (e *Error) IsTaken() bool {
	return e.ErrCode == ErrStreamNameExist.ErrCode || e.ErrCode == ErrStreamSubjectOverlap.ErrCode
}
