package api

// Hot path: this code runs for every publish that is acknowledged.

import "strconv"

// PubAck is the response to a publish. [J-21]
type PubAck struct {
	Error     *Error // why the publish was rejected, or nil on success
	Stream    []byte // stream name, already quoted as a JSON string
	Domain    string
	Seq       uint64
	Duplicate bool
	Value     string // new value of the counter, for a counter stream
	Batch     string // id of an atomic batch
	Count     int    // number of messages in the batch
}

// AppendJSON appends the response as JSON.
func (a *PubAck) AppendJSON(b []byte) []byte {
	if a.Error != nil {
		b = a.Error.AppendJSON(append(b, `{"error":`...))
		b = append(append(b, `,"stream":`...), a.Stream...)
		return append(b, `,"seq":0}`...)
	}
	b = append(append(b, `{"stream":`...), a.Stream...)
	if a.Domain != "" {
		b = append(append(append(b, `,"domain":"`...), a.Domain...), '"')
	}
	b = strconv.AppendUint(append(b, `,"seq":`...), a.Seq, 10)
	if a.Duplicate {
		b = append(b, `,"duplicate":true`...)
	}
	if a.Value != "" {
		b = append(append(append(b, `,"val":"`...), a.Value...), '"')
	}
	if a.Batch != "" {
		b = append(append(b, `,"batch":`...), QuoteJSON(a.Batch)...)
		b = strconv.AppendInt(append(b, `,"count":`...), int64(a.Count), 10)
	}
	return append(b, '}')
}
