package drops

// The result of a watch is filed under the account and subject of its publisher. After a mapping, a transform or an
// import, only its events tell where the message was stored. [I-46]

import (
	"bytes"
	"encoding/json"
	"iter"
)

// streamEventStart begins the event of a stream in a trace message. It cannot match inside a JSON string, where quotes
// are escaped.
const streamEventStart = `{"type":"js"`

// HasStreamEvent reports whether the result of a watch, or an encoded item with one, has the event of a stream.
func HasStreamEvent(text []byte) bool { return bytes.Contains(text, []byte(streamEventStart)) }

// isStoredAtErasedPlaceLocked reports whether x is the result of a watch whose message was stored where one has been
// erased since. A stream's event does not name its account, so each account on the message's way counts.
func (h *History) isStoredAtErasedPlaceLocked(x *Item) bool {
	if !HasStreamEvent(x.Result) {
		return false
	}
	if h.erasures[x.Account].coversStreamEvents(x) {
		return true
	}
	const key = `"acc":`
	for text := range eachSuffix(x.Result, key) {
		var account string
		if decodeFirst(text[len(key):], &account) && account != x.Account && h.erasures[account].coversStreamEvents(x) {
			return true
		}
	}
	return false
}

// coversStreamEvents reports whether the result in x names the place of an erased message. a may be nil.
func (a *accountErasures) coversStreamEvents(x *Item) bool {
	if a == nil {
		return false
	}
	for text := range eachSuffix(x.Result, streamEventStart) {
		var e struct {
			Stream string `json:"stream"`
			Seq    uint64 `json:"seq"`
		}
		if !decodeFirst(text, &e) || e.Seq == 0 {
			continue
		}
		if !x.Time.After(a.horizon) || !x.Time.After(a.latest[digestPlace(e.Stream, e.Seq)]) {
			return true
		}
	}
	return false
}

// eachSuffix yields the suffixes of text that begin with start. Decoding whole results would hold the history's lock
// for too long.
func eachSuffix(text []byte, start string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := text; ; {
			i := bytes.Index(rest, []byte(start))
			if i < 0 || !yield(rest[i:]) {
				return
			}
			rest = rest[i+len(start):]
		}
	}
}

// decodeFirst decodes the JSON value with which text begins, and reports whether it could.
func decodeFirst(text []byte, v any) bool {
	return json.NewDecoder(bytes.NewReader(text)).Decode(v) == nil
}
