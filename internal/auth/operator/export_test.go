package operator

import (
	"testing"

	"github.com/nats-io/jwt/v2"
)

// Claims ask for latency reports about a service by percent or, with 0, by headers; a
// stream has none, and reports go to one subject.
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
