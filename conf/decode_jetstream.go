package conf

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/midge-nats/midge/conf/internal/conflang"
)

// jetStreamEntry wraps Options for decoding the jetstream block, whose settings are stored directly in Options.
type jetStreamEntry struct{ *Options }

var jetStreamFields optionDecoders[jetStreamEntry]

func init() {
	type J = jetStreamEntry
	jetStreamFields = optionDecoders[J]{
		"store_dir": func(d *decoder, j *J, f *field) { decodeStoreDir(d, j.Options, f) },
		"max_memory_store": func(d *decoder, j *J, f *field) {
			j.statesNoMemoryStore = decodeStoreSize(d, &j.JetStreamMaxMemory, f, "memory")
		},
		"max_file_store": func(d *decoder, j *J, f *field) {
			j.statesNoFileStore = decodeStoreSize(d, &j.JetStreamMaxStore, f, "file")
		},
		"domain":        stringOption(func(j *J) *string { return &j.JetStreamDomain }),
		"sync_interval": warnIfNegative(negativeSyncInterval, decodeSyncInterval),
		"enabled":       boolOption(func(j *J) *bool { return &j.JetStream }),
		"strict":        boolOption(func(j *J) *bool { return &j.JetStreamStrict }),
		"unique_tag":    stringOption(func(j *J) *string { return &j.JetStreamUniqueTag }),
		"key": func(d *decoder, j *J, f *field) {
			if v, ok := typedValue[string](d, f); ok {
				// Reject an empty encryption key. It may be an accident, such as an unset environment variable.
				j.JetStreamKey = v
				if v == "" {
					d.fail(f.Pos, "%q is empty: streams would be stored unencrypted; set a key, or remove the option", f.Key)
				}
			}
		},
		"prev_key":     stringOption(func(j *J) *string { return &j.JetStreamOldKey }),
		"cipher":       decodeCipher,
		"limits":       blockOption(&serverJSLimitFields, func(j *J) *JSLimitOpts { return &j.JetStreamLimits }, unknownField),
		"cluster_size": intOption(func(j *J) *int { return &j.JetStreamClusterSize }),
		"tpm":          unsupportedOption[J](remedyTPM),

		"extension_hint":      decodeExtensionHint,
		"request_queue_limit": intOption(func(j *J) *int64 { return &j.JetStreamRequestQueueLimit }),
		"info_queue_limit":    intOption(func(j *J) *int64 { return &j.JetStreamInfoQueueLimit }),
		"max_buffered_msgs":   intOption(func(j *J) *int { return &j.StreamMaxBufferedMsgs }),
		"max_buffered_size":   sizeOption(func(j *J) *int64 { return &j.StreamMaxBufferedSize }),
	}
	for _, name := range []string{
		"no_extend", "will_extend", "max_outstanding_catchup", "meta_compact", "meta_compact_size",
		"meta_compact_sync", "max_concurrent_io",
	} {
		jetStreamFields[name] = ignoredOption[J](whyNotApplicable)
	}
	for name, others := range map[string][]string{
		"store_dir": {"store", "storedir"}, "max_memory_store": {"max_mem_store", "max_mem"}, "max_file_store": {"max_file"},
		"enabled": {"enable"}, "sync_interval": {"sync"}, "key": {"ek", "encryption_key"}, "prev_key": {"prev_ek", "prev_encryption_key"},
	} {
		jetStreamFields.addAliases(name, others...)
	}
}

// decodeJetStream decodes the jetstream option: a boolean, the string "enabled" or "disabled", or a map of settings.
func decodeJetStream(d *decoder, o *Options, f *field) {
	switch v := f.Node.Value.(type) {
	case bool:
		o.JetStream = v
	case string:
		switch v {
		case "enabled", "enable":
			o.JetStream = true
		case "disabled", "disable":
			o.JetStream = false
		default:
			d.fail(f.Pos, "Expected 'enabled' or 'disabled' for string value, got '%s'", v)
		}
	case *tree:
		o.JetStream = true
		decodeBlock(d, jetStreamFields, &jetStreamEntry{o}, v, unknownField)
	default:
		d.fail(f.Pos, "Expected map, bool or string to define JetStream, got %s", typeName(v))
	}
}

