package main

import "fmt"

// responseWorkloads measure what it costs to follow responses, and what that costs other messages. [I-43]
var responseWorkloads = []workload{
	{"req-64-watched", "as req-64, and on midge each request is under a watch for failures", 100_000, oneWatchedServer, requestReplyWorkload(64)},
	{"route-req-64-watched", "as req-64-watched, across a route", 100_000, watchedRoute, requestReplyWorkload(64)},
	{"req-64-beside", "as req-64, while 1,000 traced requests await their responses", 400_000, oneServer, besideOpenRequests(requestReplyWorkload(64))},
	{"p1s1-128-beside", "as p1s1-128, while 1,000 traced requests await their responses", 3_000_000, oneServer, besideOpenRequests(pubSubWorkload(1, 1, 128))},
}

// watchConfig makes midge watch each request of requestReplyWorkload for a failure.
const watchConfig = `
trace { sample: [ {account: "$G", subject: "perf.svc", failed: true} ] }
system_account: SYS, accounts { SYS { users: [ {user: admin, password: x} ] } }`

// oneWatchedServer is like oneServer, with watchConfig if the server has watches.
func oneWatchedServer(e *benchEnv) error {
	if !e.binary.isMidge() {
		return oneServer(e)
	}
	if err := e.addSingleServer(watchConfig); err != nil {
		return err
	}
	return e.subscribeToWatch()
}

// watchedRoute is like route, with watchConfig if the servers have watches.
func watchedRoute(e *benchEnv) error {
	if !e.binary.isMidge() {
		return route(e)
	}
	if err := twoRoutedServers(watchConfig)(e); err != nil {
		return err
	}
	return e.subscribeToWatch()
}

// subscribeToWatch takes the results of watchConfig. A watch is idle unless somebody does.
func (e *benchEnv) subscribeToWatch() error {
	admin, err := e.dial(e.entryServer)
	if err != nil {
		return err
	}
	return admin.send(`CONNECT {"verbose":false,"user":"admin","pass":"x"}` + "\r\nSUB $SYS.TRACE.SAMPLE 1\r\n")
}

// besideOpenRequests runs a workload after it has sent traced requests that nobody answers.
func besideOpenRequests(load workloadFunc) workloadFunc {
	const header = "NATS/1.0\r\nNats-Trace-Dest: open.traces\r\nMidge-Trace-Response: 1h\r\n\r\n"
	return func(e *benchEnv, n int) (metricValues, error) {
		if _, err := e.dial(e.entryServer, "open.svc"); err != nil {
			return nil, err
		}
		requester, err := e.dial(e.entryServer, "_INBOX.open.*")
		if err != nil {
			return nil, err
		}
		var requests string
		for i := range min(n, 1000) {
			requests += fmt.Sprintf("HPUB open.svc _INBOX.open.%d %d %[2]d\r\n%s\r\n", i, len(header), header)
		}
		if err := requester.send(requests); err != nil {
			return nil, err
		}
		return load(e, n)
	}
}
