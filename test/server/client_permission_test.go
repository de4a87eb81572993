package server_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// connectCollectingViolations connects a user and collects its permission errors, in lower case as the client library
// reports them.
func connectCollectingViolations(t *testing.T, srv harness.Server, user string) (*nats.Conn, <-chan string) {
	t.Helper()
	errs := make(chan string, 100)
	nc := harness.Connect(t, srv, nats.UserInfo(user, "pw"), nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) {
		if !errors.Is(err, nats.ErrPermissionViolation) {
			t.Errorf("error %v is no permission violation", err)
		}
		errs <- strings.ToLower(err.Error())
	}))
	return nc, errs
}

// expectViolation waits for the next permissions error, and checks that it contains text.
func expectViolation(t *testing.T, errs <-chan string, text string) {
	t.Helper()
	if got := harness.Receive(t, text, errs); !strings.Contains(got, strings.ToLower(text)) {
		t.Errorf("complaint %q, want %q", got, text)
	}
}

// An allow list permits publishing, and a deny list overrides it. [P-19]
func TestPublishPermissions(t *testing.T) {
	const config = `authorization { users: [
		{user: all, password: pw}
		{user: u, password: pw, permissions: {publish: {allow: ["p.>", "q.*"], deny: "p.no.>"}}}
	]}`
	t.Parallel()
	srv := harness.Start(t, config)
	all := harness.Connect(t, srv, nats.UserInfo("all", "pw"))
	sub := harness.Subscribe(t, all, ">")
	u, errs := connectCollectingViolations(t, srv, "u")
	for _, subject := range []string{"p.1", "p.a.b.c", "q.x"} {
		harness.Publish(t, u, subject, "ok")
		harness.Expect(t, sub, subject, "ok")
	}
	for _, subject := range []string{"x", "p", "q.x.y", "p.no.1"} {
		harness.Publish(t, u, subject, "no")
		expectViolation(t, errs, fmt.Sprintf(`permissions violation for publish to "%s"`, subject))
	}
	harness.ExpectNothing(t, all, sub)
}

// A wildcard subscription must be covered by the allow list. If it overlaps the deny list, messages on the denied
// subjects are filtered out. [P-19]
func TestSubscribePermissions(t *testing.T) {
	const config = `authorization { users: [
		{user: all, password: pw}
		{user: u, password: pw, permissions: {subscribe: {allow: ["s.>", "_INBOX.>"], deny: "s.secret.*"}}}
	]}`
	t.Parallel()
	srv := harness.Start(t, config)
	all := harness.Connect(t, srv, nats.UserInfo("all", "pw"))
	u, errs := connectCollectingViolations(t, srv, "u")
	for _, subject := range []string{">", "x", "*.a", "s.secret.plan", "s.secret.*"} {
		harness.Subscribe(t, u, subject)
		expectViolation(t, errs, fmt.Sprintf(`permissions violation for subscription to "%s"`, subject))
	}
	sub := harness.Subscribe(t, u, "s.>")
	harness.Publish(t, all, "s.open", "1")
	harness.Publish(t, all, "s.secret.plan", "2")
	harness.Publish(t, all, "s.secret.plan.b", "3")
	harness.Expect(t, sub, "s.open", "1")
	harness.Expect(t, sub, "s.secret.plan.b", "3")
	harness.ExpectNothing(t, u, sub)
}

// With the client option PermissionErrOnSubscribe, NextMsg on a denied subscription returns the permissions error.
func TestPermissionErrorOnSubscription(t *testing.T) {
	const config = `authorization { users: [{user: u, password: pw, permissions: {subscribe: "s"}}] }`
	t.Parallel()
	srv := harness.Start(t, config)
	nc := harness.Connect(t, srv, nats.UserInfo("u", "pw"), nats.PermissionErrOnSubscribe(true))
	sub := harness.Subscribe(t, nc, "x")
	if _, err := sub.NextMsg(responseTimeout); !errors.Is(err, nats.ErrPermissionViolation) {
		t.Errorf("next message: %v, want %v", err, nats.ErrPermissionViolation)
	}
	good := harness.Subscribe(t, nc, "s")
	harness.Publish(t, nc, "s", "x")
	harness.Expect(t, good, "s", "x")
}

