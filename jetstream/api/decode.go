package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
)

// Decode unmarshals the JSON body of a request. If strict is set, an unknown field is an error. [J-4]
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
		err = wrongTypeError(typ, into)
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		err = fmt.Errorf("%w at offset %d", err, syntax.Offset)
	}
	return ErrInvalidJSON.With(err)
}

// natsServerTypeNames maps this package's request types to their names in nats-server's documentation. A JSON type
// error includes the name of the Go type, and wrongTypeError substitutes nats-server's name.
var natsServerTypeNames = map[string]string{
	"StreamRequest": "StreamConfigRequest", "StreamInfoRequest": "JSApiStreamInfoRequest", "ListRequest": "JSApiStreamNamesRequest",
	"PurgeRequest": "JSApiStreamPurgeRequest", "MsgGetRequest": "JSApiMsgGetRequest", "MsgDeleteRequest": "JSApiMsgDeleteRequest",
	"SnapshotRequest": "JSApiStreamSnapshotRequest", "RestoreRequest": "JSApiStreamRestoreRequest",
	"ConsumerRequest": "CreateConsumerRequest", "PauseRequest": "JSApiConsumerPauseRequest", "pageRequest": "JSApiConsumersRequest",
}

// wrongTypeError returns the error for a JSON value of the wrong type, with the type names that nats-server would use.
func wrongTypeError(e *json.UnmarshalTypeError, into any) error {
	if e.Field != "" {
		// Go 1.27 names the outermost struct and the JSON keys. Go 1.26 names the innermost, and also embedded structs.
		outermost := reflect.Indirect(reflect.ValueOf(into)).Type().Name()
		e.Struct = cmp.Or(natsServerTypeNames[outermost], outermost)
		e.Field = strings.TrimPrefix(e.Field, "StreamConfig.")
	}
	own := e.Type.String()
	text := strings.TrimSuffix(e.Error(), own)
	if before, name, ok := strings.Cut(own, "api."); ok {
		own = before + "server." + cmp.Or(natsServerTypeNames[name], name)
	}
	return errors.New(text + own)
}

// DecodeOptional is like Decode, but ignores a body that does not begin like a JSON object or array.
// [jetstream-api.md 1]
func DecodeOptional(body []byte, into any, strict bool) *Error {
	b := bytes.TrimLeft(body, " \t\r\n")
	if len(b) == 0 || (b[0] != '{' && b[0] != '[') {
		return nil
	}
	return Decode(body, into, strict)
}

// Empty reports whether a request body is empty or is a JSON object without fields.
func Empty(body []byte) bool {
	if len(body) == 0 {
		return true
	}
	const space = " \t\r\n"
	rest, isObject := bytes.CutPrefix(bytes.TrimLeft(body, space), []byte("{"))
	return isObject && string(bytes.Trim(rest, space)) == "}"
}

// CheckLevel returns an error if a request requires a higher API level than this server supports. The argument is the
// value of the Nats-Required-Api-Level header, or nil if the request has no such header. [J-5]
func CheckLevel(header []byte) *Error {
	if header == nil {
		return nil
	}
	if n, err := strconv.Atoi(string(header)); err != nil || n > Level {
		return ErrRequiredAPILevel
	}
	return nil
}
