package otlp

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/conf"
)

func TestSamplerVariablesCauseWarning(t *testing.T) {
	for setting, want := range map[string]bool{
		"OTEL_TRACES_SAMPLER=always_off": true, "OTEL_TRACES_SAMPLER_ARG=0.1": true, "OTEL_TRACES_SAMPLER=ParentBased_Always_Off": false,
	} {
		name, value, _ := strings.Cut(setting, "=")
		_, warnings, err := Resolve(&conf.OTLP{}, func(key string) string { return map[string]string{name: value}[key] })
		if err != nil || strings.Contains(strings.Join(warnings, "\n"), name+" is ignored") != want {
			t.Errorf("%s: warnings %q, error %v", setting, warnings, err)
		}
	}
}

// [O-30]
func TestUserAgentOfUnversionedBuild(t *testing.T) {
	if got := userAgent("unknown"); got != "midge-otlp-go/devel" {
		t.Errorf("got %q", got)
	}
}