// decodeStoreSize decodes the server's size for a kind of storage, and reports whether it is 0. That gets only a note,
// because the official Helm chart writes it by default. [J-130]
func decodeStoreSize(d *decoder, size *int64, f *field, kind string) (isZero bool) {
	before := len(d.problems)
	sizeOption(func(n *int64) *int64 { return n })(d, size, f)
	if *size != 0 || len(d.problems) > before {
		return false
	}
	text := fmt.Sprintf("%q is 0, so new %s streams are refused: to allow them, set a size or remove the option", f.Key, kind)
	d.report.Notes = append(d.report.Notes, Problem{Pos: Pos(f.Pos), Text: text})
	return true
}

// HasNoMemoryStore reports whether the configuration file switches memory streams off with a max_memory_store of 0.
func (o *Options) HasNoMemoryStore() bool { return o.statesNoMemoryStore && o.JetStreamMaxMemory == 0 }

// HasNoFileStore reports whether the configuration file switches file streams off with a max_file_store of 0.
func (o *Options) HasNoFileStore() bool { return o.statesNoFileStore && o.JetStreamMaxStore == 0 }

func decodeCipher(d *decoder, j *jetStreamEntry, f *field) {
	v, ok := typedValue[string](d, f)
	if !ok {
		return
	}
	switch strings.ToLower(v) {
	case "chacha", "chachapoly", "aes":
		j.JetStreamCipher = strings.ToLower(v)
	default:
		d.fail(f.Pos, "Unknown cipher type: %q", v)
	}
}

var serverJSLimitFields, batchLimitFields optionDecoders[JSLimitOpts]

func init() {
	type L = JSLimitOpts
	serverJSLimitFields = optionDecoders[L]{
		"max_ack_pending":       intOption(func(l *L) *int { return &l.MaxAckPending }),
		"max_ha_assets":         intOption(func(l *L) *int { return &l.MaxHAAssets }),
		"max_request_batch":     intOption(func(l *L) *int { return &l.MaxRequestBatch }),
		"duplicate_window":      durationOption(func(l *L) *time.Duration { return &l.Duplicates }),
		"default_max_consumers": intOption(func(l *L) *int { return &l.DefaultMaxConsumers }),
		"batch":                 blockOption(&batchLimitFields, func(l *L) *L { return l }, unknownField),
	}
	batchLimitFields = optionDecoders[L]{
		"max_inflight_per_stream": intOption(func(l *L) *int { return &l.MaxBatchInflightPerStream }),
		"max_inflight_total":      intOption(func(l *L) *int { return &l.MaxBatchInflightTotal }),
		"max_msgs":                intOption(func(l *L) *int { return &l.MaxBatchSize }),
		"timeout":                 warnIfNegative(negativeBatchTimeout, durationOption(func(l *L) *time.Duration { return &l.MaxBatchTimeout })),
	}
}

// decodeStoreDir decodes store_dir, which may appear at the top level or in the jetstream block, but not in both.
func decodeStoreDir(d *decoder, o *Options, f *field) {
	if o.StoreDir != "" {
		d.fail(f.Pos, "Duplicate 'store_dir' configuration")
		return
	}
	stringOption(func(o *Options) *string { return &o.StoreDir })(d, o, f)
}

// sizeOption returns a decoder for a number of bytes, written as an integer or as a string such as "1G" or "1GB". The
// quoted string "1K" means 1024, whereas 1K without quotes means 1000.
func sizeOption[T any](target func(*T) *int64) decodeField[T] {
	return func(d *decoder, to *T, f *field) {
		switch v := f.Node.Value.(type) {
		case int64:
			*target(to) = v
		case string:
			number, unit, ok := conflang.SplitInteger(strings.TrimSpace(v))
			isKnownUnit := unit == "" || strings.Contains("kmgt", unit[:1])
			if !ok || !isKnownUnit || strings.HasPrefix(number, "-") {
				d.fail(f.Pos, "%s sizes defined as strings must end in K, M, G, T", f.Key)
				return
			}
			shift := 0
			if unit != "" {
				shift = 10 * (strings.Index("kmgt", unit[:1]) + 1)
			}
			n, err := strconv.ParseInt(number, 10, 64)
			if err != nil || n > (1<<63-1)>>shift {
				d.fail(f.Pos, "%s value is too big", f.Key)
				return
			}
			*target(to) = n << shift
		default:
			d.failWrongType(f.Pos, f.Key, f.Node, kindNumber)
		}
	}
}

func decodeSyncInterval(d *decoder, j *jetStreamEntry, f *field) {
	if v, ok := f.Node.Value.(string); ok && v == "always" {
		j.SyncAlways = true
		return
	}
	durationOption(func(j *jetStreamEntry) *time.Duration { return &j.SyncInterval })(d, j, f)
}
