package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Decode reads a request's body. With strict set an unknown field is an
// error. [J-4]
func Decode(body []byte, into any, strict bool) *Error {
	d := json.NewDecoder(bytes.NewReader(body))
	if strict {
		d.DisallowUnknownFields()
	}
	err := d.Decode(into)
	if err == nil {
		return nil
	}
	if typ, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		err = wrongType(typ)
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		err = fmt.Errorf("%w at offset %d", err, syntax.Offset)
	}
	return ErrInvalidJSON.With(err)
}

// requestNames maps request types to their names in nats-server's documentation, since a decoding error
// names the Go type that a field does not fit.
var requestNames = map[string]string{
	"StreamRequest": "StreamConfigRequest", "StreamInfoRequest": "JSApiStreamInfoRequest", "ListRequest": "JSApiStreamNamesRequest",
	"PurgeRequest": "JSApiStreamPurgeRequest", "MsgGetRequest": "JSApiMsgGetRequest", "MsgDeleteRequest": "JSApiMsgDeleteRequest",
	"SnapshotRequest": "JSApiStreamSnapshotRequest", "RestoreRequest": "JSApiStreamRestoreRequest",
	"ConsumerRequest": "CreateConsumerRequest", "PauseRequest": "JSApiConsumerPauseRequest", "pageRequest": "JSApiConsumersRequest",
}

// wrongType returns the error for a value of the wrong type, in nats-server's words.
func wrongType(e *json.UnmarshalTypeError) error {
	e.Struct = cmp.Or(requestNames[e.Struct], e.Struct)
	own := e.Type.String()
	text := strings.TrimSuffix(e.Error(), own)
	if before, name, ok := strings.Cut(own, "api."); ok {
		own = before + "server." + cmp.Or(requestNames[name], name)
	}
	return errors.New(text + own)
}

// DecodeOptional is Decode for requests whose body counts only if it looks like
// JSON. [jetstream-api.md 1]
func DecodeOptional(body []byte, into any, strict bool) *Error {
	b := bytes.TrimLeft(body, " \t\r\n")
	if len(b) == 0 || b[0] != '{' && b[0] != '[' {
		return nil
	}
	return Decode(body, into, strict)
}

// Empty reports whether a body has no bytes, or is an object without fields.
func Empty(body []byte) bool {
	if len(body) == 0 {
		return true
	}
	var m map[string]json.RawMessage // stays nil for null, which is no object
	return json.Unmarshal(body, &m) == nil && m != nil && len(m) == 0
}

// CheckLevel refuses a request that needs more than this server has. header is
// the value of Nats-Required-Api-Level, nil for none. [J-5]
func CheckLevel(header []byte) *Error {
	if header == nil {
		return nil
	}
	if n, err := strconv.Atoi(string(header)); err != nil || n > Level {
		return ErrRequiredAPILevel
	}
	return nil
}
