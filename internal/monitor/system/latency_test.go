package system_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// The exporting account gets a latency event for a request. The event has times that add up to the total, the
// requester, the responder, and the headers that caused the request to be sampled.
func TestServiceLatency(t *testing.T) {
	b := newBench(t, true)
	b.broker.SetRequesterInfoFunc(b.system.RequestInfo)
	exp := b.broker.Account("EXP")
	b.listen(exp, "lat")
	c := b.join("EXP", "worker")
	measured := func(status core.LatencyStatus, responder *core.Conn, total, service time.Duration) map[string]any {
		t.Helper()
		b.system.RequestMeasured(&core.LatencyMeasurement{
			Export: &core.Export{Latency: &core.LatencyConfig{Subject: "lat"}}, ExportingAccount: exp,
			Requester: `{"acc":"APP","rtt":3000}`, RequesterRTT: 3000,
			Header: []core.HeaderField{{Name: "x-b3-traceid", Value: "t"}}, Start: time.Now(), Status: status, Responder: responder,
			Total: total, ServiceTime: service,
		})
		return b.next().decodeJSON(t)
	}
	m := measured(core.LatencyOK, c, 10_000, 6000)
	if l := missingKeys(m, "type id timestamp status requestor responder header start service system total"); l != nil {
		t.Errorf("lacks %v: %v", l, m)
	}
	who := m["responder"].(map[string]any)
	if who["acc"] != "EXP" || who["user"] != "worker" || m["requestor"].(map[string]any)["acc"] != "APP" {
		t.Errorf("requestor %v, responder %v", m["requestor"], who)
	}
	if m["type"] != "io.nats.server.metric.v1.service_latency" || m["description"] != nil || m["status"] != 200.0 {
		t.Errorf("%v", m)
	}
	if got := m["header"].(map[string]any)["X-B3-Traceid"].([]any); len(got) != 1 || got[0] != "t" {
		t.Errorf("header %v", m["header"])
	}
	if m["service"] != 6000.0 || m["system"] != 1000.0 || m["total"] != 10_000.0 {
		t.Errorf("service %v, system %v, total %v", m["service"], m["system"], m["total"])
	}
	for status, text := range map[core.LatencyStatus]string{
		400: "Bad Request", 408: "Request Timeout", 503: "Service Unavailable", 504: "Service Timeout",
	} {
		if m := measured(status, nil, 0, 0); m["description"] != text || m["status"] != float64(status) || m["responder"] != nil || m["total"] != 0.0 {
			t.Errorf("%v", m)
		}
	}
}

// remoteLatencyJSON is what the responder's server reports about a response.
const remoteLatencyJSON = `{"account":"EXP","req_id":"_R_.a.b.c.T","m2":{"status":200,"responder":{"acc":"EXP","user":"far",` +
	`"rtt":500},"service":4000,"total":4500}}`

// If the responder is connected to another server, the parts that the two servers measure are merged into one latency
// event, whichever part arrives first.
func TestLatencyOfAnotherServersClient(t *testing.T) {
	for _, farFirst := range []bool{false, true} {
		b := newBench(t, true)
		exp := b.broker.Account("EXP")
		b.listen(exp, "lat")
		halves := []func(){
			func() {
				b.system.RequestMeasured(&core.LatencyMeasurement{
					Export: &core.Export{Latency: &core.LatencyConfig{Subject: "lat"}}, ExportingAccount: exp, Requester: `{"acc":"APP"}`, RequesterRTT: 300,
					Start: time.Now(), Status: core.LatencyOK, RemoteReplySubject: "_R_.a.b.c.T", ServiceTime: 6000, Total: 10_000,
				})
			},
			func() {
				subject := []byte("$SYS.LATENCY.M2." + b.system.ServerNameHash())
				b.requestPublisher.PublishInternalWithIntent(core.IntentServer, b.account, subject, nil, nil, []byte("no JSON"))
				b.requestPublisher.PublishInternalWithIntent(core.IntentServer, b.account, subject, nil, nil, []byte(remoteLatencyJSON))
			},
		}
		if farFirst {
			halves[0], halves[1] = halves[1], halves[0]
		}
		halves[0]()
		halves[1]()
		m := b.next().decodeJSON(t)
		who, _ := m["responder"].(map[string]any)
		if who["user"] != "far" || m["service"] != 4000.0 || m["system"] != 5200.0 || m["total"] != 10_000.0 {
			t.Errorf("the other server first %v: %v", farFirst, m)
		}
	}
}

// If the responder's server never sends its part of a measurement, the latency event is published without it after a
// short timeout.
func TestLatencyOfSilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, true)
		exp := b.broker.Account("EXP")
		b.listen(exp, "lat")
		b.system.RequestMeasured(&core.LatencyMeasurement{
			Export: &core.Export{Latency: &core.LatencyConfig{Subject: "lat"}}, ExportingAccount: exp, Requester: `{"acc":"APP"}`,
			Start: time.Now(), Status: core.LatencyOK, RemoteReplySubject: "_R_.a.b.c.T", ServiceTime: 6000, Total: 10_000,
		})
		if m := b.next().decodeJSON(t); m["responder"] != nil || m["service"] != 6000.0 || m["status"] != 200.0 {
			t.Errorf("%v", m)
		}
	})
}
