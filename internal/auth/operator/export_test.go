package operator

import (
	"testing"

	"github.com/nats-io/jwt/v2"
)

// A service export in the claims enables latency tracking, with a sampling percentage or, if that is 0, with sampling
// by request headers. There is no latency tracking for a stream export, or if the results subject is empty or has a
// wildcard.
func TestExportLatency(t *testing.T) {
	claim := func(typ jwt.ExportType, sampling jwt.SamplingRate, results jwt.Subject) *jwt.Export {
		return &jwt.Export{Subject: "svc", Type: typ, Latency: &jwt.ServiceLatency{Sampling: sampling, Results: results}}
	}
	for _, sampling := range []jwt.SamplingRate{jwt.Headers, 1, 100} {
		if x := newExport(claim(jwt.Service, sampling, "lat")); x.Latency == nil || x.Latency.Subject != "lat" || x.Latency.Sampling != int(sampling) {
			t.Errorf("sampling %d: %+v", sampling, x.Latency)
		}
	}
	for _, e := range []*jwt.Export{
		claim(jwt.Stream, 100, "lat"), claim(jwt.Service, 100, "lat.*"), claim(jwt.Service, 100, ""), {Subject: "svc", Type: jwt.Service},
	} {
		if x := newExport(e); x.Latency != nil {
			t.Errorf("%+v: %+v", e, x.Latency)
		}
	}
}
