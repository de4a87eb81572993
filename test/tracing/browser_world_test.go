package tracing_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/trace/show/tracepage"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// publishTime is the time at which the messages in the fake traces were published.
var publishTime = time.Date(2026, 12, 20, 9, 30, 0, 0, time.UTC)

// afterPublish returns the time that is d after began.
func afterPublish(d time.Duration) time.Time { return publishTime.Add(d) }

// traceMessage returns the trace message of one server. The hop argument is "" for the first server on the message's
// path.
func traceMessage(server, cluster, hop string, events ...trace.Event) *trace.Message {
	m := &trace.Message{
		Server:  trace.ServerInfo{Name: server, Cluster: cluster, ID: "ID-" + server + cluster},
		Request: trace.Request{Header: map[string][]string{}},
		Events:  events,
	}
	if hop != "" {
		m.Request.Header[trace.HopHeader] = []string{hop}
	}
	return m
}

// ingressEvent returns the trace event for the arrival of a message at a server.
func ingressEvent(at time.Duration, kind trace.Kind, from string) trace.Event {
	return trace.Event{Type: trace.InType, Time: afterPublish(at), Kind: kind, CID: 7, Name: from, Account: "SHOP", Subject: "orders.new"}
}

// egressEvent returns the trace event for sending a message to another server, or to a client if hop is empty.
func egressEvent(at time.Duration, kind trace.Kind, to, hop string) trace.Event {
	e := trace.Event{Type: trace.EgressType, Time: afterPublish(at), Kind: kind, CID: 8, Name: to, Hop: hop}
	if hop == "" {
		e.Subscription = "orders.>"
	}
	return e
}

// writeTracePage renders the trace messages as an HTML page in a temporary file, and returns the file's path.
func writeTracePage(t *testing.T, subject string, messages ...*trace.Message) string {
	t.Helper()
	var c link.Collector
	for _, m := range messages {
		if !c.Add(m) {
			t.Fatalf("the trace of %s has no place", m.Server.Name)
		}
	}
	file := filepath.Join(t.TempDir(), "trace.html")
	f, err := os.Create(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	r := &tracepage.Report{Root: c.Root(), Subject: subject, Size: 14, Delivered: true, Published: publishTime, Build: "v1"}
	if err := tracepage.HTML(f, r); err != nil {
		t.Fatal(err)
	}
	return file
}

// superCluster returns the trace messages of a supercluster with the given number of clusters, and of servers per
// cluster. Each server has a client.
func superCluster(clusters, servers int) (list []*trace.Message) {
	const micro = time.Microsecond
	first := traceMessage("A-1", "A", "", ingressEvent(0, trace.Client, "shop"))
	list, hop := append(list, first), 0
	next := func(m *trace.Message) string {
		hop++
		if m == first {
			return fmt.Sprint(hop)
		}
		return fmt.Sprintf("%s.%d", m.Hop(), len(m.Events))
	}
	for i := range clusters {
		cluster := string(rune('A' + i))
		entry, at := first, 10*micro
		if i > 0 {
			name := cluster + "-1"
			id, there := next(first), time.Duration(i)*9*time.Millisecond
			first.Events = append(first.Events, egressEvent(at, trace.Gateway, name, id))
			entry, at = traceMessage(name, cluster, id, ingressEvent(there, trace.Gateway, "A-1")), there
			list = append(list, entry)
		}
		for j := 2; j <= servers; j++ {
			name := fmt.Sprintf("%s-%d", cluster, j)
			id := next(entry)
			entry.Events = append(entry.Events, egressEvent(at+10*micro, trace.Route, name, id))
			list = append(list, traceMessage(name, cluster, id, ingressEvent(at+time.Duration(300+j)*micro, trace.Route, entry.Server.Name),
				egressEvent(at+time.Duration(310+j)*micro, trace.Client, "client of "+name, "")))
		}
	}
	return list
}

// anomalousTraces returns traces with every anomaly: a server that gets the message twice, clock skew, servers that do
// not respond or cannot trace, and messages that are refused.
func anomalousTraces() []*trace.Message {
	const micro = time.Microsecond
	refused := func(e trace.Event, why string) trace.Event {
		e.Error = why
		return e
	}
	stream := trace.Event{Type: trace.JetStreamType, Time: afterPublish(2 * time.Millisecond), Stream: "ORDERS", Error: "maximum messages exceeded"}
	return []*trace.Message{
		traceMessage("A-1", "A", "", ingressEvent(0, trace.Client, "shop"),
			trace.Event{Type: trace.ServiceImportType, Time: afterPublish(5 * micro), Account: "BILLING", To: "bill.new"}, stream,
			refused(egressEvent(10*micro, trace.Client, "shop", ""), trace.NotDeliveredNoEcho),
			egressEvent(11*micro, trace.Route, "A-2", "1"), egressEvent(12*micro, trace.Route, "A-2", "2"), egressEvent(13*micro, trace.Gateway, "B-1", "3"),
			egressEvent(14*micro, trace.Leaf, "EDGE", "4"), refused(egressEvent(15*micro, trace.Leaf, "OLD", "5"), trace.NotDeliveredNoSupport)),
		traceMessage("A-2", "A", "1", ingressEvent(400*micro, trace.Route, "A-1"), egressEvent(410*micro, trace.Client, "warehouse", "")),
		traceMessage("A-2", "A", "2", ingressEvent(430*micro, trace.Route, "A-1"),
			refused(egressEvent(440*micro, trace.Client, "accountant", ""), trace.NotDeliveredSubscriptionDenied)),
		traceMessage("B-1", "B", "3", ingressEvent(-time.Minute, trace.Gateway, "A-1"), egressEvent(20*micro-time.Minute, trace.Route, "B-2", "3.1")),
	}
}
