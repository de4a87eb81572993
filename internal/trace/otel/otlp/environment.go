package otlp

import (
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/midge-nats/midge/conf"
)

// environment reads the environment variables that OpenTelemetry defines. An empty variable counts as unset, and an
// invalid variable is ignored with a warning. Warnings never include the value, because it may be secret. [O-10]
// [O-13]
type environment struct {
	get      func(string) string
	warnings []string
}

// exporterEnvPrefix is the prefix of the environment variables for an OTLP exporter. A variable with TRACES_ after the
// prefix overrides the general variable of the same name.
const exporterEnvPrefix = "OTEL_EXPORTER_OTLP_"

// exportEnabled reports whether span export is enabled. An endpoint variable alone does not enable it, because some
// platforms set that variable in every container. [O-11]
func (e *environment) exportEnabled(given *conf.OTLP) bool {
	disabled := false
	readEnv(e, &disabled, parseBool, "OTEL_SDK_DISABLED")
	if disabled {
		return false
	}
	exporters := strings.FieldsFunc(strings.ToLower(e.get("OTEL_TRACES_EXPORTER")), func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	if slices.ContainsFunc(exporters, func(s string) bool { return s != "otlp" && s != "none" }) {
		e.warn("OTEL_TRACES_EXPORTER names an exporter that is ignored: only otlp and none are supported")
	}
	if given != nil {
		return !given.Off
	}
	return slices.Contains(exporters, "otlp")
}

// fillSettings fills the unset fields of s from environment variables.
func (e *environment) fillSettings(s *Settings) {
	readEnv(e, &s.Endpoint, conf.ParseOTLPEndpoint, exporterEnvPrefix+"TRACES_ENDPOINT") // a complete URL, used unchanged
	readEnv(e, &s.Endpoint, conf.ParseOTLPURL, exporterEnvPrefix+"ENDPOINT")             // a base URL; the path for traces is appended
	readEnv(e, &s.Headers, parseHeaders, exporterEnv("HEADERS")...)
	readEnv(e, &s.Compression, parseCompression, exporterEnv("COMPRESSION")...)
	readEnv(e, &s.Timeout, parseTimeout, exporterEnv("TIMEOUT")...)
	readEnv(e, &s.CAFile, parseText, exporterEnv("CERTIFICATE")...)
	// Do not pair a configured certificate with a key from the environment, or the other way round.
	if s.CertFile == "" && s.KeyFile == "" {
		readEnv(e, &s.CertFile, parseText, exporterEnv("CLIENT_CERTIFICATE")...)
		readEnv(e, &s.KeyFile, parseText, exporterEnv("CLIENT_KEY")...)
	}
	readEnv(e, &s.Service, parseText, "OTEL_SERVICE_NAME")
	readEnv(e, &s.Attributes, parsePairs, "OTEL_RESOURCE_ATTRIBUTES")
	readEnv(e, &s.Interval, parseMillis, "OTEL_BSP_SCHEDULE_DELAY")
	readEnv(e, &s.Queue, parseCount, "OTEL_BSP_MAX_QUEUE_SIZE")
	readEnv(e, &s.Batch, parseCount, "OTEL_BSP_MAX_EXPORT_BATCH_SIZE")
	e.checkProtocol()
	e.checkSampler()
}

// exporterEnv returns the variable of an exporter's setting for traces, and then the general one.
func exporterEnv(name string) []string {
	return []string{exporterEnvPrefix + "TRACES_" + name, exporterEnvPrefix + name}
}

// checkProtocol records a warning if the environment selects an OTLP protocol other than http/protobuf, the only one
// that midge supports. [O-12]
func (e *environment) checkProtocol() {
	for _, name := range exporterEnv("PROTOCOL") {
		v := strings.TrimSpace(e.get(name))
		if strings.EqualFold(v, "http/protobuf") {
			return
		}
		if v != "" {
			e.warn("%s is ignored: spans are sent as http/protobuf, which collectors take on port 4318", name)
			return
		}
	}
}

// checkSampler records a warning if the environment asks for a sampler. There is no warning for parentbased_always_off,
// because midge already behaves that way: it follows the publisher's decision, and starts no traces of its own.
func (e *environment) checkSampler() {
	for _, name := range []string{"OTEL_TRACES_SAMPLER", "OTEL_TRACES_SAMPLER_ARG"} {
		if v := strings.TrimSpace(e.get(name)); v != "" && !strings.EqualFold(v, "parentbased_always_off") {
			e.warn("%s is ignored: the sampled flag in a message's traceparent decides; the otlp option limit caps the rate", name)
			return
		}
	}
}

func (e *environment) warn(format string, args ...any) {
	e.warnings = append(e.warnings, fmt.Sprintf(format, args...))
}

// readEnv parses the first of the named variables that is set and valid, and stores the result in *to, unless that has
// a value. It records a warning for each invalid variable that it skips.
func readEnv[T any](e *environment, to *T, parse func(string) (T, error), names ...string) {
	for _, name := range names {
		value := strings.TrimSpace(e.get(name))
		if value == "" || !reflect.ValueOf(*to).IsZero() {
			continue
		}
		parsed, err := parse(value)
		if err != nil {
			e.warn("%s is ignored: %v", name, err)
			continue
		}
		*to = parsed
		return
	}
}

// parseHeaders is like parsePairs, but also checks that the pairs are valid HTTP headers.
func parseHeaders(s string) (map[string]string, error) {
	m, err := parsePairs(s)
	if err != nil {
		return nil, err
	}
	if (&conf.OTLP{Headers: m}).Check() != nil {
		return nil, fmt.Errorf("it has to be like name=value,name2=value2, with the names and values of HTTP headers")
	}
	return m, nil
}

// parsePairs parses a list of the form "k=v,k2=v2", whose keys and values are percent-encoded.
func parsePairs(s string) (map[string]string, error) {
	m := make(map[string]string)
	for pair := range strings.SplitSeq(s, ",") {
		pair = strings.TrimSpace(pair)
		if pair == "" {
			continue
		}
		key, value, ok := strings.Cut(pair, "=")
		key, err := url.PathUnescape(strings.TrimSpace(key))
		value, err2 := url.PathUnescape(strings.TrimSpace(value))
		if !ok || key == "" || err != nil || err2 != nil {
			return nil, fmt.Errorf("it has to be like key=value,key2=value2, percent-encoded")
		}
		m[key] = value
	}
	return m, nil
}

// parseText accepts any value unchanged.
func parseText(s string) (string, error) { return s, nil }

func parseBool(s string) (bool, error) {
	s = strings.ToLower(s)
	if s != "true" && s != "false" {
		return false, fmt.Errorf("it has to be true or false")
	}
	return s == "true", nil
}

func parseCompression(s string) (string, error) {
	s = strings.ToLower(s)
	if s != conf.OTLPGzip && s != conf.OTLPNoCompression {
		return "", fmt.Errorf("it has to be gzip or none")
	}
	return s, nil
}

// maxMillis is the longest duration that an environment variable may set: one day, in milliseconds.
const maxMillis = 24 * 60 * 60 * 1000

func parseMillis(s string) (time.Duration, error) {
	n, err := strconv.Atoi(s)
	if err != nil || n <= 0 || n > maxMillis {
		return 0, fmt.Errorf("it has to be a number of milliseconds, up to a day")
	}
	return time.Duration(n) * time.Millisecond, nil
}

// parseTimeout is like parseMillis, except that 0 and values above one day mean "no timeout".
func parseTimeout(s string) (time.Duration, error) {
	if n, err := strconv.ParseUint(s, 10, 64); err == nil && (n == 0 || n > maxMillis) {
		return conf.OTLPNoTimeout, nil
	}
	return parseMillis(s)
}

// maxEnvCount is the largest queue or batch size, in spans, that an environment variable may set. Queues and batches
// are also limited in bytes.
const maxEnvCount = 1 << 20

func parseCount(s string) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil || n <= 0 || n > maxEnvCount {
		return 0, fmt.Errorf("it has to be a number from 1 to %d", maxEnvCount)
	}
	return n, nil
}
