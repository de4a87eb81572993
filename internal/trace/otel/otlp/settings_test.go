package otlp

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/midge-nats/midge/conf"
)

// describeSettings formats the settings as one line.
func describeSettings(s *Settings) string {
	if s == nil {
		return "off"
	}
	text := fmt.Sprintf("%s %s %v %v %d/%d", s.Endpoint, s.Compression, s.Timeout, s.Interval, s.Batch, s.Queue)
	for _, m := range []map[string]string{s.Headers, s.Attributes} {
		for _, key := range slices.Sorted(maps.Keys(m)) {
			text += fmt.Sprintf(" %s=%q", key, m[key])
		}
	}
	if s.Service != "" {
		text += " " + s.Service
	}
	return text
}

const defaultSettingsText = " gzip 10s 1s 512/4096"

// The configuration takes precedence over the environment variables for traces, which take precedence over the general
// OTLP variables. Each key is resolved separately. [O-10] [O-11] [O-12]
func TestResolve(t *testing.T) {
	on := "OTEL_TRACES_EXPORTER=otlp"
	for name, c := range map[string]struct {
		given *conf.OTLP
		env   []string
		want  string
		warns string // expected substring of the only warning
	}{
		"nothing":                    {nil, nil, "off", ""},
		"an address switches not on": {nil, []string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://c:4318"}, "off", ""},
		"switched on by the environment": {nil, []string{on, "OTEL_EXPORTER_OTLP_ENDPOINT=http://c:4318/"},
			"http://c:4318/v1/traces" + defaultSettingsText, ""},
		"among other exporters": {
			nil, []string{"OTEL_TRACES_EXPORTER=console, otlp"}, "http://localhost:4318/v1/traces" + defaultSettingsText, "only otlp and none",
		},
		"switched off by the file":        {&conf.OTLP{Off: true}, []string{on}, "off", ""},
		"switched off by the environment": {&conf.OTLP{}, []string{"OTEL_SDK_DISABLED=TRUE"}, "off", ""},
		"defaults":                        {&conf.OTLP{}, nil, "http://localhost:4318/v1/traces" + defaultSettingsText, ""},
		"a whole address":                 {&conf.OTLP{URL: "https://c/v1/traces"}, nil, "https://c/v1/traces" + defaultSettingsText, ""},
		"the one for traces is used as it is": {&conf.OTLP{}, []string{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://t/x", "OTEL_EXPORTER_OTLP_ENDPOINT=http://c"},
			"http://t/x" + defaultSettingsText, ""},
		"one that cannot be read": {&conf.OTLP{}, []string{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=c:secret@:4318", "OTEL_EXPORTER_OTLP_ENDPOINT=http://c"},
			"http://c/v1/traces" + defaultSettingsText, "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT is ignored: url has to be that of a collector"},
		"the file first": {&conf.OTLP{URL: "http://f", Service: "mine", Timeout: time.Second, Compression: "none"},
			[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://c", "OTEL_SERVICE_NAME=theirs", "OTEL_EXPORTER_OTLP_TIMEOUT=5", "OTEL_EXPORTER_OTLP_COMPRESSION=gzip"},
			"http://f/v1/traces none 1s 1s 512/4096 mine", ""},
		"all of the environment": {&conf.OTLP{}, []string{
			"OTEL_EXPORTER_OTLP_HEADERS=a=1", "OTEL_EXPORTER_OTLP_TRACES_HEADERS=Authorization=Bearer%20x, b = 2",
			"OTEL_EXPORTER_OTLP_TRACES_TIMEOUT=2500", "OTEL_EXPORTER_OTLP_TRACES_COMPRESSION=none",
			"OTEL_RESOURCE_ATTRIBUTES=deployment.environment.name=prod%2Ceu", "OTEL_SERVICE_NAME=broker",
			"OTEL_BSP_SCHEDULE_DELAY=500", "OTEL_BSP_MAX_QUEUE_SIZE=100", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE=1000",
		}, `http://localhost:4318/v1/traces none 2.5s 500ms 100/100 Authorization="Bearer x" b="2" deployment.environment.name="prod,eu" broker`, ""},
		"headers that cannot be read": {&conf.OTLP{}, []string{"OTEL_EXPORTER_OTLP_HEADERS=secret%zz"}, "http://localhost:4318/v1/traces" + defaultSettingsText,
			"OTEL_EXPORTER_OTLP_HEADERS is ignored: it has to be like key=value,key2=value2, percent-encoded"},
		"a number that is none": {&conf.OTLP{}, []string{"OTEL_BSP_MAX_QUEUE_SIZE=-1"}, "http://localhost:4318/v1/traces" + defaultSettingsText, "from 1 to"},
		"another protocol": {
			&conf.OTLP{}, []string{"OTEL_EXPORTER_OTLP_PROTOCOL=grpc"}, "http://localhost:4318/v1/traces" + defaultSettingsText, "port 4318",
		},
	} {
		t.Run(name, func(t *testing.T) {
			env := make(map[string]string)
			for _, e := range c.env {
				key, value, _ := strings.Cut(e, "=")
				env[key] = value
			}
			s, warnings, err := Resolve(c.given, func(name string) string { return env[name] })
			if err != nil {
				t.Fatal(err)
			}
			if got := describeSettings(s); got != c.want {
				t.Errorf("\n got %s\nwant %s", got, c.want)
			}
			all := strings.Join(warnings, "\n")
			if (c.warns == "" && all != "") || !strings.Contains(all, c.warns) || len(warnings) > 1 {
				t.Errorf("warns %q, want %q", all, c.warns)
			}
			if strings.Contains(all, "secret") {
				t.Errorf("a warning shows what may be secret: %s", all)
			}
		})
	}
}

// Settings that cannot work are an error, which has no secrets in it.
func TestResolveRefuses(t *testing.T) {
	broken := filepath.Join(t.TempDir(), "secret.pem")
	if err := os.WriteFile(broken, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, o := range map[string]conf.OTLP{
		"url has to be that of a collector":   {URL: "http://user:secret@%zz"},
		"such as http://127.0.0.1:4318":       {URL: "localhost:4318"},
		"is not the name of an HTTP header":   {Headers: map[string]string{"a b": "secret"}},
		"has a control character":             {Headers: map[string]string{"a": "secret\r\nb: c"}},
		"compression has to be":               {Compression: "zstd"},
		"cannot be negative":                  {Queue: -1},
		"needs both cert_file and key_file":   {CertFile: "x"},
		"no such file or directory":           {CAFile: filepath.Join(t.TempDir(), "none")},
		"has no certificate":                  {CAFile: broken},
		"client certificate: tls: failed to ": {CertFile: broken, KeyFile: broken},
	} {
		_, _, err := Resolve(&o, func(string) string { return "" })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %s", o, err, want)
		}
		if err != nil && strings.Contains(strings.ReplaceAll(err.Error(), broken, ""), "secret") {
			t.Errorf("an error tells a secret: %v", err)
		}
	}
}

// Values count in any letter case, unknown ones get a warning, and a timeout of 0 is no limit. [O-10]
func TestEnvironmentAsTyped(t *testing.T) {
	env := map[string]string{
		"OTEL_TRACES_EXPORTER": "OTLP", "OTEL_SDK_DISABLED": "False", "OTEL_EXPORTER_OTLP_COMPRESSION": "None\r",
		"OTEL_EXPORTER_OTLP_TRACES_PROTOCOL": "HTTP/Protobuf", "OTEL_EXPORTER_OTLP_PROTOCOL": "grpc",
		"OTEL_EXPORTER_OTLP_TIMEOUT": "0", "OTEL_EXPORTER_OTLP_ENDPOINT": "HTTP://c:4318 ",
	}
	getenv := func(name string) string { return env[name] }
	s, warnings, err := Resolve(nil, getenv)
	if err != nil || len(warnings) > 0 || s == nil || s.Compression != conf.OTLPNoCompression || s.Timeout != conf.OTLPNoTimeout {
		t.Fatalf("%s, %q, %v", describeSettings(s), warnings, err)
	}
	for _, name := range []string{"OTEL_TRACES_EXPORTER", "OTEL_SDK_DISABLED", "OTEL_EXPORTER_OTLP_COMPRESSION", "OTEL_EXPORTER_OTLP_PROTOCOL"} {
		env = map[string]string{"OTEL_TRACES_EXPORTER": "otlp"}
		env[name] = "yes"
		if _, warnings, _ := Resolve(nil, getenv); len(warnings) != 1 || !strings.HasPrefix(warnings[0], name) {
			t.Errorf("%s=yes: warnings %q", name, warnings)
		}
	}
}