// Queue groups are allowed and denied by name. [P-19]
func TestQueuePermissions(t *testing.T) {
	const config = `authorization { users: [
		{user: u, password: pw, permissions: {subscribe: {allow: ["qs q1", "qs v1.*", "both", "both g", "open"], deny: "open bad"}}}
	]}`
	t.Parallel()
	srv := harness.Start(t, config)
	u, errs := connectCollectingViolations(t, srv, "u")
	allowed := [][2]string{{"qs", "q1"}, {"qs", "v1.5"}, {"both", ""}, {"both", "g"}, {"open", ""}}
	for _, a := range allowed {
		sub := harness.QueueSubscribe(t, u, a[0], a[1])
		harness.Publish(t, u, a[0], "x")
		harness.Expect(t, sub, a[0], "x")
		if err := sub.Unsubscribe(); err != nil {
			t.Fatal(err)
		}
	}
	refused := [][2]string{{"qs", "q2"}, {"qs", "v2.1"}, {"both", "h"}, {"open", "bad"}}
	for _, r := range refused {
		harness.QueueSubscribe(t, u, r[0], r[1])
		expectViolation(t, errs, fmt.Sprintf(`permissions violation for subscription to "%s" using queue "%s"`, r[0], r[1]))
	}
	harness.Subscribe(t, u, "qs")
	expectViolation(t, errs, `permissions violation for subscription to "qs"`)
}

// allow_responses lets a service reply to its requesters, up to the configured number of times. [P-19]
func TestAllowResponses(t *testing.T) {
	const config = `authorization { users: [
		{user: all, password: pw}
		{user: once, password: pw, permissions: {subscribe: "once", allow_responses: true}}
		{user: thrice, password: pw, permissions: {subscribe: "thrice", allow_responses: {max: 3, expires: "1m"}}}
	]}`
	t.Parallel()
	srv := harness.Start(t, config)
	all := harness.Connect(t, srv, nats.UserInfo("all", "pw"))
	for user, max := range map[string]int{"once": 1, "thrice": 3} {
		svc, errs := connectCollectingViolations(t, srv, user)
		sub := harness.Subscribe(t, svc, user)
		reply := "reply." + user
		responses := harness.Subscribe(t, all, reply)
		if err := all.PublishRequest(user, reply, nil); err != nil {
			t.Fatal(err)
		}
		harness.Flush(t, all)
		asked := harness.Next(t, sub)
		for i := range max + 1 {
			if err := asked.Respond([]byte(fmt.Sprint(i))); err != nil {
				t.Fatal(err)
			}
		}
		harness.Flush(t, svc)
		for i := range max {
			harness.Expect(t, responses, reply, fmt.Sprint(i))
		}
		harness.ExpectNothing(t, all, responses)
		expectViolation(t, errs, fmt.Sprintf(`permissions violation for publish to "%s"`, reply))
		// Without an allow list everything else is forbidden.
		harness.Publish(t, svc, "elsewhere", "x")
		expectViolation(t, errs, `permissions violation for publish to "elsewhere"`)
	}
}

// The permission to reply expires.
func TestAllowResponsesExpire(t *testing.T) {
	const config = `authorization { users: [
		{user: all, password: pw}
		{user: svc, password: pw, permissions: {subscribe: "ask", allow_responses: {max: 1000000, expires: "100ms"}}}
	]}`
	t.Parallel()
	srv := harness.Start(t, config)
	all := harness.Connect(t, srv, nats.UserInfo("all", "pw"))
	svc, errs := connectCollectingViolations(t, srv, "svc")
	sub := harness.Subscribe(t, svc, "ask")
	if err := all.PublishRequest("ask", "reply", nil); err != nil {
		t.Fatal(err)
	}
	asked := harness.Next(t, sub)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for range 2000 {
		if err := asked.Respond(nil); err != nil {
			t.Fatal(err)
		}
		harness.Flush(t, svc)
		select {
		case got := <-errs:
			if !strings.Contains(got, `publish to "reply"`) {
				t.Errorf("complaint %q", got)
			}
			return
		case <-tick.C:
		}
	}
	t.Error("the right to respond did not end")
}

// A service may answer its open requests after a reload, unless that has changed its permissions. [P-19]
func TestChangedPermissionsEndAllowedResponses(t *testing.T) {
	t.Parallel()
	const config = `authorization { users: [
		{user: all, password: pw}
		{user: svc, password: pw, permissions: {subscribe: "svc", allow_responses: {max: %d}}}
	]}`
	srv := harness.StartEmbedded(t, fmt.Sprintf(config, 5))
	all := harness.Connect(t, srv, nats.UserInfo("all", "pw"))
	svc, errs := connectCollectingViolations(t, srv, "svc")
	requests, responses := harness.Subscribe(t, svc, "svc"), harness.Subscribe(t, all, "reply")
	if err := all.PublishRequest("svc", "reply", nil); err != nil {
		t.Fatal(err)
	}
	harness.Next(t, requests)

	srv.Reload(t, fmt.Sprintf(config, 5))
	harness.Publish(t, svc, "reply", "allowed")
	harness.Expect(t, responses, "reply", "allowed")

	srv.Reload(t, fmt.Sprintf(config, 1))
	harness.Publish(t, svc, "reply", "denied")
	expectViolation(t, errs, `permissions violation for publish to "reply"`)
	harness.ExpectNothing(t, all, responses)
}
