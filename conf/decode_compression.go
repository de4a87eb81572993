package conf

import (
	"strings"
	"time"
)

// compressionModes maps each accepted spelling of a compression mode, in lower case, to the canonical name. "on" and
// its synonyms are not listed, because they select different modes for routes and for leafnodes. [leafnode.md 3]
var compressionModes = map[string]string{
	"not supported": "not supported", "not_supported": "not supported",
	"off": "off", "disabled": "off", "false": "off",
	"accept": "accept",
	"auto":   "s2_auto", "s2_auto": "s2_auto",
	"fast": "s2_fast", "s2_fast": "s2_fast",
	"better": "s2_better", "s2_better": "s2_better",
	"best": "s2_best", "s2_best": "s2_best",
}

// maxRTTThresholds is the number of round-trip time thresholds that separate the four compression levels of s2_auto:
// uncompressed, fast, better and best.
const maxRTTThresholds = 3

// compressionOption returns a decoder for a compression option, whose value is a mode name, a boolean or a map. onMode
// is the mode that the values true and "on" select.
func compressionOption[T any](parts func(*T) (mode *string, rtt *[]time.Duration), onMode string) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		mode, rtt := parts(to)
		t, ok := f.Node.Value.(*tree)
		if !ok {
			d.decodeCompressionMode(f, mode, onMode)
			return
		}
		decodeBlock(d, optionDecoders[T]{
			"mode":           func(d *decoder, _ *T, f *field) { d.decodeCompressionMode(f, mode, onMode) },
			"rtt_thresholds": func(d *decoder, _ *T, f *field) { *rtt = d.decodeRTTThresholds(f) },
		}, to, t, unknownField)
	}
}

func (d *decoder) decodeCompressionMode(f *field, mode *string, onMode string) {
	switch v := f.Node.Value.(type) {
	case bool:
		*mode = "off"
		if v {
			*mode = onMode
		}
	case string:
		word := strings.ToLower(v)
		if known, ok := compressionModes[word]; ok {
			*mode = known
		} else if word == "on" || word == "enabled" || word == "true" {
			*mode = onMode
		} else {
			d.fail(f.Pos, "unsupported compression mode %q", v)
		}
	default:
		d.fail(f.Pos, "field %q should be a boolean, a string or a map, got %s", f.Key, typeName(v))
	}
}

// decodeRTTThresholds decodes rtt_thresholds, the round-trip times at which s2_auto moves to the next compression
// level. The times must increase, except that a zero skips a level.
func (d *decoder) decodeRTTThresholds(f *field) (list []time.Duration) {
	last := time.Duration(0)
	for _, w := range d.stringsWithPos(f) {
		t, ok := d.parseDuration(w.pos, f.Key, w.text)
		switch {
		case !ok:
			return nil
		case t < 0 || (t != 0 && t <= last):
			d.fail(w.pos, "%s have to increase, got %v after %v", f.Key, t, last)
			return nil
		}
		last = max(last, t)
		list = append(list, t)
	}
	if len(list) > maxRTTThresholds {
		d.fail(f.Pos, "%s can have at most %d values, got %d", f.Key, maxRTTThresholds, len(list))
		return nil
	}
	return list
}

// The values of write_timeout, which decides what happens to a connection when only part of a write completes before
// the write deadline. By default, client connections are closed and connections to other servers stay open.
const (
	WriteDefault = "default"
	WriteClose   = "close"
	WriteRetry   = "retry"
)

// linkWriteTimeoutOption returns the decoder of write_timeout for routes, gateways and leafnodes. The decoder accepts
// the value "close", but reports that it has no effect on these connections.
func linkWriteTimeoutOption[T any](target func(*T) *string) decodeField[T] {
	decode := writeTimeoutOption(target)
	return func(d *decoder, to *T, f *field) {
		decode(d, to, f)
		if *target(to) == WriteClose {
			d.reportOptionHasNoEffect(f, "links are closed only if they take nothing within the write deadline")
		}
	}
}

// writeTimeoutOption returns a decoder for the write_timeout option.
func writeTimeoutOption[T any](target func(*T) *string) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		v, ok := typedValue[string](d, f)
		if !ok {
			return
		}
		switch word := strings.ToLower(v); word {
		case WriteDefault, WriteClose, WriteRetry:
			*target(to) = word
		default:
			d.fail(f.Pos, "write_timeout should be default, close or retry, got %q", v)
		}
	}
}
