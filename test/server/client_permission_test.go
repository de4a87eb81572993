package server_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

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
