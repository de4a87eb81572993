package server_test

// This file tests that a guard sees a header in every spelling in which an MQTT client would believe it.

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// wrap returns the value of an Nmqtt-Prop header.
func wrap(name, value string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(name)) + "." + base64.RawURLEncoding.EncodeToString([]byte(value))
}

// startImportingCluster starts two routed servers with importingAccounts. The first has the MQTT listener, but no
// JetStream.
func startImportingCluster(t *testing.T) (near, far harness.Server) {
	t.Helper()
	t.Parallel()
	cluster, accounts := harness.Cluster{Name: "c"}, strings.ReplaceAll(importingAccounts, "jetstream: true,", "")
	near = harness.StartEmbedded(t, "server_name: near"+cluster.String()+accounts+listener("persistence: false"))
	far = harness.StartEmbedded(t, "server_name: far"+cluster.WithRoutesTo(near).String()+accounts)
	return near, far
}

//
func TestImporterChoosesNoResponseTopic(t *testing.T) {
	srv := startMQTT(t, importingAccounts, "")
	a, b := connectNATS(t, srv, "a"), connectNATS(t, srv, "b")
	services := []*harness.Device{
		connect(t, srv, as("a", clean5("live"))).Subscribe("help", 1), connect(t, srv, as("a", persistent5("stored"))).Subscribe("help", 1),
	}
	expect := func(summary, responseTopic string) {
		t.Helper()
		for _, d := range services {
			check(t, "Response Topic", d.ExpectMessages(summary).PropertyValue(harness.ResponseTopic), responseTopic)
		}
	}
	harness.PublishMsg(t, b, natsMsg("help", "plain", "Nmqtt-Response", "door/open"))
	expect("help plain q0", "")
	must(b.RequestMsg(natsMsg("command", "retained", "Nmqtt-Response", "door/open", "Nmqtt-Retain", "1"), timeout))
	expect("help retained q1", "")
	services[0].Subscribe("help", 1)
	check(t, "Response Topic", services[0].ExpectMessages("help retained q1 retained").PropertyValue(harness.ResponseTopic), "")

	// Within the account the header counts, even if a service has copied the properties of an imported request.
	connect(t, srv, as("a", clean5("own"))).Publish("help", "own", 1, userProperty("Nats-Request-Info", "{}"),
		harness.ResponseTopic.EncodeStrings("mine"), harness.CorrelationData.EncodeStrings("1"))
	expect("help own q1", "mine")
	harness.PublishMsg(t, a, natsMsg("help", "own", "Nmqtt-Response", "mine"))
	expect("help own q0", "mine")

	// A stream does not store the request info, by which the import is recognized.
	worker := connect(t, srv, as("a", clean5("worker"))).Subscribe("jobs", 0)
	callAPI(t, a, "STREAM.CREATE.S", `{"name":"S","subjects":["help"],"republish":{"src":"help","dest":"jobs"}}`)
	harness.PublishMsg(t, b, natsMsg("help", "job", "Nmqtt-Response", "door/open"))
	check(t, "Response Topic", worker.ExpectMessages("jobs job q0").PropertyValue(harness.ResponseTopic), "")
}

//
func TestImporterOnOtherServerChoosesNoResponseTopic(t *testing.T) {
	near, far := startImportingCluster(t)
	service := connect(t, near, as("a", clean5("service"))).Subscribe("help", 0)
	harness.AwaitDelivery(t, connectNATS(t, far, "a"), connectNATS(t, near, "a"), newProbeSubject())
	harness.PublishMsg(t, connectNATS(t, far, "b"), natsMsg("help", "x", "Nmqtt-Response", "door/open"))
	check(t, "Response Topic", service.ExpectMessages("help x q0").PropertyValue(harness.ResponseTopic), "")
}

//
func TestWrappedRequestInfoIsNotBelieved(t *testing.T) {
	srv := startMQTT(t, importingAccounts, "")
	b := connectNATS(t, srv, "b")
	requests := harness.Subscribe(t, connectNATS(t, srv, "a"), "help")
	services := []*harness.Device{
		connect(t, srv, as("a", clean5("live"))).Subscribe("help", 1), connect(t, srv, as("a", persistent5("stored"))).Subscribe("help", 1),
	}
	for _, subject := range []string{"help", "command"} {
		for _, name := range []string{"Nats-Request-Info", "nats-request-info", " NATS-REQUEST-INFO "} {
			harness.PublishMsg(t, b, natsMsg(subject, "x", "Nmqtt-Prop", wrap(name, "forged"), "Nmqtt-Prop", wrap("my key", "kept")))
			check(t, "wrappers for a NATS service", harness.Next(t, requests).Header["Nmqtt-Prop"], []string{wrap("my key", "kept")})
			for _, d := range services {
				got := fmt.Sprint(d.Next().PropertyValues(harness.UserProperty))
				if strings.Contains(got, "forged") || !strings.Contains(got, "my key=kept") || !strings.Contains(got, `Nats-Request-Info={"acc":"B"`) {
					t.Errorf("%q on %s: the service got %s", name, subject, got)
				}
			}
		}
	}
}

// A service that copies a request's properties must not be given a trace destination that no server has checked.
func TestWrappedTraceHeadersAreNotUnwrapped(t *testing.T) {
	srv := startMQTT(t, importingAccounts, "")
	live, stored := connect(t, srv, as("a", clean5("live"))).Subscribe("help", 1), connect(t, srv, as("a", persistent5("stored"))).Subscribe("help", 1)
	harness.PublishMsg(t, connectNATS(t, srv, "b"),
		natsMsg("command", "x", "Nmqtt-Prop", wrap("Nats-Trace-Dest", "door.open"), "Nmqtt-Prop", wrap("Midge-Trace-View", "full")))
	for _, d := range []*harness.Device{live, stored} {
		if got := fmt.Sprint(d.Next().PropertyValues(harness.UserProperty)); strings.Contains(got, "-Trace-") {
			t.Errorf("the service got %s", got)
		}
	}
}

// [D-12]
func TestWrappedHeadersAreRedacted(t *testing.T) {
	srv := startMQTT(t, `trace { redact: [Authorization, "X-Api-*"] }`, "")
	nc := harness.Connect(t, srv)
	traces, copies := harness.Subscribe(t, nc, "traces"), harness.Subscribe(t, nc, "a")
	d := connect(t, srv, clean5("d")).Subscribe("a", 0)
	d.Publish("a", "x", 0, userProperty("Nats-Trace-Dest", "traces"),
		userProperty("authorization", "secret "), userProperty("X-Api-Key", "secret\n"), userProperty("Other", "kept "))
	check(t, "in the trace", member(harness.Next(t, traces).Data, "request.header.Nmqtt-Prop"),
		[]string{wrap("authorization", "") + "[redacted]", wrap("X-Api-Key", "") + "[redacted]", wrap("Other", "kept ")})
	check(t, "for a NATS client", harness.Next(t, copies).Header.Get("Nmqtt-Prop"), wrap("authorization", "secret "))
	check(t, "for a device", d.Next().PropertyValues(harness.UserProperty)[1], "authorization=secret ")
}
