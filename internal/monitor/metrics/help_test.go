package metrics

import (
	"reflect"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/flows"
)

// fill gives every number, flag, pointer, slice and map in v a value, so that no metric is left out for being zero.
func fill(v reflect.Value, depth int) {
	if !v.CanSet() || depth == 0 {
		return
	}
	switch kind := v.Kind(); {
	case kind == reflect.Bool:
		v.SetBool(true)
	case v.CanInt() || v.CanUint() || v.CanFloat():
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	case kind == reflect.String:
		v.SetString("1s")
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), depth-1)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0), depth-1)
	case kind == reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key, depth-1)
		fill(value, depth-1)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, depth-1)
		}
	}
}

// A field that is added to /varz becomes a metric by itself, and then needs a line in help.txt.
func TestEveryMetricHasHelp(t *testing.T) {
	x := newTarget(t)
	fill(reflect.ValueOf(x.snapshot).Elem(), 14)
	x.snapshot.Jsz.Disabled = false
	x.snapshot.HealthStatus = 200
	x.flows = []flows.Flow{timedFlow("A", "shop", 1)}
	x.extras = []ExtraMetric{{Name: "midge_otlp_spans_total"}, {Name: "midge_otlp_messages_total"}, {Name: "midge_otlp_queue_spans"}}
	numMetrics := 0
	for line := range strings.Lines(x.get("curl")) {
		if words := strings.Fields(line); words[0] == "#" && words[1] == "HELP" {
			numMetrics++
			if len(words) < 6 {
				t.Errorf("%s", line)
			}
		}
	}
	if numMetrics < 250 {
		t.Errorf("only %d metrics", numMetrics)
	}
}
